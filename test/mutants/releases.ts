// Planted differences to the first release: what a command of the log does, or which bytes it leaves.

import type { Mutant } from './mutant.ts'

const by = { file: 'test/releases/one-log.test.ts', test: 'each slot leaves the same bytes' }

/** A bound of the first release, with another value. */
function otherBound(name: string, value: string, other: string): Mutant {
  const [find, replace] = [`  ${name}: ${value},`, `  ${name}: ${other},`]
  return {
    name: `release-${name}`,
    file: 'server/base/rules.ts',
    find,
    replace,
    by,
  }
}

export const RELEASE_MUTANTS: readonly Mutant[] = [
  otherBound('groupServersMax', '9', '5'),
  otherBound('sweepKeys', '1_000', '2_000'),
  otherBound('sessionExpiryStep', '1_000', '500'),
  otherBound(
    'session',
    '{ replies: 1_064, bytes: 4 * 1024 * 1024 }',
    '{ replies: 1_064, bytes: 3_000_000 }',
  ),
  otherBound('exactKeys', '8_192', '8_000'),
  {
    name: 'release-refusal-said-better',
    file: 'server/shardmaster/change.ts',
    find: 'has joined and left: gids are never reused',
    replace: 'has left, and its gid is not used again',
    by,
  },
  {
    name: 'release-name-put-between-others',
    file: 'server/base/operations.ts',
    find: 'logCode: 1,',
    replace: 'logCode: 5,',
    by,
  },
]
