// The kinds of values that flags take. Each error message completes "--flag must be …".

import * as z from 'zod'
import { BOOLEAN_WORDS, parseBoolean } from '../base/boolean.ts'
import { microsIn, retentionAmbiguityOf } from '../base/duration.ts'
import { bytesIn } from '../base/size.ts'
import { splitList } from './arguments.ts'
import { expectedPath } from './path-mistakes.ts'

export type HostPort = { readonly host: string; readonly port: number }

/**
 * Defines a kind of value. `parse` returns null for an invalid text, and `expected` then becomes
 * the error message.
 */
export function valueKind<Value>(
  expected: string,
  parse: (text: string) => Value | null,
): z.ZodType<Value, string> {
  return z.string().transform((text, context) => {
    const value = parse(text)
    if (value !== null) return value
    context.addIssue(expected)
    return z.NEVER
  })
}

export function oneOf<const Choice extends string>(choices: readonly Choice[]): z.ZodType<Choice> {
  return valueKind(choices.join(' or '), text => choices.find(choice => choice === text) ?? null)
}

/**
 * A number that satisfies `isValid`. A blank text, such as an unset shell variable leaves, is
 * refused, because `Number` would read it as 0.
 */
export function numberWhere(
  expected: string,
  isValid: (value: number) => boolean,
): z.ZodType<number> {
  return valueKind(expected, text => {
    const value = Number(text)
    return text.trim() !== '' && Number.isFinite(value) && isValid(value) ? value : null
  })
}

export function integer(min: number, max: number): z.ZodType<number> {
  const isValid = (value: number): boolean =>
    Number.isInteger(value) && value >= min && value <= max
  return numberWhere(`an integer from ${min} to ${max}`, isValid)
}

/**
 * A size, as a number of `unit` bytes, which is also what a number without a unit counts. MB and MiB
 * mean the same.
 */
export function size(
  expected: string,
  unit: number,
  isValid: (units: number) => boolean,
): z.ZodType<number> {
  return valueKind(expected, text => {
    const bytes = bytesIn(text, { bare: unit, kilo: 1024 })
    return bytes !== null && isValid(bytes / unit) ? bytes / unit : null
  })
}

/** A duration, as a number of `unit` µs, which is also what a number without a unit counts. */
export function duration(
  expected: string,
  unit: number,
  isValid: (units: number) => boolean = () => true,
): z.ZodType<number> {
  return z.string().transform((text, context) => {
    const [micros, advice] = [microsIn(text, unit), retentionAmbiguityOf(text)]
    if (micros !== null && advice === null && isValid(micros / unit)) return micros / unit
    context.addIssue(advice === null ? expected : `${expected} (${advice})`)
    return z.NEVER
  })
}

export const boolean = valueKind(BOOLEAN_WORDS, parseBoolean)

export const path: z.ZodType<string, string> = z.string().superRefine((text, context) => {
  const expected = expectedPath(text)
  if (expected !== null) context.addIssue(expected)
})

export const identifier = valueKind('1 to 64 characters of A-Z a-z 0-9 . _ -', text =>
  /^[\w.-]{1,64}$/.test(text) ? text : null,
)

export const hostPort = valueKind<HostPort>('HOST:PORT with a port up to 65535', text => {
  const match = /^(?:\[([0-9a-fA-F:.]+)\]|([^:[\]]+)):(\d{1,5})$/.exec(text)
  const port = Number(match?.[3])
  return match !== null && port <= 65_535 ? { host: match[1] ?? match[2] ?? '', port } : null
})

export function formatHostPort({ host, port }: HostPort): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

/** Returns an http or https URL without its trailing slashes, or null for any other text. */
export function parseUrl(text: string): string | null {
  const isHttp = URL.canParse(text) && /^https?:$/.test(new URL(text).protocol)
  return isHttp ? text.trim().replace(/\/+$/, '') : null
}

/** Like `parseUrl`, but refuses a query or fragment, so that paths can be appended. */
export function parseBaseUrl(text: string): string | null {
  return /[?#]/.test(text) ? null : parseUrl(text)
}

/** Parses each item of a list. Returns null if any item is invalid. */
export function parseList<Item>(
  text: string,
  parseItem: (text: string) => Item | null,
): Item[] | null {
  const items = splitList(text).map(parseItem)
  return items.every(item => item !== null) ? items : null
}

/**
 * A list whose error names the faulty item, in `params.item`. `isValid` checks the list as a whole.
 */
export function listKind<Item>(
  expected: string,
  parseItem: (text: string) => Item | null,
  isValid: (items: readonly Item[]) => boolean = () => true,
): z.ZodType<Item[], string> {
  return z.string().transform((text, context) => {
    const items = parseList(text, parseItem)
    if (items !== null && isValid(items)) return items
    const item = splitList(text).find(one => parseItem(one) === null)
    context.addIssue({ code: 'custom', message: expected, params: { item } })
    return z.NEVER
  })
}
