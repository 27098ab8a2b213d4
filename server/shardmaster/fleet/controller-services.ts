// Keeps the archive and the dashboard on machines that respond: from cluster version 5 on two each,
// in different zones where possible. People and programs name their addresses, so they move only
// when they must. A copy that leaves keeps running until those that stay have its history.
//
// While no copy responds, a stand-in starts beside them, also in a standstill: that is when an
// operator needs the dashboard most. It is surplus, and leaves again, if the others return.

import { assert } from '../../base/assert.ts'
import { heirsOf } from './controller-repair.ts'
import type { Round } from './controller-round.ts'
import type { Machine } from './controller-survey.ts'
import { hasRoom, isAvailable, sharing } from './placement.ts'
import { urlAt } from './ports.ts'
import { SERVICES, type Service } from './registry.ts'
import type { ReportedService } from './report.ts'
import type { Purpose } from './step.ts'
import { MACHINE_SILENT_MS } from './view.ts'

/** The machines that have a service, by their fate. */
type Copies = {
  readonly service: Service
  readonly staying: readonly Machine[]
  /** Decommissioned or surplus, with a history that can still be copied. */
  readonly leaving: readonly Machine[]
  readonly lost: readonly Machine[]
}

type Cause = { readonly purpose: Purpose; readonly text: string }

/** How long a second copy waits for all shardmasters' machines, so that it need not move again. */
const FOUNDING_MICROS = 30_000_000
/** How long all copies may be silent before a stand-in starts. A restart of their agents is shorter. */
const STAND_IN_MICROS = 20_000_000

export function keepServices(round: Round): void {
  for (const service of SERVICES) {
    const copies = copiesOf(round, service)
    if (!addCopy(round, copies) && !addStandIn(round, copies)) removeCopy(round, copies)
  }
}

/** All that is done for the services in a standstill. No copy is removed. */
export function addStandIns(round: Round): void {
  for (const service of SERVICES) addStandIn(round, copiesOf(round, service))
}

function copiesOf(round: Round, service: Service): Copies {
  const { hostsOf, serviceCopies } = round.inputs
  const hosts = hostsOf(service).flatMap(({ id }) => round.survey.machines.get(id) ?? [])
  const lost = hosts.filter(host => isLost(round, host))
  const live = hosts.filter(host => !lost.includes(host))
  const active = live.filter(({ record }) => record.state === 'active')
  const crowding = (host: Machine): number =>
    sharing(host.record.zone, active.slice(0, active.indexOf(host)))
  const staying = active.toSorted((a, b) => crowding(a) - crowding(b)).slice(0, serviceCopies)
  return { service, staying, lost, leaving: live.filter(host => !staying.includes(host)) }
}

function isLost(round: Round, { record, report, isDrained, heardAt }: Machine): boolean {
  if (record.state === 'decommissioning') {
    // An operator who decommissions a silent machine has given its data up.
    const wasSilent = round.first(`silent when leaving ${record.id}`, report === null)
    if (round.inputs.serviceCopies === 1 || (wasSilent && report === null)) return true
  }
  return report === null && !isDrained && round.now - heardAt >= round.repairAfter
}

/** Returns whether it took a step. */
function addCopy(round: Round, copies: Copies): boolean {
  const { service, staying, leaving } = copies
  const isShort = staying.length < round.inputs.serviceCopies
  const cause = isShort ? whyShort(round, copies) : whyCrowded(round, copies)
  if (cause === null) return false
  const target = candidatesFor(round, copies).find(
    ({ record }) => isShort || (record.isFilled && sharing(record.zone, staying) === 0),
  )
  if (target !== undefined) {
    const reason = `${cause.text}, so the ${service} starts on ${target.record.name}`
    serve(round, service, [target, ...staying, ...leaving], { ...cause, text: reason })
  } else if (staying.length === 0) {
    const reason = `${cause.text}, but no machine can take the ${service}: add a machine with shardglass serve`
    round.report('blocked', cause.purpose, null, reason)
  }
  return target !== undefined
}

/** Returns whether it took a step. */
function addStandIn(round: Round, copies: Copies): boolean {
  const { service, staying, leaving, lost } = copies
  const { serviceCopies, isRebuilt, electedAt } = round.inputs
  const hosts = [...staying, ...leaving, ...lost]
  // Below cluster version 5 a new copy ends the old one. A rebuild forgets the hosts that are lost.
  if (serviceCopies === 1 || (hosts.length === 0 && !isRebuilt)) return false
  if (hosts.some(({ report }) => report !== null)) return false
  const silentSince =
    hosts.length === 0
      ? round.first(`no host of the ${service}`, round.now)
      : Math.max(electedAt, ...hosts.map(({ heardAt }) => heardAt))
  const patience = Math.max(Math.min(STAND_IN_MICROS, round.repairAfter), MACHINE_SILENT_MS * 1000)
  if (round.now - silentSince < patience) return false
  const [target] = candidatesFor(round, copies)
  if (target === undefined) return false
  const text = `no machine with the ${service} responds, so it also starts on ${target.record.name}`
  serve(round, service, [target, ...hosts], { purpose: 'repair', text })
  return true
}

