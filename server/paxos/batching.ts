// Clients that are answered together ask again together. What costs the same for one as for dozens waits
// until nearly all of them are there: for as long as each turn of the event loop brings more, and never
// for a time.

/** So many of them do not wait for the rest. */
const NEARLY_ALL = 0.9
/** Each time they leave, the memory of how many there were fades by this part. */
const FADING = 0.03

export class Company {
  /** The most that were there at once lately. */
  private most = 0

  /** `count`: how many are there now, `waiting` of them to leave together. */
  isComplete(waiting: number, count: number): boolean {
    this.most = Math.max(this.most, count)
    return waiting >= NEARLY_ALL * this.most
  }

  leave(): void {
    this.most -= FADING * this.most
  }
}
