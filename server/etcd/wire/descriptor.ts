// Describes a protobuf message once, for its type and for both of its encodings.

import type { ByteString } from '../../base/bytes.ts'

/**
 * `int` is an int64 that is clamped to the safe integers, and `id` one that needs all 64 bits. `key`
 * is bytes as a byte string. An enum's value is its number.
 */
type Scalars = {
  int: number
  id: bigint
  bool: boolean
  string: string
  bytes: Uint8Array
  key: ByteString
}
export type Scalar = keyof Scalars
export type Enum = { readonly names: readonly string[] }
/** A function stands for a message that is declared later. */
export type Kind = Scalar | Enum | Descriptor<unknown> | (() => Descriptor<unknown>)

export type Field = {
  readonly name: string
  /** JSON may spell the name in this way too. */
  readonly camelName: string
  readonly number: number
  readonly kind: Kind
  readonly isRepeated: boolean
}

export type Descriptor<T> = {
  readonly fields: readonly Field[]
  /** The same object is sent to many clients, so its encoding is kept. */
  readonly isShared: boolean
  /** A message whose fields all have their default. */
  create(): T
}

export type MessageOf<D> = D extends Descriptor<infer T> ? T : never
/** A message to send, which may leave out fields. */
export type Sent<T> = T extends Uint8Array | string | number | bigint | boolean | null
  ? T
  : T extends readonly (infer Item)[]
    ? readonly Sent<Item>[]
    : { readonly [Name in keyof T]?: Sent<T[Name]> }

type Declared = readonly [number, Kind] | readonly [number, Kind, 'repeated']
type ValueOf<K> = K extends Scalar
  ? Scalars[K]
  : K extends Enum
    ? number
    : K extends () => infer D
      ? MessageOf<D>
      : MessageOf<K>
type FieldOf<F extends Declared> = F[2] extends 'repeated'
  ? readonly ValueOf<F[1]>[]
  : F[1] extends Scalar | Enum
    ? ValueOf<F[1]>
    : ValueOf<F[1]> | null

export type Fields = Record<string, unknown>

/** Bounds on one decoded message. */
export type Bounds = { readonly depthMax: number; readonly itemsMax: number }

/** The input is no such message. `isBound` is set if it only exceeds the `Bounds`. */
export class WireError extends Error {
  override readonly name = 'WireError'
  readonly isBound: boolean

  constructor(text: string, isBound = false) {
    super(text)
    this.isBound = isBound
  }
}

const NONE: readonly unknown[] = Object.freeze([])
const DEFAULTS: Scalars = {
  int: 0,
  id: 0n,
  bool: false,
  string: '',
  bytes: new Uint8Array(0),
  key: '',
}

export function message<const D extends Record<string, Declared>>(
  declared: D,
  { isShared = false } = {},
): Descriptor<{ readonly [Name in keyof D]: FieldOf<D[Name]> }> {
  const fields = Object.entries(declared)
    .map(([name, [number, kind, repeated]]) => ({
      name,
      camelName: name.replace(/_(.)/g, (_, next) => next.toUpperCase()),
      number,
      kind,
      isRepeated: !!repeated,
    }))
    .sort((one, other) => one.number - other.number)
  const defaults = Object.fromEntries(fields.map(field => [field.name, defaultOf(field)]))
  return { fields, isShared, create: () => ({ ...defaults }) as never }
}

export function enumOf(...names: readonly string[]): Enum {
  return { names }
}

/** The message of this kind; null for a scalar or an enum. */
export function descriptorOf(kind: Kind): Descriptor<unknown> | null {
  if (typeof kind === 'string' || 'names' in kind) return null
  return typeof kind === 'function' ? kind() : kind
}

/** Whether the message has a list at any depth, and so may be of any size. */
export function hasLists({ fields }: Descriptor<unknown>): boolean {
  return fields.some(({ kind, isRepeated }) => {
    const inner = descriptorOf(kind)
    return isRepeated || (inner !== null && hasLists(inner))
  })
}

/** Whether proto3 leaves this value of a single field out. An empty message is not left out. */
export function isDefault(value: unknown): boolean {
  return !value || (value instanceof Uint8Array && value.length === 0)
}

/** Adds a decoded item to a repeated field's list, unless that is still the shared default. */
export function appended(list: unknown, item: unknown): readonly unknown[] {
  if (list === NONE || !Array.isArray(list)) return [item]
  list.push(item)
  return list
}

export function clamped(value: bigint | number): number {
  return Math.max(-Number.MAX_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, Number(value)))
}

/** Counts the depth and the items of a message while it is decoded. */
export class Tally {
  private readonly bounds: Bounds
  private items = 0

  constructor(bounds: Bounds) {
    this.bounds = bounds
  }

  count(depth: number): void {
    if (depth > this.bounds.depthMax) throw new WireError('the message is nested too deeply', true)
    if (++this.items > this.bounds.itemsMax) throw new WireError('it has too many items', true)
  }
}

function defaultOf({ kind, isRepeated }: Field): unknown {
  if (isRepeated) return NONE
  if (typeof kind === 'string') return DEFAULTS[kind]
  return 'names' in kind ? 0 : null
}
