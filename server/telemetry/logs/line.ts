// What an event says to an operator, before it is printed: a level, a sentence in plain words that is
// the same each time, and what differs.

import type { Fields, Level } from '../../process/log.ts'

export type Line = { readonly level: Level; readonly text: string; readonly fields: Fields }

type Make = (text: string, fields?: Fields) => Line

const of =
  (level: Level): Make =>
  (text, fields = {}) => ({ level, text, fields })

/** Something is broken, and stays so until somebody acts. */
export const error = of('error')
/** Clients may feel it, or it becomes an error if it lasts. */
export const warn = of('warn')
/** What changes in a healthy cluster. */
export const info = of('info')
export const debug = of('debug')

/** µs as whole ms. */
export function ms(micros: number): number {
  return Math.round(micros / 1000)
}
