// What a replica's process does around its core: it resolves addresses, polls for new ones, and keeps connections.
// Replica ids are reused, so two processes may have one id. As in server/network/, a message goes to the process at the
// URL that its sender knows, or else back over a connection that the receiver opened; and a new connection displaces
// those of another process with the same id, if the handshake admits it.

import type { Address, Message, Sender } from '../../../server/base/contract.ts'
import { PEER_RETRY_MIN_MS } from '../../../server/base/limits.ts'
import { addressKey } from '../../../server/network/identity.ts'
import { Addresses, idsIn } from '../../../server/runtime/discovery/addresses.ts'
import {
  INTRODUCE_EVERY_MS,
  silentAgents,
} from '../../../server/runtime/discovery/introductions.ts'
import type { DiskReporter } from '../../../server/runtime/disk/disk-reporter.ts'
import { describe } from '../passing.ts'
import { startDiskReporter, withLargeShards } from './balancing.ts'
import { Handshake, type Link } from './handshake.ts'
import { SECOND } from './options.ts'
import type { Flags, Replica } from './replica.ts'
import type { Site } from './site.ts'

const POLL_EVERY = 2 * SECOND
const REFRESH_EVERY = 30 * SECOND
const POLLED_AT_ONCE = 8

/** `link` is null if the handshake has failed. */
type Channel = { target: Process; link: Link | null; dialledAt: number; failures: number }

export class Process {
  readonly replica: Replica
  readonly addresses: Addresses
  readonly handshake: Handshake
  isAlive = true
  private readonly site: Site
  private readonly key: number
  private readonly channels = new Map<number, Channel>()
  private readonly accepted = new Map<number, Link>()
  private readonly reporter: DiskReporter | null
  private refreshAt: number

  constructor(replica: Replica, { gid, peers, shardmasters }: Flags) {
    this.replica = replica
    this.site = replica.machine.site
    this.key = addressKey(replica.address)
    this.addresses = new Addresses({
      ...{ cluster: 'simulation', gid, peers },
      shardmasters: gid === 0 ? peers : shardmasters,
      foundShardmasters: () => replica.machine.agent?.found ?? [],
      config: () => replica.membersConfig,
    })
    this.handshake = new Handshake(this)
    this.refreshAt = this.site.world.now + REFRESH_EVERY
    this.keepPolling()
    this.reporter = this.site.options.balances ? startDiskReporter(this) : null
    if (gid === 0) this.keepIntroducing()
  }

  transmit(from: Sender, to: Address, message: Message): void {
    const link = this.linkTo(to)
    if (link === null || this.site.isDropped?.(message)) return
    const { world, network, twins } = this.site
    const target = link.peerOf(this)
    const position = twins.positionOf(this.replica)
    network.send(this.replica.machine.place, target.replica.machine.place, () => {
      if (!target.isAlive || !link.isOpen) return
      if (!target.handshake.starts.onHeard(link.ends.get(target)!.presence)) {
        if (this.isAlive) world.count('outcome: two processes with one id displace each other')
        return link.close()
      }
      if (position !== null) twins.onMessage(target.replica, position, message)
      if (target.handshake.intercepts(from, message)) return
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
    return this.linkTo(address)?.peerOf(this) ?? null
  }

  private linkTo(address: Address): Link | null {
    if (!this.isAlive) return null
    const key = addressKey(address)
    const target = this.reachedAt(this.resolve(address))
    const dialled = target?.key === key ? this.dial(target) : null
    if (dialled !== null || !this.isAlive) return dialled
    const link = this.accepted.get(key)
    return link?.isOpen && link.from.isAlive && this.reaches(link.from) ? link : null
  }

  private dial(target: Process): Link | null {
    const { now } = this.site.world
    const channel = this.channels.get(target.key)
    const isSame = channel?.target === target
    if (isSame && channel.link?.isOpen) return channel.link
    const backoff = Math.min(1_000, PEER_RETRY_MIN_MS * 2 ** (channel?.failures ?? 0)) * 1000
    if (isSame && now < channel.dialledAt + backoff) return null
    const failures = isSame && now - channel.dialledAt < SECOND ? channel.failures + 1 : 0
    channel?.link?.close()
    const link = this.handshake.dial(target, target.replica.url)
    this.channels.set(target.key, { target, link, dialledAt: now, failures })
    if (link !== null) target.accepted.set(this.key, link)
    return link
  }

  resolve(address: Address): string | null {
    const known = this.addresses.of(address.gid)
    if (known === null) return this.replica.stateMachine.urlOf(address)
    return known[address.replica] || this.addresses.removedShardmasterUrl(address)
  }

  private reachedAt(url: string | null): Process | null {
    const target = this.site.listening.get(url ?? '')
    return target?.isAlive && this.reaches(target) ? target : null
  }

  reaches({ replica }: Process): boolean {
    return this.site.areConnected(this.replica, replica)
  }

  /** As network/links/monitor.ts does, so that followers meet each other too. */
  private dialGroup(): void {
    const { gid, replica: own } = this.replica
    for (const replica of idsIn(this.addresses.of(gid)))
      if (replica !== own) this.linkTo({ gid, replica })
  }

  /** As discovery/introductions.ts does. */
  private keepIntroducing(): void {
    const { site, replica } = this
    site.world.after(INTRODUCE_EVERY_MS * 1000, () => {
      if (!this.isAlive) return
      this.keepIntroducing()
      for (const url of silentAgents(replica.stateMachine.fleetView(replica.node.clock.now()))) {
        const machine = site.machineAt(url)
        if (machine?.agent && machine.cutOff === null) machine.agent.introduced = replica.url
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
      this.dialGroup()
      const mayBeLost = !addresses.hasConfig || !replica.node.status()?.isReady
      if (!mayBeLost && world.now < this.refreshAt && !replica.stateMachine.hasMoves?.()) return
      this.refreshAt = world.now + REFRESH_EVERY
      const masters = [...(addresses.of(0) ?? []), ...addresses.foundShardmasters]
      const urls = [...masters, ...Object.values(addresses.all().groups).flat()]
      const asked = [...new Set(urls)].flatMap(url => this.reachedAt(url) ?? [])
      for (const other of asked.slice(0, POLLED_AT_ONCE)) addresses.onReport(other.addresses.all())
    })
  }
}
