// Starts a node that joins a running cluster: it knows some nodes, and learns the rest from them.

import type { MemberFields } from './member.ts'

/** What others tell it. */
const TOLD = { '--peers': null, '--shardmasters': null }

export type Place = {
  /** Where it listens, `host:port`; others know it under that, too. */
  readonly host: string
  readonly folder: string
  /** Base URLs of some others. */
  readonly join: readonly string[]
}

/** Another machine in the place of `gone`. */
export function successorOf(gone: MemberFields, place: Place): MemberFields {
  return joining(gone, place, {})
}

/** One more machine in the group of `sibling`, which learns which replica it is. */
export function newcomerBeside(sibling: MemberFields, name: string, place: Place): MemberFields {
  return { ...joining(sibling, place, { '--name': name, '--replica': null }), name }
}

function joining(
  fields: MemberFields,
  { host, folder, join }: Place,
  own: Readonly<Record<string, string | null>>,
): MemberFields {
  const url = `http://${host}`
  const there = { '--listen': host, '--advertise': url, '--data': folder }
  const args = withFlags(fields.args, { ...TOLD, ...there, ...own, '--join': join.join(',') })
  return { ...fields, url, folder, disk: null, args }
}

/** With these values in place of those that the flags have; null: without that flag. Each has a value. */
export function withFlags(
  args: readonly string[],
  values: Readonly<Record<string, string | null>>,
): readonly string[] {
  const given = Object.keys(values)
  const kept = args.filter(
    (text, at) => !given.includes(text) && !given.includes(args[at - 1] ?? ''),
  )
  const set = Object.entries(values).flatMap(([flag, value]) => {
    return value === null ? [] : [flag, value]
  })
  return [...set, ...kept]
}
