// Waiting for a condition. A module of its own, because the cluster's rig takes a second to load.

/** On a slow machine; what a planted bug keeps from coming true is not waited for so long. */
export const READY_MS_MAX = Number(process.env.READY_MS_MAX ?? 120_000)

/** Waits for a condition, not for a time; throws with its name when it does not come true. */
export async function until(
  what: string,
  condition: () => boolean | Promise<boolean>,
  timeoutMs = READY_MS_MAX,
): Promise<void> {
  const deadline = performance.now() + timeoutMs
  while (!(await condition())) {
    if (performance.now() > deadline) throw new Error(`not in ${timeoutMs} ms: ${what}`)
    await new Promise(done => setTimeout(done, 30))
  }
}
