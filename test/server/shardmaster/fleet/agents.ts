// Agents without processes, for tests of the registry. Each repeats the record of its last orders.

import * as assert from 'uvu/assert'
import { RULES } from '../../../../server/base/rules.ts'
import { encodeCommand } from '../../../../server/shardmaster/command.ts'
import { urlAt } from '../../../../server/shardmaster/fleet/ports.ts'
import { fixedRules } from '../../../support/core/fixed-rules.ts'
import { Group } from '../group.ts'

export const idOf = number => number.toString(16).padStart(16, '0')

export const SCHEDULE = {
  url: 's3://acme/prod',
  cutEveryMs: 5_000,
  fullEveryMs: 86_400_000,
  alertAfterMs: 900_000,
}

/** A report of machine `m<number>`, whose id is that number. */
export function reportOf(number, fields = {}) {
  return {
    ...{ name: `m${number}`, host: `m${number}.test`, basePort: 4000, zone: '' },
    ...{ id: idOf(number), boot: 'first', isFilled: false, firstStart: null },
    ...{ record: null, retired: [], replicas: [], services: [] },
    ...{ freeBytes: 2 ** 40, totalBytes: 2 ** 40, wallMs: 0, certificateEnd: 0, version: '0.4.0' },
    ...fields,
  }
}

export class Agent {
  constructor(number, fields = {}) {
    this.sent = reportOf(number, fields)
    this.id = this.sent.id
  }

  get record() {
    return this.sent.record
  }

  /** Reports as the route does. By default, a probe reaches this very agent. */
  report(group, found = { type: 'reached', ...this.sent }) {
    const ask = verification =>
      group.ask({ type: 'machineReport', report: structuredClone(this.sent), verification }).orders
    let orders = ask(null)
    if (orders.type === 'unverified') orders = ask(found)
    if (orders.type === 'assigned') {
      const { record, retired, preferences } = structuredClone(orders.assignment)
      Object.assign(this.sent, { record, retired, preferences, firstStart: null })
    }
    return orders
  }
}

/** Three shardmasters at the newest cluster version, with some of its limits replaced. */
export class Shardmasters extends Group {
  constructor(limits = {}) {
    super({ replicas: 3 })
    this.rules = fixedRules({ ...RULES.at(-1), ...limits })
    this.begin()
  }

  /** Admits machines m1 to m<count>. */
  admit(count, fields = {}) {
    const agents = Array.from({ length: count }, (_, index) => new Agent(index + 1, fields))
    for (const agent of agents) assert.is(agent.report(this).type, 'assigned')
    return agents
  }

  /** Lets seconds pass, in each of which these agents report. Returns the last one's orders. */
  run(seconds, agents) {
    let orders = null
    for (let second = 0; second < seconds; second++) {
      this.pass(1_000)
      for (const agent of agents) orders = agent.report(this)
    }
    return orders
  }

  view(historyLimit = 1_000) {
    return this.ask({ type: 'fleet', historyLimit }).view
  }

  recordOf({ id }) {
    return this.first.machine.registry().machines.find(record => record.id === id)
  }

  act(action, isPreview = false) {
    return this.ask({ type: 'fleetAction', action, actor: 'ada', isPreview })
  }

  /** Decides a command that no leader has checked. */
  decide(command) {
    this.queue.push({ command: encodeCommand(command), by: 0, waiter: null })
    return this.settle()
  }

  /** The command for steps that a controller has decided on just now. */
  batchOf(...steps) {
    const seen = { revision: this.first.machine.registry().revision, config: this.query().num }
    const reasoned = steps.map(step => ({ step, purpose: 'repair', reason: `to ${step.op}` }))
    return { type: 'fleet', command: { op: 'steps', ...seen, steps: reasoned, isSettled: true } }
  }

  take(...steps) {
    return this.decide(this.batchOf(...steps))
  }

  /** Founds and joins a group on these machines. */
  seat(gid, agents) {
    const { seats, servers } = seatingOf(gid, agents)
    return this.take({ op: 'found', gid, seats }).take({ op: 'join', gid, servers, seats })
  }

  elect(leader) {
    this.leader = leader
    for (const member of this.replicas) member.machine.onLeadership(member.context())
    return this.settle()
  }
}

/** The fields of a `place` or `join` step. Null leaves a replica id unused. */
export function seatingOf(gid, agents) {
  const servers = agents.map(agent => (agent === null ? '' : urlAt(agent.sent, gid)))
  return { gid, servers, seats: agents.map(agent => agent?.id ?? '') }
}

/** A record's entries, such as `1/0 run`. */
export function entriesOf({ replicas }) {
  return replicas.map(({ gid, replica, order }) => `${gid}/${replica} ${order}`)
}
