// The tokens that all replicas of a process accept. One poll of each shardmaster keeps them current.
// Every replica's directory holds a copy, so that it can also start alone or in another host.

import { assert } from '../base/assert.ts'
import type { FollowedPeerTokens } from '../credentials/peer-tokens.ts'
import { ActRecorder, type Destination } from '../http/acts/recorder.ts'
import { AcceptedTokens } from '../http/tokens/accepted-tokens.ts'
import { TokenFollower } from '../http/tokens/token-follower.ts'
import type { PeerTokens } from '../network/transport.ts'
import type { Log } from '../process/log.ts'
import type { NodeParts } from './node-parts.ts'
import type { NodeRun } from './node-run.ts'

type Replica = Pick<NodeParts<unknown, unknown>, 'gid' | 'options' | 'addresses'>
type Following = { readonly follower: TokenFollower; readonly started: Promise<void> }

export class HostCredentials {
  readonly peerTokens: PeerTokens
  readonly tokens: AcceptedTokens
  readonly acts: ActRecorder
  private readonly log: Log
  private readonly replicas = new Set<Replica>()
  /** Null without replicas. */
  private following: Following | null = null

  constructor(tokensFile: string, peerTokens: FollowedPeerTokens, host: NodeRun) {
    this.log = host.log
    this.peerTokens = peerTokens
    this.tokens = new AcceptedTokens(tokensFile, peerTokens, host)
    host.onAbort(() => this.tokens.stop())
    this.acts = new ActRecorder(this.tokens)
    this.acts.start(this.destination)
    host.onAbort(() => this.acts.stop())
  }

  /** Call it once the data directory is locked. Resolves after first attempts to fetch and save. */
  add(replica: Replica): Promise<unknown> {
    const { storage, data } = replica.options
    const saved = storage === 'disk' && data !== undefined ? this.tokens.keepIn(data) : null
    assert(!this.replicas.has(replica), 'a replica is added once', replica.gid)
    assert(
      (this.following === null) === (this.replicas.size === 0),
      'tokens are followed for replicas',
    )
    this.replicas.add(replica)
    this.following ??= this.follow(replica)
    return Promise.all([this.following.started, saved])
  }

  remove(replica: Replica): void {
    if (!this.replicas.delete(replica)) return
    if (replica.options.data !== undefined) this.tokens.leave(replica.options.data)
    if (this.replicas.size > 0) return
    this.following?.follower.stop()
    this.following = null
  }

  private get destination(): Destination {
    return {
      shardmasters: () => [...this.replicas].flatMap(({ addresses }) => addresses.of(0) ?? []),
      credential: () => this.peerTokens()[0],
      log: this.log,
    }
  }

  private follow({ options }: Replica): Following {
    const follower = new TokenFollower({
      names: () => [...this.replicas].map(one => `${one.gid}/${one.options.replica}`),
      cluster: options.cluster,
      usesArchive: options.archive !== undefined || options.servicesFile !== undefined,
      tokens: this.tokens,
      ...this.destination,
    })
    return { follower, started: follower.start() }
  }
}
