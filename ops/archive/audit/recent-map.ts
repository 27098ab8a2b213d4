// A map of bounded size, which forgets the entry that was set longest ago.

export class RecentMap<Key, Value> extends Map<Key, Value> {
  private readonly sizeMax: number

  constructor(sizeMax: number, entries: Iterable<readonly [Key, Value]> = []) {
    super()
    this.sizeMax = sizeMax
    for (const [key, value] of entries) this.set(key, value)
  }

  override set(key: Key, value: Value): this {
    this.delete(key)
    super.set(key, value)
    if (this.size <= this.sizeMax) return this
    const [oldest = key] = this.keys()
    this.delete(oldest)
    return this
  }
}
