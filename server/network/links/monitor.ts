// Measures a node's links and its clock. Start here to read this folder: selection.ts chooses the
// peers, probe.ts pings one, quality.ts and clock-offset.ts interpret the pongs. The monitor runs
// in the transport's sweep, and so adds no timer to a healthy node.

import type { Address } from '../../base/contract.ts'
import type { PeerChannel } from '../channel.ts'
import { addressKey } from '../identity.ts'
import type { Pong } from '../link.ts'
import { ownOffset } from './clock-offset.ts'
import { LinkProbe } from './probe.ts'
import type { ReadDelay } from './read-delay.ts'
import type { ClockOffset, LinkState, NetworkReport } from './report.ts'
import { type Peer, peersIn, selectPeers } from './selection.ts'

export type Measuring = {
  /** Base URLs by gid and replica id, as of configuration number `config`. */
  members(): {
    readonly config: number
    readonly groups: Readonly<Record<string, readonly string[]>>
  }
  wallMs(): number
  /** Receives this node's offset from the cluster's time, every few seconds. */
  onClock(offset: ClockOffset): void
}

export type MonitorOptions = {
  readonly self: Address
  /** Null if this transport only responds to the measurements of others. */
  readonly measuring: Measuring | null
  readonly readDelay: ReadDelay
  channelTo(peer: Address): PeerChannel | null
  isRelayed(url: string): boolean
}

/** Sweeps between the pings of a healthy link: 3 s within the group, 12 s to other groups. */
const GROUP_SWEEPS = 4
const OTHER_SWEEPS = 16
/** Peers that are measured in addition, because traffic has found their link broken. */
const RELAYED_PEERS_MAX = 8

export class LinkMonitor {
  private readonly options: MonitorOptions
  private probes = new Map<number, LinkProbe>()
  private config: number | null = null
  private all: readonly Peer[] = []
  private selected: readonly Peer[] = []
  private host = ''
  private sweeps = 0

  constructor(options: MonitorOptions) {
    this.options = options
  }

  report(): NetworkReport {
    const { gid, replica } = this.options.self
    const links = [...this.probes.values()].map(({ report }) => report)
    return { gid, replica, host: this.host, clock: this.clock, links }
  }

  /** The links within this node's group, on which its quorum depends. */
  groupStates(): readonly { readonly replica: number; readonly state: LinkState }[] {
    return [...this.probes.values()]
      .filter(({ peer }) => peer.gid === this.options.self.gid)
      .map(({ peer, state }) => ({ replica: peer.replica, state }))
  }

  probeOf(peer: Address): LinkProbe | undefined {
    return this.probes.get(addressKey(peer))
  }

  /** The response to a peer's measuring ping. */
  pong(isExamining: boolean): Pong {
    if (isExamining) this.options.readDelay.extend()
    const { stalledMicros, micros: waitedMicros } = this.options.readDelay
    const wallMs = Math.max(0, Math.floor(this.options.measuring?.wallMs() ?? Date.now()))
    return waitedMicros === null ? { wallMs } : { wallMs, waitedMicros, stalledMicros }
  }

  /** `count` is the same for all replicas of the process. */
  sweep(count: number): void {
    const { measuring } = this.options
    if (measuring === null) return
    if (this.sweeps % GROUP_SWEEPS === 0) {
      this.select(measuring)
      this.onClock(false)
    }
    this.sweeps += 1
    for (const probe of this.probes.values()) probe.sweep(count)
  }

  private get clock(): ClockOffset | null {
    const votes = [...this.probes.values()].map(({ peer, clock }) => ({ host: peer.host, clock }))
    return ownOffset(this.host, votes)
  }

  private onClock(isStep: boolean): void {
    // If the local clock was set, all other offsets are out of date too.
    if (isStep) for (const probe of this.probes.values()) probe.hurry()
    const { clock } = this
    if (clock !== null) this.options.measuring?.onClock(clock)
  }

  private select(measuring: Measuring): void {
    const { self, isRelayed } = this.options
    const { config, groups } = measuring.members()
    if (config !== this.config) {
      this.config = config
      this.all = peersIn(groups)
      const own = this.all.find(peer => addressKey(peer) === addressKey(self))
      this.host = own?.host ?? this.host
      this.selected = own === undefined ? [] : selectPeers(own, this.all)
    }
    const relayed = this.all.filter(peer => isRelayed(peer.url) && !this.selected.includes(peer))
    const probes = [...this.selected, ...relayed.slice(0, RELAYED_PEERS_MAX)].map((peer, index) => {
      const known = this.probeOf(peer)
      return known?.peer.url === peer.url ? known : this.createProbe(peer, index, measuring)
    })
    this.probes = new Map(probes.map(probe => [addressKey(probe.peer), probe]))
  }

  private createProbe(peer: Peer, index: number, { wallMs }: Measuring): LinkProbe {
    const isInGroup = peer.gid === this.options.self.gid
    return new LinkProbe({
      peer,
      wallMs,
      intervalSweeps: isInGroup ? GROUP_SWEEPS : OTHER_SWEEPS,
      // Spread the first dials, whose TLS handshakes would otherwise slow down a start.
      firstSweep: isInGroup ? 0 : GROUP_SWEEPS + (index % (OTHER_SWEEPS / 2)),
      readDelay: this.options.readDelay,
      channel: () => this.options.channelTo(peer),
      onClock: isStep => this.onClock(isStep),
    })
  }
}
