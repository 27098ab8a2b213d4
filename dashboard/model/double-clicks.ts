// Makes one run of a double click. A browser sends both posts, and shows the response to the second.

/** A click this soon after the response to the last one is the second half of a double click. */
const DOUBLE_CLICK_MS = 1_000

type Click<Result> = { readonly session: string; readonly result: Promise<Result>; until: number }

export class DoubleClicks<Button, Result> {
  private readonly nowMs: () => number
  private readonly latest = new Map<Button, Click<Result>>()

  constructor(nowMs: () => number) {
    this.nowMs = nowMs
  }

  /**
   * Calls `run`, unless the button's last run goes on or has just ended. Then its session gets the
   * same result again, and any other gets null.
   */
  once(button: Button, session: string, run: () => Promise<Result>): Promise<Result> | null {
    const last = this.latest.get(button)
    if (last !== undefined && this.nowMs() < last.until)
      return last.session === session ? last.result : null
    const result = run().finally(() => {
      click.until = this.nowMs() + DOUBLE_CLICK_MS
    })
    const click: Click<Result> = { session, result, until: Number.POSITIVE_INFINITY }
    this.latest.set(button, click)
    return result
  }
}
