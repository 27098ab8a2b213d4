// A fleet without Paxos, for the controller's tests. A group with a majority promotes its learners
// and removes its former voters within a second, unless a test holds it back.

import { initialConfig } from '../../../../server/shardmaster/config/config.ts'
import { Controller } from '../../../../server/shardmaster/fleet/controller.ts'
import { PAUSED_BY_RECOVERY } from '../../../../server/shardmaster/fleet/merge.ts'
import { urlAt } from '../../../../server/shardmaster/fleet/ports.ts'
import { previewDecommission } from '../../../../server/shardmaster/fleet/previews.ts'

export const REPAIR_AFTER = 60
const GIB = 2 ** 30

export class ModelFleet {
  seconds = 0
  electedAt = 0
  revision = 0
  pausedBy = null
  isUpgrading = false
  isRebuilt = false
  obstacle = null
  serviceCopies = 1
  growth = {}
  backup = null
  backupHost = null
  isHandingOver = false
  config = { ...initialConfig(4, 'hash'), addresses: {}, seats: {} }
  machines = []
  /** Gid → { voters: [{ replica, machine }], formation, isEmpty, isFlushing } */
  groups = new Map()
  steps = []
  decision = null
  contacts = new Map()
  controller = new Controller()

  /** `names`: 'a@z1 b@z2 …'. `groups`: the machines of the shardmasters, of group 1, and so on. */
  constructor(names, ...groups) {
    for (const name of names.split(' ')) this.add(name)
    for (const [gid, members] of groups.entries()) {
      const machines = members.split(' ').map(name => this.machine(name))
      this.place({
        gid,
        servers: machines.map(one => urlAt(one, gid)),
        seats: machines.map(one => one.id),
      })
      const voters = machines.map((machine, replica) => ({ replica, machine }))
      this.groups.set(gid, { voters, formation: 'first', isEmpty: false, isFlushing: true })
    }
    this.machines[0].services = ['archive', 'dashboard']
  }

  add(nameAndZone, fields = {}) {
    const [name, zone = ''] = nameAndZone.split('@')
    const machine = {
      ...{ name, host: name, basePort: 4100, zone, id: `${name}${this.machines.length}` },
      ...{ state: 'active', isFilled: true, successor: null, drainedUntil: 0 },
      ...{ replicas: [], services: [], epoch: 0, revision: 0 },
      ...{ isUp: true, isCutOff: false, isStuck: false, freeBytes: 50 * GIB, ...fields },
    }
    this.machines.push(machine)
    return machine
  }

  machine(name) {
    return this.machines.find(one => one.name === name)
  }

  /** The names of the machines with the group's voters, sorted. */
  voters(gid) {
    return this.groups
      .get(gid)
      .voters.map(({ machine }) => machine.name)
      .sort()
      .join(' ')
  }

  taken(op) {
    return this.steps.filter(({ step }) => step.op === op)
  }

  kill(names) {
    for (const name of names.split(' ')) this.machine(name).isUp = false
    return this
  }

  /** Continues the group from one of its voters that are up, as `shardctl recover` does. */
  recover(gid) {
    const group = this.groups.get(gid)
    group.voters = [group.voters.find(({ machine }) => machine.isUp)]
    group.formation += '+9.0'
    if (gid !== 0) return Object.assign(this.config, { epoch: 1 })
    Object.assign(this, { isRebuilt: true, pausedBy: PAUSED_BY_RECOVERY })
    this.elect()
  }

  /** Starts the group on empty directories, on the machines with these ids. */
  beginEmpty(gid, seats) {
    const machines = seats.map(id => this.machines.find(one => one.id === id))
    for (const entry of this.machines.flatMap(({ replicas }) => replicas))
      if (entry.gid === gid && entry.order === 'run') entry.order = 'stop'
    this.place({ gid, servers: machines.map(one => urlAt(one, gid)), seats })
    const voters = machines.map((machine, replica) => ({ replica, machine }))
    Object.assign(this.groups.get(gid), { voters, formation: 'empty' })
    this.config.epoch = 1
  }

  /** Throws the shardmasters' refusal. */
  decommission(name) {
    const preview = previewDecommission(this.inputs(), name)
    if (preview.type === 'refused') throw new Error(preview.reason)
    this.machine(name).state = 'decommissioning'
    return this
  }

  /** As `GET /v1/machines` shows the fleet. */
  view() {
    const { standstill, work } = this.decision
    const machines = this.machines.map(machine => {
      const contact = this.contacts.get(machine.id)
      const silentMs = this.seconds * 1000 - (contact?.at ?? this.electedAt * 1e6) / 1000
      return { ...machine, silentMs, last: contact?.report ?? null }
    })
    return { ...this.inputs().registry, standstill, work, machines, applicants: [], history: [] }
  }

  elect() {
    this.controller = new Controller()
    this.electedAt = this.seconds
    this.contacts.clear()
  }

