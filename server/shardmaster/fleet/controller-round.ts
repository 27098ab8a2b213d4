// One round of the controller: what it knows, what it remembers from earlier rounds, and the steps
// and work that it collects.

import { assert, isStrict } from '../../base/assert.ts'
import {
  type ControllerInputs,
  type Group,
  membersConfigOf,
  type Survey,
  survey,
} from './controller-survey.ts'
import { Placement } from './placement.ts'
import type { Purpose, ReasonedStep, Step } from './step.ts'
import type { Work } from './view.ts'

/** Key → a value that lives as long as every round asks for it. */
export type Memory = Map<string, unknown>

export class Round {
  readonly inputs: ControllerInputs
  readonly survey: Survey
  readonly placement: Placement
  readonly steps: ReasonedStep[] = []
  readonly work: Work[] = []
  /** What the next round will remember. */
  readonly memory: Memory = new Map()
  /** The groups that get a new configuration in this round. */
  readonly changed = new Set<number>()
  /** µs, as all times of the controller. */
  readonly now: number
  readonly repairAfter: number
  private readonly earlier: Memory

  constructor(inputs: ControllerInputs, earlier: Memory) {
    this.inputs = inputs
    this.earlier = earlier
    this.survey = survey(inputs)
    this.placement = new Placement(this.survey)
    this.now = inputs.now.micros
    this.repairAfter = inputs.registry.repairAfterMs * 1000
  }

  take(step: Step, purpose: Purpose, reason: string): void {
    if (isStrict && (step.op === 'place' || step.op === 'join')) {
      assert(!this.changed.has(step.gid), 'a group changes once in a round', step.gid)
    }
    this.steps.push({ step, purpose, reason })
    if (step.op === 'place' || step.op === 'join') this.changed.add(step.gid)
  }

  report(state: Work['state'], purpose: Purpose, gid: number | null, reason: string): void {
    this.work.push({ purpose, state, gid, reason })
  }

  /** The value of the first of the consecutive rounds that have asked for `key`. */
  first<T>(key: string, value: T): T {
    return this.remember(key, this.recall<T>(key) ?? value)
  }

  remember<T>(key: string, value: T): T {
    this.memory.set(key, value)
    return value
  }

  recall<T>(key: string): T | undefined {
    return (this.memory.get(key) ?? this.earlier.get(key)) as T | undefined
  }

  /** For how long every round has asked for `key`. Ask only while a condition holds. */
  heldFor(key: string): number {
    return this.now - this.first(key, this.now)
  }

  /** Whether the group's leader has logged the configuration that lists its present replicas. */
  isCurrent({ gid, servers, leader }: Group): boolean {
    const { num, seats } = this.inputs.config
    const since = this.first(`placed ${gid} ${servers.join()} ${seats?.[gid]?.join()}`, num)
    return membersConfigOf(leader) >= since
  }
}
