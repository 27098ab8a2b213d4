// Assertions. A replica that breaks an invariant stops its process, so that a wrong state cannot
// spread to the others.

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

/** Ends a switch over a closed union, so that an unhandled variant does not compile. */
export function unreachable(value: never): never {
  throw new InvariantError(`unreachable variant: ${JSON.stringify(value)}`)
}
