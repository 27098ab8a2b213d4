// Long work as a generator that yields after each bounded slice. A process that hosts other replicas
// runs one slice per turn of its event loop (storage/in-turns.ts).

export type Sliced<Result> = Generator<undefined, Result, undefined>

/** The log records in one slice, which takes a few milliseconds. */
export const SLICE_RECORDS = 4096

/** Runs all slices without a pause. */
export function atOnce<Result>(work: Sliced<Result>): Result {
  for (;;) {
    const step = work.next()
    if (step.done) return step.value
  }
}
