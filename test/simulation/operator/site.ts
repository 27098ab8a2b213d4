// The machines of a cluster as an operator can treat them: switch them off and on, lose their disks, cut the network.
// Also does for each replica what its process does around the core: restart for a recovery, quarantine a directory.

import type { Event } from '../../../server/base/contract.ts'
import type { RecoveryTicket } from '../../../server/paxos/forced-recovery.ts'
import { Random } from '../../support/random.ts'
import { AsyncWorld } from '../async-world.ts'
import { Clerk } from '../clerk.ts'
import { Cluster, newIncarnation } from '../cluster.ts'
import { CALM } from '../network.ts'
import type { AnyNode } from '../node.ts'
import type { RunOptions } from '../options.ts'
import type { World } from '../world.ts'
import { Dialing } from './dialing.ts'
import { Invariants } from './invariants.ts'

/** Groups 1 and 2 run from the start, and 3 when it is wanted. This one first runs in the final check. */
export const LAST_GID = 4

export class Site {
  readonly cluster: Cluster
  readonly world: World
  readonly time: AsyncWorld
  readonly invariants: Invariants
  /** Their disks are down to the reserve. */
  readonly full = new Set<AnyNode>()
  /** The gids that have machines. */
  readonly installed = new Set<number>()
  /** gid → what it has lost and not got back. `history`: the shardmasters run again, and await their rebuild. */
  readonly damaged = new Map<number, 'majority' | 'all' | 'history'>()
  /** When the last fault that passes by itself is over, µs. */
  faultsUntil = 0
  private readonly random: Random

  constructor(options: RunOptions) {
    const ignore = () => {}
    this.cluster = new Cluster(
      {
        ...options,
        kind: 'sharded',
        groups: LAST_GID,
        shardmasters: options.replicas,
        weather: CALM,
      },
      {
        isConnected: (sender, target) => dialing.isConnected(sender, target),
        watcher: {
          ...{ onRecovered: ignore, onWiped: ignore, onCrash: ignore, onDurable: ignore },
          onStart: node => {
            dialing.onStart(node)
            if (this.full.has(node)) node.deliver({ type: 'disk', isFull: true })
          },
          onSend: (_, message) => this.invariants.onSend(message),
          onEvent: (node, event) => this.onEvent(node, event),
          onStep: node => this.invariants.onStep(node),
        },
      },
    )
    const dialing = new Dialing(this.cluster)
    this.world = this.cluster.world
    this.time = new AsyncWorld(this.world)
    this.invariants = new Invariants(this.cluster)
    this.random = new Random(options.seed, 'site')
    for (const node of this.cluster.nodes) {
      node.isOff = true
      this.keepFlushing(node, options.flushEvery)
    }
  }

  /** Counts an incident or a remedy for the run's report, and shows it in a replay. */
  note(kind: 'incident' | 'remedy' | 'outcome', name: string, detail = ''): void {
    this.world.count(`${kind}: ${name}`)
    this.trace(`${kind}: ${name} ${detail}`)
  }

  trace(text: string): void {
    this.world.trace?.(`${this.world.now} operator ${text}`)
  }

  install(gid: number): void {
    if (!this.installed.has(gid)) this.switchOn(this.cluster.group(gid))
    this.installed.add(gid)
  }

  uninstall(gid: number): void {
    this.destroy(this.cluster.group(gid))
    this.installed.delete(gid)
  }

  switchOn(nodes: readonly AnyNode[]): void {
    for (const node of nodes) {
      node.isOff = false
      node.start()
    }
  }

  switchOff(nodes: readonly AnyNode[]): void {
    for (const node of nodes) {
      node.isOff = true
      node.crash()
    }
  }

  /** They stay off, with empty disks. */
  destroy(nodes: readonly AnyNode[]): void {
    this.switchOff(nodes)
    this.setFull(nodes, false)
    for (const node of nodes) this.cluster.wipe(node)
  }

  setFull(nodes: readonly AnyNode[], isFull: boolean): void {
    for (const node of nodes) {
      if (isFull) this.full.add(node)
      else this.full.delete(node)
      node.deliver({ type: 'disk', isFull })
    }
  }

  /** Cuts all links between two sets of places, until the returned function is called. */
  partition(one: readonly number[], other: readonly number[]): () => void {
    const { network } = this.cluster
    const links = one.flatMap(a => other.flatMap(b => [[a, b] as const, [b, a] as const]))
    for (const [from, to] of links) network.cut(from, to)
    return () => {
      for (const [from, to] of links) network.join(from, to)
    }
  }

  /** Until it leads, each start of the replica is a forced recovery under a new incarnation. */
  restartAlone(node: AnyNode, recovery: RecoveryTicket | null): void {
    node.beforeStart = () => {
      node.incarnation = newIncarnation(this.random)
      return { isForcedRecovery: true, recovery }
    }
    this.restart(node)
  }

  /** Clients reach both sides of every partition, which is the worst case for safety. */
  newClerk(name: string, giveUpAfter: number): Clerk {
    const { cluster, world, installed } = this
    const { seed, replicas, shardCount } = cluster.options
    return new Clerk({
      ...{ world, name, replicas, shardCount, giveUpAfter },
      random: new Random(seed, `clerk ${name}`),
      place: cluster.newPlace(),
      call: (from, { gid, replica }, request, done) => {
        return cluster.call(from, cluster.kv.get(`${gid}/${replica}`), request, done)
      },
      get gids() {
        return [...installed].filter(gid => gid !== 0)
      },
      history: [],
      attemptTimeout: 400_000,
      stray: 0.1,
      isSlow: true,
      expectsLosses: true,
    })
  }

  private restart(node: AnyNode): void {
    node.crash()
    this.world.after(this.random.between(10_000, 500_000), () => node.start())
  }

  private onEvent(node: AnyNode, event: Event): void {
    const { world } = this
    world.trace?.(`${world.now} ${node.name} ${JSON.stringify(event)}`)
    this.invariants.onEvent(node, event)
    if (event.type === 'electionWon') node.beforeStart = null
    if (event.type === 'batchSkipped') {
      const when = node.beforeStart === null ? 'after an election' : 'in a forced recovery'
      this.note('outcome', `a deposed leader's batch was skipped ${when}`, node.name)
    }
    if (event.type === 'outdated') this.quarantine(node)
  }

  private quarantine(node: AnyNode): void {
    const { incarnation } = node
    this.world.after(0, () => {
      if (node.incarnation !== incarnation) return
      this.note('outcome', 'old directory quarantined', node.name)
      this.cluster.wipe(node)
      this.restart(node)
    })
  }

  private keepFlushing(node: AnyNode, every: number): void {
    node.flush()
    this.world.after(this.random.between(1, every * 2), () => this.keepFlushing(node, every))
  }
}
