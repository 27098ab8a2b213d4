// A served machine's decisions about the cluster that its data belongs to, without I/O. Start here
// to read this folder. round.ts has the coordinator's side.
//
//   blank ── accept ──▶ accepted ── start ──▶ founder ── finish ──▶ member
//     └──────────────────┴── a listed machine is live ──▶ joiner ── finish ──┘
//
// An accepted founding may give way to another. From `founder` or `joiner` on, the volume runs an
// agent, and belongs to that cluster for good.

import * as z from 'zod'
import { assert } from '../../../../server/base/assert.ts'

/** The machines of a founding. A coordinator calls each of them in turn. */
export const FOUNDING_MACHINES_MAX = 100

const list = z.array(z.string()).max(FOUNDING_MACHINES_MAX).readonly()

const FOUNDING = z.object({
  /** The cluster's id. Random, unless the cluster was adopted. */
  id: z.string().regex(/^[\w.-]{1,64}$/),
  shards: z.int().min(1),
  /** The agents' base URLs, sorted, and the ids of the volumes that they had. */
  machines: list,
  volumes: list,
  /** Base URLs by replica id. */
  shardmasters: list,
})

export const VOLUME = z.object({
  /** Random, so that an order for a lost volume does not apply to its successor. */
  id: z.string(),
  stage: z.enum(['blank', 'accepted', 'founder', 'joiner', 'member']),
  founding: FOUNDING.nullable(),
  /** Counts the changes of `founding`. */
  revision: z.int(),
  /** The shardmasters' base URLs by replica id, as of the volume's entry into the cluster. */
  shardmasters: list,
})

/** What a machine tells the other holders of the secret. */
export const STANDING = z.object({
  volume: VOLUME,
  address: z.object({ name: z.string(), host: z.string(), basePort: z.int(), zone: z.string() }),
  /** The base URLs of the agents in its `--join`, sorted. */
  join: z.array(z.string()).readonly(),
  /** The shardmasters have admitted it at some time. */
  isAdmitted: z.boolean(),
  /** It follows current orders, which shows that its shardmasters have a majority. */
  isLive: z.boolean(),
  /** Its shardmasters' present base URLs by replica id. */
  shardmasters: list,
  /** The shardmaster that it runs. Absent if it runs none, and before release 0.6.0. */
  shardmaster: z.object({ replica: z.int(), url: z.string() }).optional(),
  /** The revision of the secret that it uses. Absent before release 0.7.0. */
  secretRevision: z.int().optional(),
  /** The name of an unlisted machine with data that has lately looked for its cluster here. */
  seeker: z.string().nullable(),
})

/** `volume` and `revision` are those that the machine has once it has accepted the founding. */
export const ORDER = z.strictObject({
  type: z.enum(['accept', 'start', 'finish']),
  founding: FOUNDING,
  volume: z.string(),
  revision: z.int(),
})

export type Founding = Readonly<z.infer<typeof FOUNDING>>
export type Volume = Readonly<z.infer<typeof VOLUME>>
export type Standing = Readonly<z.infer<typeof STANDING>>
export type Order = Readonly<z.infer<typeof ORDER>>

export function blankVolume(id: string): Volume {
  return { id, stage: 'blank', founding: null, revision: 0, shardmasters: [] }
}

/** The founding of the cluster that the volume belongs to for good; null if there is none yet. */
export function clusterOf({ stage, founding }: Volume): Founding | null {
  return stage === 'accepted' ? null : founding
}

/** The volume's revision once it has this founding. */
export function revisionWith({ revision, founding }: Volume, { id }: Founding): number {
  return founding?.id === id ? revision : revision + 1
}

/** The volume after the order; null if it has changed since the coordinator asked. Safe to repeat. */
export function withOrder(volume: Volume, order: Order): Volume | null {
  const { type, founding, revision } = order
  if (order.volume !== volume.id) return null
  if (revision !== revisionWith(volume, founding)) return null
  const isBound = clusterOf(volume) !== null
  if (volume.founding?.id !== founding.id) {
    if (type !== 'accept' || isBound) return null
    return { ...volume, stage: 'accepted', founding, revision }
  }
  if (type === 'finish') return isBound ? { ...volume, stage: 'member' } : null
  if (type === 'accept' || isBound) return volume
  return { ...volume, stage: 'founder', shardmasters: founding.shardmasters }
}

/**
 * The volume once it has joined the cluster of the live machines; null unless there is exactly one.
 * A machine that is not live may be all that is left of an earlier cluster.
 */
export function withLiveCluster(volume: Volume, others: readonly Standing[]): Volume | null {
  assert(clusterOf(volume) === null, 'a volume enters one cluster')
  const live = others.filter(({ isLive }) => isLive)
  const [guide] = live
  const founding = guide && clusterOf(guide.volume)
  if (!founding || live.some(one => one.volume.founding?.id !== founding.id)) return null
  const stage = live.some(one => one.volume.stage === 'member') ? 'member' : 'joiner'
  const revision = revisionWith(volume, founding)
  return { ...volume, stage, founding, revision, shardmasters: guide.shardmasters }
}

/** A live machine of another cluster, unless the volume's own cluster has one too. */
export function successorOf(volume: Volume, others: readonly Standing[]): Standing | undefined {
  const live = others.filter(({ isLive }) => isLive)
  return live.some(one => one.volume.founding?.id === volume.founding?.id) ? undefined : live[0]
}
