// Gives a simulated replica CPU time and the production admission. Its steps run one after another,
// each as long as its work takes under the quota, and their output leaves when they end.

import type { Requester } from '../../../server/base/backend.ts'
import type { Backlog, Input, Output } from '../../../server/base/contract.ts'
import { Admission, type AdmissionPolicy } from '../../../server/node/admission/admission.ts'
import type { SimulatedNode } from '../node.ts'
import type { World } from '../world.ts'
import { Quota } from './quota.ts'

/** CPU time, µs. */
export type Costs<Request> = {
  readonly step: number
  /** For each message that arrives or leaves. */
  readonly message: number
  /** For each slot that the replica logs, and for each byte of its value. */
  readonly slot: number
  readonly byte: number
  /** For a request that enters the core. */
  request(request: Request): number
  readonly refusal: number
}

export class BusyProcess<Request, Reply extends { readonly type: string }> {
  readonly node: SimulatedNode<Request, Reply>
  quota = new Quota(1)
  private readonly world: World
  private readonly costs: Costs<Request>
  private readonly admission: Admission<Request, Reply> | null
  /** The CPU time of this step's refusals so far. */
  private owedMicros = 0
  private steps = 0

  constructor(
    world: World,
    node: SimulatedNode<Request, Reply>,
    costs: Costs<Request>,
    policy?: AdmissionPolicy<Request, Reply>,
  ) {
    this.world = world
    this.node = node
    this.costs = costs
    const nowMicros = () => node.clock.micros() + this.owedMicros
    const start = node.submit.bind(node)
    this.admission = policy ? new Admission({ policy, start, nowMicros }) : null
    node.stepHooks = {
      before: () => this.admission?.beforeStep(node.clock.micros()),
      after: (inputs, output, backlog) => this.afterStep(inputs, output, backlog),
    }
  }

  submit(request: Request, done: (reply: Reply) => void, requester: Requester): void {
    if (this.admission === null) return this.node.submit(request, done)
    const onReply = (reply: Reply): void => {
      if (reply.type === 'overloaded' || reply.type === 'notLeader')
        this.owedMicros += this.costs.refusal
      done(reply)
    }
    this.admission.submit(request, onReply, requester)
    this.node.deliver({ type: 'tick' })
  }

  /** Work outside the core that holds the thread, such as garbage collection or compilation. */
  holdThread(micros: number): void {
    this.node.pause(this.quota.spend(this.world.now, micros), false)
  }

  private afterStep(
    inputs: readonly Input<Request>[],
    output: Output<Reply>,
    backlog: Backlog,
  ): number {
    const { admission, node, world } = this
    const notLeader = leader => ({ type: 'notLeader', leader })
    admission?.onEvents(output.events, notLeader)
    if (output.cutOffReply !== undefined) admission?.rejectAll(notLeader(null))
    const micros = this.quota.spend(world.now, this.owedMicros + this.workOf(inputs, output))
    const step = ++this.steps
    this.owedMicros = 0
    if (admission === null) return micros
    admission.afterStep(node.clock.micros() + micros, backlog)
    const wake = () => step === this.steps && node.deliver({ type: 'tick' })
    if (admission.queued > 0) world.after(admission.wakeAt - node.clock.micros() + 1, wake)
    return micros
  }

  private workOf(inputs: readonly Input<Request>[], { sends, records }: Output<Reply>): number {
    const { costs } = this
    let micros = costs.step
    for (const input of inputs) {
      if (input.type === 'message') micros += costs.message
      if (input.type === 'request') micros += costs.request(input.request)
    }
    for (const { to } of sends) micros += to.length * costs.message
    for (const record of records) {
      if ('value' in record) micros += costs.slot + costs.byte * record.value.length
    }
    return micros
  }
}
