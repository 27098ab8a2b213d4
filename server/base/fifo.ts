// A first-in, first-out queue. `Array.shift` copies all elements once an array is large.

export class Fifo<Item> {
  /** The oldest items, in reverse. */
  private front: Item[] = []
  private back: Item[] = []

  get length(): number {
    return this.front.length + this.back.length
  }

  push(item: Item): void {
    this.back.push(item)
  }

  /** Puts an item before all others. */
  unshift(item: Item): void {
    this.front.push(item)
  }

  shift(): Item | undefined {
    if (this.front.length === 0) [this.front, this.back] = [this.back.reverse(), this.front]
    return this.front.pop()
  }

  /** The items, oldest first. */
  toArray(): Item[] {
    return [...this.front].reverse().concat(this.back)
  }

  /** Removes and returns the items that match, oldest first. */
  extract(matches: (item: Item) => boolean): Item[] {
    const extracted: Item[] = []
    const kept: Item[] = []
    for (const part of [this.front.reverse(), this.back])
      for (const item of part) (matches(item) ? extracted : kept).push(item)
    this.front = []
    this.back = kept
    return extracted
  }
}
