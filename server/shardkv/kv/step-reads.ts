// Counts the bytes that reads take from the store in one step. Each read has its own limit, but a
// step runs all the reads that one round has confirmed, and the replica hears nothing meanwhile.

import { STEP_READ_BYTES_MAX } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'

type Context = Pick<MachineContext<never>, 'now'>

export class StepReads {
  private stepMicros = 0
  private bytes = 0

  /** Whether further reads of this step get `overloaded`, which gateways and Clerks retry. */
  isSpent({ now }: Context): boolean {
    return now.micros === this.stepMicros && this.bytes >= STEP_READ_BYTES_MAX
  }

  /** The bytes read in this step so far. */
  bytesAt({ now }: Context): number {
    return now.micros === this.stepMicros ? this.bytes : 0
  }

  add(bytes: number, { now }: Context): void {
    this.bytes = (now.micros === this.stepMicros ? this.bytes : 0) + bytes
    this.stepMicros = now.micros
  }
}
