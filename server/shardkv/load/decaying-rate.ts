// A rate that forgets its past with a time constant, so it needs no timer and no history.

const MEMORY_MICROS = 5e6

export class DecayingRate {
  private amount = 0
  private micros = 0

  add(amount: number, micros: number): void {
    this.amount = amount + this.amountAt(micros)
    this.micros = micros
  }

  perSecond(micros: number): number {
    return (1e6 * this.amountAt(micros)) / MEMORY_MICROS
  }

  private amountAt(micros: number): number {
    return this.amount * Math.exp(Math.min(0, this.micros - micros) / MEMORY_MICROS)
  }
}
