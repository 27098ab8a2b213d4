// What a replica's process does around its core: it resolves addresses, polls for new ones, and keeps connections.
// Replica ids are reused, so two processes may have one id. As in server/network/, a message goes to the process at the
// URL that its sender knows, or else back over a connection that the receiver opened; and a new connection displaces
// those of another process with the same id.

import type { Address, Message, Sender } from '../../../server/base/contract.ts'
import { PEER_RETRY_MIN_MS } from '../../../server/base/limits.ts'
import { addressKey } from '../../../server/network/identity.ts'
import { Addresses } from '../../../server/runtime/discovery/addresses.ts'
import {
  INTRODUCE_EVERY_MS,
  silentAgents,
} from '../../../server/runtime/discovery/introductions.ts'
import type { DiskReporter } from '../../../server/runtime/disk/disk-reporter.ts'
import { describe } from '../passing.ts'
import { startDiskReporter, withLargeShards } from './balancing.ts'
import { SECOND } from './options.ts'
import type { Flags, Replica } from './replica.ts'
import type { Site } from './site.ts'

const POLL_EVERY = 2 * SECOND
const REFRESH_EVERY = 30 * SECOND
const POLLED_AT_ONCE = 8

type Link = { readonly from: Process; readonly to: Process; isOpen: boolean }
type Channel = { link: Link | null; dialledAt: number; failures: number }

export class Process {
  readonly replica: Replica
  readonly addresses: Addresses
  isAlive = true
  private readonly site: Site
  private readonly key: number
  private readonly channels = new Map<number, Channel>()
  private readonly accepted = new Map<number, Link>()
  /** For each id, the process whose messages are taken. */
  private readonly present = new Map<number, Process>()
  private readonly reporter: DiskReporter | null
  private refreshAt: number

  constructor(replica: Replica, { gid, peers, shardmasters }: Flags) {
    this.replica = replica
    this.site = replica.machine.site
    this.key = addressKey(replica.address)
    this.addresses = new Addresses({
      ...{ cluster: 'simulation', gid, peers },
      shardmasters: gid === 0 ? peers : shardmasters,
      config: () => replica.membersConfig,
    })
    this.refreshAt = this.site.world.now + REFRESH_EVERY
    this.keepPolling()
    this.reporter = this.site.options.balances ? startDiskReporter(this) : null
    if (gid === 0) this.keepIntroducing()
  }

  transmit(from: Sender, to: Address, message: Message): void {
    const link = this.linkTo(to)
    if (link === null || this.site.isDropped?.(message)) return
    const { world, network } = this.site
    const target = link.from === this ? link.to : link.from
    network.send(this.replica.machine.place, target.replica.machine.place, () => {
      if (!target.isAlive || !link.isOpen) return
      if (target.present.get(this.key) !== this) {
        if (this.isAlive) world.count('outcome: two processes with one id displace each other')
        link.isOpen = false
        return
      }
      world.trace?.(
        `${world.now} ${this.replica.name} → ${target.replica.name} ${describe(message)}`,
      )
      if (target.reporter?.intercepts(from, message)) return
      const delivered = this.site.options.balances ? withLargeShards(message) : message
      target.replica.node.deliver({ type: 'message', from, message: delivered })
    })
  }

  /** The process that a message or a forwarded request for this address would reach. */
  peerAt(address: Address): Process | null {
    const link = this.linkTo(address)
    return link && (link.from === this ? link.to : link.from)
  }

  private linkTo(address: Address): Link | null {
    const key = addressKey(address)
    const target = this.reachedAt(this.resolve(address))
    const dialled = target?.key === key ? this.dial(target) : null
    if (dialled !== null) return dialled
    const link = this.accepted.get(key)
    return link?.isOpen && link.from.isAlive && this.reaches(link.from) ? link : null
  }

  private dial(target: Process): Link | null {
    const { now } = this.site.world
    const channel = this.channels.get(target.key) ?? { link: null, dialledAt: 0, failures: 0 }
    const isSame = channel.link?.to === target
    if (isSame && channel.link.isOpen) return channel.link
    const backoff = Math.min(1_000, PEER_RETRY_MIN_MS * 2 ** channel.failures) * 1000
    if (isSame && now < channel.dialledAt + backoff) return null
    const failures = isSame && now - channel.dialledAt < SECOND ? channel.failures + 1 : 0
    if (channel.link !== null) channel.link.isOpen = false
    const link = { from: this, to: target, isOpen: true }
    this.channels.set(target.key, { link, dialledAt: now, failures })
    this.present.set(target.key, target)
    target.present.set(this.key, this)
    target.accepted.set(this.key, link)
    return link
  }

  private resolve(address: Address): string | null {
    const known = this.addresses.of(address.gid)
    if (known === null) return this.replica.stateMachine.urlOf(address)
    return known[address.replica] || this.addresses.removedShardmasterUrl(address)
  }

  private reachedAt(url: string | null): Process | null {
    const target = this.site.listening.get(url ?? '')
    return target !== undefined && this.reaches(target) ? target : null
  }

  private reaches({ replica }: Process): boolean {
    return this.site.areConnected(this.replica, replica)
  }

  /** As discovery/introductions.ts does. */
  private keepIntroducing(): void {
    const { site, replica } = this
    site.world.after(INTRODUCE_EVERY_MS * 1000, () => {
      if (!this.isAlive) return
      this.keepIntroducing()
      for (const url of silentAgents(replica.stateMachine.fleetView(replica.node.clock.now()))) {
        const { agent, cutOff } = site.machineAt(url)!
        if (agent !== null && cutOff === null) agent.introduced = replica.url
      }
    })
  }

  /** As discovery/address-poller.ts does. */
  private keepPolling(): void {
    const { world } = this.site
    world.after(POLL_EVERY, () => {
      if (!this.isAlive) return
      this.keepPolling()
      const { addresses, replica } = this
      const isMaster = (url: string, id: number) => this.reachedAt(url)?.key === id
      addresses.fallbacks = addresses
        .movedShardmasters()
        .filter(({ id, configured, given }) => !isMaster(configured, id) && isMaster(given, id))
      const mayBeLost = !addresses.hasConfig || !replica.node.status()?.isReady
      if (!mayBeLost && world.now < this.refreshAt && !replica.stateMachine.hasMoves?.()) return
      this.refreshAt = world.now + REFRESH_EVERY
      const urls = [...(addresses.of(0) ?? []), ...Object.values(addresses.all().groups).flat()]
      const asked = [...new Set(urls)].flatMap(url => this.reachedAt(url) ?? [])
      for (const other of asked.slice(0, POLLED_AT_ONCE)) addresses.onReport(other.addresses.all())
    })
  }
}
