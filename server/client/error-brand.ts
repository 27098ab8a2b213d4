// A program can load several copies of the library, such as `shardglass-client` in its code and
// `shardglass` in its tests. Each copy has its own error classes.

/** Makes `instanceof type` hold for the errors of every copy. Subclasses keep the usual check. */
export function brandError(type: { readonly prototype: Error }, name: string): void {
  const brand = Symbol.for(`shardglass.${name}`)
  Object.defineProperty(type.prototype, brand, { value: true })
  Object.defineProperty(type, Symbol.hasInstance, {
    value(this: unknown, value: unknown): boolean {
      if (this !== type) return Function.prototype[Symbol.hasInstance].call(this, value)
      return typeof value === 'object' && value !== null && brand in value
    },
  })
}
