// What must hold at every moment, whatever fails and whatever the controller believes.

import type { Event, Message } from '../../../server/base/contract.ts'
import { newMembersIn } from '../../../server/paxos/batch.ts'
import type { Member, Membership } from '../../../server/paxos/message.ts'
import { type Config, placesOf } from '../../../server/shardmaster/config/config.ts'
import { CALM } from '../network.ts'
import { Violation } from '../world.ts'
import { SECOND } from './options.ts'
import type { Replica } from './replica.ts'
import type { Site } from './site.ts'

const REPAIRED = 'a repair completes during a move'
const WATCH_EVERY = SECOND / 2
/** A majority that runs undisturbed for so many µs must have elected a leader. */
const LEADER_WITHIN = 12 * SECOND
/** A failure so shortly before a decision may be unknown to whoever takes it. */
const UNNOTICED_FOR = 6 * SECOND

export class Invariants {
  /** The controller's steps, apart from those that change no machine; and when it last took any. */
  steps = 0
  steppedAt = 0
  private readonly site: Site
  /** The revisions of the steps that were counted. Every shardmaster applies each. */
  private readonly counted = new Set<number>()
  /** By the new members: when the change was first proposed. */
  private readonly proposedAt = new Map<string, number>()
  /** Former voters whose group has not been at full strength since. */
  private readonly unreplaced = new Set<Replica>()
  /** The incarnations of voters that a forced recovery has given up. */
  private readonly givenUp = new Set<string>()
  /** The names for which the operator has sent `admit`. */
  private readonly invited = new Set<string>()
  /** By state machine: the configuration whose members it last went by. */
  private readonly membersNumbers = new WeakMap<object, number>()
  private readonly leaderlessSince = new Map<number, number>()

  constructor(site: Site) {
    this.site = site
    this.keepWatching()
  }

  onEvent(replica: Replica, event: Event): void {
    switch (event.type) {
      case 'recovered':
      case 'formed':
      case 'membersChanged':
        return event.formation === null ? undefined : this.onMembership(replica, event.formation)
      case 'applied':
        this.checkMembersConfig(replica)
        return replica.gid === 0 ? this.onConfig(replica.stateMachine.config()) : undefined
      case 'fleetChanged':
        this.checkAdmission(replica, event.entry)
        return this.onEntry(event.entry)
      case 'learnerRefused':
        return this.site.note('outcome', 'a learner without a seat is refused')
      case 'stateDiffers':
        throw new Violation(`${replica.name} diverged from its group`)
    }
  }

  /** A leader proposes only voters on the machines that its configuration names. */
  onSend(leader: Replica, message: Message): void {
    const { onRelocationStep } = this.site
    if (onRelocationStep && message.type === 'accept' && isRelocation(message.value))
      onRelocationStep('the move is proposed')
    const change = message.type === 'accept' ? newMembersIn(message.value) : null
    if (change === null || this.proposedAt.has(keyOf(change.members))) return
    this.proposedAt.set(keyOf(change.members), this.site.world.now)
    const seats = leader.membersConfig?.seats?.[leader.gid]
    const before = this.site.groups.voters(leader.gid, change.before)
    for (const voter of this.site.groups.voters(leader.gid, change.members)) {
      if (seats === undefined || before.includes(voter) || seats[voter.replica] === voter.owner)
        continue
      throw new Violation(`seat: ${voter.name} is promoted, though its seat names another machine`)
    }
  }

  /** Before an agent ends a replica's process. */
  onStop(replica: Replica): void {
    if (this.isNeededVoter(replica)) {
      throw new Violation(
        `quorum: the agent stops ${replica.name}, a voter of a group that is needed`,
      )
    }
  }

