// A log line before it is printed: a level, a constant message, and the fields that vary.

import type { Fields, Level } from '../../process/log.ts'

export type Line = { readonly level: Level; readonly text: string; readonly fields: Fields }

type Make = (text: string, fields?: Fields) => Line

const of =
  (level: Level): Make =>
  (text, fields = {}) => ({ level, text, fields })

/** A line for something that is broken, and stays so until an operator acts. */
export const error = of('error')
/** A line for something that may affect clients, or that becomes an error if it lasts. */
export const warn = of('warn')
/** A line for a normal change in a healthy cluster. */
export const info = of('info')
export const debug = of('debug')

/** Converts µs to whole ms. */
export function ms(micros: number): number {
  return Math.round(micros / 1000)
}