function whyShort(round: Round, { service, staying, leaving, lost }: Copies): Cause | null {
  const [former] = [...lost, ...leaving]
  if (former !== undefined) return whyLeft(round, former)
  if (staying.length > 0) {
    const isFounded = round.survey.groups.get(0)?.isManaged === true
    const isDue = isFounded || round.heldFor(`one ${service}`) >= FOUNDING_MICROS
    return isDue ? { purpose: 'spread', text: `only one machine runs the ${service}` } : null
  }
  // The machine whose first start has the service may not have been admitted yet.
  const isDue = round.heldFor(`no ${service}`) >= round.repairAfter
  return isDue ? { purpose: 'repair', text: `no machine runs the ${service}` } : null
}

function whyCrowded(round: Round, { service, staying }: Copies): Cause | null {
  const zone = staying[0]?.record.zone ?? ''
  if (sharing(zone, staying) < 2 || round.inputs.isUpgrading) return null
  return { purpose: 'spread', text: `both copies of the ${service} are in zone ${zone}` }
}

function whyLeft(round: Round, machine: Machine): Cause {
  const { name, state } = machine.record
  if (state === 'decommissioning')
    return { purpose: 'decommission', text: `${name} is being decommissioned` }
  return isLost(round, machine)
    ? { purpose: 'repair', text: `${name} has been unreachable for ${round.repairAfter / 1e6} s` }
    : { purpose: 'spread', text: `${name} has a surplus copy` }
}

/** The best first: in another zone, then an heir, then the one with the fewest replicas. */
function candidatesFor(round: Round, { staying, leaving, lost }: Copies): readonly Machine[] {
  const heirs = [...lost, ...leaving].flatMap(machine => heirsOf(round, { machine }))
  const byLoad = round.placement.machines.toSorted(
    (one, other) => one.load - other.load || (one.record.name < other.record.name ? -1 : 1),
  )
  const taken = [...staying, ...leaving].map(({ address }) => address)
  return [...heirs, ...byLoad]
    .filter(one => isAvailable(one) && hasRoom(one, 0) && !taken.includes(one.address))
    .sort((one, other) => sharing(one.record.zone, staying) - sharing(other.record.zone, staying))
}

function removeCopy(round: Round, copies: Copies): void {
  const { service, staying, leaving, lost } = copies
  if (staying.length === 0) return
  // A silent machine that nothing can replace keeps its copy, in case it returns.
  const isReplaced = staying.length === round.inputs.serviceCopies
  const [removed] = [
    ...lost.filter(({ record }) => isReplaced || record.state !== 'active'),
    ...leaving.filter(machine => isHandedOver(round, copies, machine)),
  ]
  for (const machine of leaving.filter(one => one !== removed)) {
    const names = staying.map(({ record }) => record.name).join(' and ')
    const reason = `the ${service} on ${machine.record.name} stops once its history is copied to ${names}`
    round.report('running', whyLeft(round, machine).purpose, null, reason)
  }
  if (removed === undefined) return
  const { purpose, text } = whyLeft(round, removed)
  const hosts = [...staying, ...leaving, ...lost].filter(one => one !== removed)
  serve(round, service, hosts, { purpose, text: `${text}, so its ${service} stops` })
}

/**
 * Whether all staying copies have the machine's history. After `repair after` one is enough, and
 * none if the leaving copy cannot start.
 */
function isHandedOver(round: Round, { service, staying }: Copies, machine: Machine): boolean {
  const reportOf = ({ report }: Machine): ReportedService | undefined =>
    report?.services.find(one => one.service === service)
  const url = urlAt(machine.record, service)
  const filled = staying.filter(one => reportOf(one)?.copiedFrom?.includes(url))
  if (filled.length === staying.length) return true
  if (filled.length === 0 && reportOf(machine)?.obstacle === undefined) return false
  return round.heldFor(`handing over ${service} ${machine.record.id}`) >= round.repairAfter
}

function serve(round: Round, service: Service, hosts: readonly Machine[], cause: Cause): void {
  const [machine, ...keeps] = hosts.map(({ record }) => record.id)
  assert(machine !== undefined, 'a service keeps a machine')
  assert(!keeps.includes(machine), 'the copies of a service are on different machines')
  assert(keeps.length === 0 || round.inputs.serviceCopies > 1, 'copies need cluster version 5')
  const step = { op: 'serve', service, machine, ...(keeps.length > 0 && { keeps }) } as const
  round.take(step, cause.purpose, cause.text)
}
