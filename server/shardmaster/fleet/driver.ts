// Runs the controller on the leader, and proposes its steps. A step that would fail is kept out of
// the log, and shown as blocked work for as long as the controller asks for it.

import { REASON_LENGTH_MAX } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { Balancer } from '../balancer/balancer.ts'
import { type Guards, identityToPropose, refusalOfChange } from '../changes/gate.ts'
import { encodeCommand } from '../command.ts'
import type { ShardmasterReply } from '../operation.ts'
import { stepSceneOf } from './apply.ts'
import { Controller, type ControllerInputs, precedentOf } from './controller.ts'
import type { ReasonedStep } from './step.ts'
import { changeOf, effectOfStep, type Scene } from './step-effects.ts'
import type { ControllerStatus, Work } from './view.ts'

type Context = MachineContext<ShardmasterReply>

/** Bounds a command, and the time to apply it. The controller asks for the rest again. */
const BATCH_STEPS_MAX = 200

/** Lasts for one leadership. */
export class Driver {
  status: ControllerStatus = { standstill: null, work: [] }
  /** A batch has been proposed, and is not applied yet. */
  isInFlight = false
  /** What the last round has seen, if the next may wait for the balancer's (controller-rest.ts). */
  rest: { readonly revision: number; readonly config: number } | null = null
  readonly balancer: Balancer
  private readonly controller = new Controller()
  private readonly guards: Guards

  constructor(guards: Guards, balancer: Balancer) {
    this.balancer = balancer
    this.guards = guards
  }

  run(inputs: ControllerInputs, scene: Scene, context: Context): void {
    const decision = this.controller.next(inputs)
    const { standstill, work } = decision
    const { latest } = scene
    const balancing = this.balancer.isDue(context.now)
      ? this.balancer.next(latest, precedentOf(inputs, decision), context)
      : null
    const wanted = balancing === null ? decision.steps : [balancing]
    const seen = { revision: inputs.registry.revision, config: latest.num }
    this.rest = this.controller.mayRest && wanted.length === 0 ? seen : null
    const isSettled = wanted.length > 0 && this.guards.sizes.isSettled(latest)
    const blocked: Work[] = []
    const steps: ReasonedStep[] = []
    for (const one of wanted) {
      if (steps.length === BATCH_STEPS_MAX) break
      const { step, purpose } = one
      const reason = one.reason.slice(0, REASON_LENGTH_MAX)
      const failure = this.failureOf({ ...one, reason }, isSettled, scene, context)
      if (failure === null) steps.push({ step, purpose, reason })
      else {
        const gid = 'gid' in step ? step.gid : null
        const text = `${reason}, but the step ${step.op} is refused: ${failure}`
        blocked.push({ purpose, state: 'blocked', gid, reason: text })
      }
    }
    // A step is work too: without it the controller would seem to be at rest.
    const taken = steps.filter(({ step }) => step.op !== 'note').map(asWork)
    this.status = { standstill, work: [...blocked, ...work, ...taken] }
    if (steps.length === 0) return
    const identity = identityToPropose(latest, this.guards, context)
    const command = {
      op: 'steps',
      ...seen,
      steps,
      isSettled,
      ...(identity && { identity }),
    } as const
    this.isInFlight = context.propose(encodeCommand({ type: 'fleet', command }), null) === 'taken'
  }

  private failureOf(
    { step, reason }: ReasonedStep,
    isSettled: boolean,
    scene: Scene,
    context: Context,
  ): string | null {
    const change = changeOf(step)
    const refusal = change && refusalOfChange(change, scene.latest, this.guards, context)
    if (refusal) return refusal.type === 'refused' ? refusal.detail : 'the leader is in doubt'
    const inputs = { wallMs: context.now.wallMs, rules: context.rules.current, reason, isSettled }
    const effect = effectOfStep(step, stepSceneOf(scene, inputs))
    return typeof effect === 'string' ? effect : null
  }
}

function asWork({ step, purpose, reason }: ReasonedStep): Work {
  return { purpose, state: 'running', gid: 'gid' in step ? step.gid : null, reason }
}