  inputs() {
    const { revision, pausedBy, machines, config, contacts, isUpgrading, isHandingOver } = this
    return {
      registry: { revision, machines, repairAfterMs: REPAIR_AFTER * 1000, pausedBy, lastGid: 0 },
      ...{
        config,
        contacts,
        isUpgrading,
        isHandingOver,
        shardmasters: [],
        obstacle: this.obstacle,
      },
      formerServers: () => null,
      hostsOf: service => machines.filter(({ services }) => services.includes(service)),
      serviceCopies: this.serviceCopies,
      growth: this.growth,
      backup: this.backup,
      backupHost: this.backupHost,
      isRebuilt: this.isRebuilt,
      arrivals: new Map(),
      electedAt: this.electedAt * 1e6,
      now: { micros: this.seconds * 1e6, wallMs: this.seconds * 1000 },
    }
  }

  run(seconds) {
    for (let left = seconds; left > 0; left--) {
      this.seconds += 1
      for (const [gid, group] of this.groups) this.changeVoters(gid, group)
      for (const machine of this.machines) {
        if (!machine.isUp || machine.isCutOff) continue
        this.contacts.set(machine.id, { at: this.seconds * 1e6, report: this.reportOf(machine) })
      }
      this.decision = this.controller.next(this.inputs())
      for (const taken of this.decision.steps) {
        this.steps.push({ ...taken, at: this.seconds })
        this.apply(taken.step)
      }
    }
    return this
  }

  leaderOf({ voters }) {
    const up = voters.filter(({ machine }) => machine.isUp)
    return up.length * 2 > voters.length ? up[0] : null
  }

  changeVoters(gid, group) {
    if (this.leaderOf(group) === null) return
    const seats = this.config.seats[gid]
    for (const [replica, id] of seats.entries()) {
      const machine = this.machines.find(one => one.id === id)
      if (!machine?.isUp || machine.isStuck) continue
      group.voters = [...group.voters.filter(one => one.replica !== replica), { replica, machine }]
    }
    const allVote = seats.every(
      (id, replica) => !id || group.voters.some(one => one.replica === replica),
    )
    group.voters = group.voters.filter(one => seats[one.replica] || (one.machine.isUp && !allVote))
    group.voters.sort((one, other) => one.replica - other.replica)
  }

  reportOf(machine) {
    const replicas = machine.replicas
      .filter(({ order }) => order !== 'delete')
      .map(entry => ({
        ...entry,
        observed: entry.order === 'run' ? this.observe(machine, entry) : null,
      }))
    const { freeBytes } = machine
    const sources = this.machines.filter(one => one.isUp && !machine.isFilling)
    const services = machine.services.map(service => {
      return { service, copiedFrom: sources.map(one => urlAt(one, service)) }
    })
    return {
      record: structuredClone(machine),
      replicas,
      services,
      freeBytes,
      totalBytes: 100 * GIB,
      ...(machine.backup && { backup: { revision: 1, state: machine.backup } }),
    }
  }

  observe(machine, { gid, replica }) {
    const group = this.groups.get(gid)
    const leader = this.leaderOf(group)
    return {
      incarnation: machine.id,
      role: leader?.machine === machine && leader.replica === replica ? 'leader' : 'follower',
      members: group.voters.map(voter => ({
        replica: voter.replica,
        incarnation: voter.machine.id,
        silentMicros: voter.machine.isUp ? 0 : 1e9,
      })),
      ...{ formation: group.formation, isEmpty: group.isEmpty, needsRecovery: false },
      ...{ config: this.config.num, decided: 100, durable: group.isFlushing ? 100 : 0 },
      ...{ bytes: GIB, receivedBytes: 0 },
    }
  }

  place({ gid, servers, seats }) {
    const { num, groups, addresses } = this.config
    this.config = {
      ...this.config,
      num: num + 1,
      groups: gid === 0 ? groups : { ...groups, [gid]: servers },
      addresses: { ...addresses, [gid]: servers },
      seats: { ...this.config.seats, [gid]: seats },
    }
    for (const [replica, id] of seats.entries()) {
      const entries = this.machines.find(one => one.id === id)?.replicas
      if (entries?.some(one => one.gid === gid && one.replica === replica && one.order === 'run'))
        continue
      entries?.push({ gid, replica, since: ++this.revision, order: 'run', founders: null })
    }
  }

  apply(step) {
    const machine = this.machines.find(({ id }) => id === step.machine)
    const entry = machine?.replicas.find(one => one.gid === step.gid && one.since === step.since)
    if (step.op === 'place') this.place(step)
    if (step.op === 'stop' || step.op === 'delete') entry.order = step.op
    if (step.op === 'forget') machine.replicas = machine.replicas.filter(one => one !== entry)
    if (step.op === 'retire') machine.state = 'retired'
    if (step.op === 'backUp') this.backupHost = step.machine
    if (step.op !== 'serve') return
    for (const one of this.machines.filter(({ id }) => !step.keeps?.includes(id)))
      one.services = one.services.filter(name => name !== step.service)
    machine.services.push(step.service)
  }
}
