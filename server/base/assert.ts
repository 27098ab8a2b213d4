// Assertions. A replica that breaks an invariant stops its process, so that a wrong state cannot
// spread to the others. An assertion that fails while a command is applied stops every replica of
// the group at every restart, so one that the code alone does not prove is guarded by `isStrict`.

/** Something that the protocol rules out has happened. Caught only to stop the process. */
export class InvariantError extends Error {
  override readonly name = 'InvariantError'
}

/**
 * Asserts the invariant that `claim` states. `subject` is a number for the message; it is passed
 * separately so that no string is built on success.
 */
export function assert(condition: boolean, claim: string, subject?: number): asserts condition {
  if (condition) return
  throw new InvariantError(`does not hold: ${claim}${subject === undefined ? '' : ` (${subject})`}`)
}

/**
 * Whether to check the assertions that are costly, or that rest on stored data, on peers or on the
 * driver. Only tests turn this on. Code under it must not change what a replica becomes.
 */
export let isStrict = false

export function enableStrictAssertions(): void {
  isStrict = true
}

/** Ends a switch over a closed union, so that an unhandled variant does not compile. */
export function unreachable(value: never): never {
  throw new InvariantError(`unreachable variant: ${JSON.stringify(value)}`)
}