  /** Before an agent deletes a directory. */
  onDelete(replica: Replica): void {
    const { groups } = this.site
    const { gid, name, node } = replica
    this.site.note('outcome', 'directory deleted', name)
    this.noteFullStrength()
    if (this.isNeededVoter(replica)) throw new Violation(`data: the voter ${name} is deleted`)
    if (groups.isNeeded(gid) && this.unreplaced.has(replica)) {
      throw new Violation(`data: ${name} is deleted before its group is at full strength`)
    }
    if (this.givenUp.has(node.incarnation)) {
      throw new Violation(`data: ${name} is deleted, and may hold writes that a recovery has lost`)
    }
  }

  onAdmitOrder(name: string): void {
    this.invited.add(name)
  }

  /** Within one process, which applies its log in order. */
  private checkMembersConfig({ stateMachine, membersConfig, name }: Replica): void {
    const num = membersConfig?.num ?? -1
    if (num < (this.membersNumbers.get(stateMachine) ?? -1))
      throw new Violation(`seat: ${name} goes back to the members of configuration ${num}`)
    this.membersNumbers.set(stateMachine, num)
  }

  /** A new disk joins by itself only while its machine is active. */
  private checkAdmission(replica: Replica, { op, actor, revision }): void {
    if (op !== 'admit' || this.invited.has(actor)) return
    const { machines } = replica.stateMachine.registry()
    const named = machines.filter(({ name }) => name === actor)
    const isNew = named.some(one => one.revision === revision && one.state === 'active')
    // A disk that this one replaces is changed by the same entry, though after a rebuild it keeps its revision.
    const changed = named.filter(one => one.revision === revision).map(({ id }) => id)
    const earlier = named.filter(one => one.revision < revision && !changed.includes(one.successor))
    const isOut =
      earlier.length === named.length - 1 && earlier.every(one => one.state !== 'active')
    if (isNew && earlier.length > 0 && isOut)
      throw new Violation(`retired: ${actor} joins again without an operator`)
  }

  private isNeededVoter(replica: Replica): boolean {
    const { groups } = this.site
    return groups.voters(replica.gid).includes(replica) && groups.isNeeded(replica.gid)
  }

  private onMembership(replica: Replica, membership: Membership): void {
    const { gid } = replica
    const { groups, failedAt } = this.site
    const before = groups.memberships.get(gid)
    this.noteFullStrength()
    if (!groups.onMembership(replica, membership) || before === undefined) return
    if (before.id !== membership.id) {
      for (const { incarnation } of before.members) this.givenUp.add(incarnation)
      return
    }
    const voters = groups.voters(gid)
    for (const voter of groups.voters(gid, before.members)) {
      if (!voters.includes(voter)) this.unreplaced.add(voter)
    }
    this.countRepair(replica)
    this.noteFullStrength()
    const proposedAt = this.proposedAt.get(keyOf(membership.members)) ?? 0
    const isExcused = failedAt > proposedAt - UNNOTICED_FOR
    if (isExcused || groups.hasMajority(gid, ({ isUp }) => isUp)) return
    throw new Violation(`quorum: a change of group ${gid} leaves it without a running majority`)
  }

  /** Counts a change of voters that makes up for a dead one while the group's shards move. */
  private countRepair({ gid, name, stateMachine }: Replica): void {
    const { site } = this
    const isRepair = [...this.unreplaced].some(one => one.gid === gid && !one.isUp)
    if (gid === 0 || !isRepair || !site.groups.isAtFullStrength(gid)) return
    if (!stateMachine.hasMoves()) return
    site.note('outcome', REPAIRED, name)
    if (placesOf(stateMachine.config(), gid)?.join() !== site.groups.places(gid).join())
      site.note('outcome', `${REPAIRED}, ahead of its configuration`, name)
    if (!site.groups.isPresent(gid)) site.note('outcome', `${REPAIRED}, after a leave`, name)
  }

  private noteFullStrength(): void {
    for (const replica of this.unreplaced) {
      if (this.site.groups.isAtFullStrength(replica.gid)) this.unreplaced.delete(replica)
    }
  }

  private onConfig(config: Config | null): void {
    const { site } = this
    if (config === null || config.num <= (site.config?.num ?? -1)) return
    const { cause, num } = config
    const before = cause.op === 'address' ? site.groups.places(cause.gid) : []
    const isNext = site.config?.num === num - 1
    this.noteFullStrength()
    const seatsBefore = site.config?.seats
    site.config = config
    for (const [gid, urls] of Object.entries(config.groups))
      site.groups.lastListed.set(Number(gid), urls)
    site.world.count('configuration')
    site.world.trace?.(
      `${site.world.now} configuration ${num} [${config.shards}] ${JSON.stringify(cause)}`,
    )
    // The controller names the operator whose order it carries out. Only the controller gives reasons.
    const isByHand = cause.actor !== 'controller' && cause.reason === ''
    if (!isNext || cause.op !== 'address' || isByHand) return
    const sizeBefore = before.filter(Boolean).length
    const size = cause.servers.filter(Boolean).length
    const isOrderedGrowth = site.growing.has(cause.gid) && sizeBefore < 3 && size === 3
    if (size !== sizeBefore && !isOrderedGrowth) {
      throw new Violation(`strength: the controller changes the size of group ${cause.gid}`)
    }
    for (const [id, url] of cause.servers.entries()) {
      if (url === '' || url === before[id]) continue
      const seat = seatsBefore?.[cause.gid]?.[id]
      // The replica stays on its machine, which has a new address.
      if (seat && seat === config.seats?.[cause.gid]?.[id]) continue
      const machine = site.machineAt(url)
      if (machine === undefined || before.includes(url)) continue
      const { fullSince, name } = machine
      const isVoter = site.groups.voters(cause.gid).some(voter => voter.url === url)
      const isKnown = fullSince !== null && site.world.now - fullSince > 2 * UNNOTICED_FOR
      if (isKnown && !isVoter)
        throw new Violation(`room: a replica is moved to ${name}, which is full`)
    }
  }

  private onEntry({ revision, op, purpose, actor, reason }): void {
    if (this.counted.has(revision)) return
    this.counted.add(revision)
    this.site.note('step', op === 'place' ? `place, to ${purpose}` : op, reason)
    if (op === 'relocate') this.site.onRelocationStep?.('the move is recorded')
    if (reason.includes('follows its machines')) this.site.onRelocationStep?.('a group follows')
    if (actor !== 'controller') return
    this.steppedAt = this.site.world.now
    if (op !== 'note' && op !== 'forget') this.steps += 1
  }

  /** Finds the quorums that are lost to wrong addresses, with all their voters running. */
  private keepWatching(): void {
    const { site, leaderlessSince } = this
    site.world.after(WATCH_EVERY, () => {
      const { groups, world, network, machines } = site
      this.keepWatching()
      this.noteFullStrength()
      for (const gid of groups.memberships.keys()) {
        const isCut = gid === 0 && machines.some(({ cutOff }) => cutOff === 'all')
        // Until the configuration follows a machine that has moved, its peers cannot find it.
        const isAble = ({ isUp, machine, replica, url }: Replica) =>
          isUp && !machine.isFull && (!machine.hasMoved || groups.places(gid)[replica] === url)
        const isDue = network.weather === CALM && !isCut && groups.hasMajority(gid, isAble)
        if (!isDue || groups.leader(gid) !== undefined) leaderlessSince.set(gid, world.now)
        const since = Math.max(leaderlessSince.get(gid) ?? world.now, site.failedAt)
        if (world.now - since < LEADER_WITHIN || !groups.isNeeded(gid)) continue
        throw new Violation(`quorum: a majority of group ${gid} runs, and has no leader`)
      }
    })
  }
}

function isRelocation(value: Uint8Array): boolean {
  return Buffer.from(value).includes('relocate')
}

function keyOf(members: readonly Member[]): string {
  return members.map(({ incarnation }) => incarnation).join()
}
