// Plans one round of `shardctl create` from what the listed machines have said, without I/O.
//
// The coordinator sends the orders one at a time, and stops at the first that fails. All machines
// accept before any starts, in the same sequence for every coordinator, and an order fails if its
// machine has changed. So of concurrent rounds, only those with one founding start a machine.
//
// A founding starts only the shardmasters. `shardctl create` adds the groups once every machine is
// admitted, so no key exists while an empty volume may still take a founder's place.

import * as z from 'zod'
import { assert } from '../../../../server/base/assert.ts'
import { BALANCED_SHARDS_MAX } from '../../../../server/shardmaster/balancer/balancer.ts'
import { urlAt } from '../../../../server/shardmaster/fleet/ports.ts'
import { dealReplicas } from '../../provision/founding.ts'
import {
  clusterOf,
  FOUNDING_MACHINES_MAX,
  type Founding,
  type Order,
  revisionWith,
  type Standing,
} from './volume.ts'

export const CREATE_PATH = '/v1/cluster'
export const REPLICAS = 3
const SHARDS = 64

export const CREATE_REQUEST = z.strictObject({
  /** Null: those of the founding that is under way, or else the default. */
  shards: z.int().min(1).max(BALANCED_SHARDS_MAX).nullable(),
  /** The id that an earlier round has given to this caller. */
  cluster: z.string().max(64).nullable(),
  /** The caller has added the groups, so that any later run is to be refused. */
  isDone: z.boolean(),
})

export const PROGRESS = z.object({
  cluster: z.string(),
  shards: z.int(),
  machines: z.array(z.object({ name: z.string(), isLive: z.boolean() })),
})

export type CreateRequest = Readonly<z.infer<typeof CREATE_REQUEST>>
export type Progress = Readonly<z.infer<typeof PROGRESS>>

/** A listed machine's standing, or why it could not be asked. */
export type Reply = { readonly url: string; readonly standing: Standing | string }
export type Delivery = { readonly url: string; readonly order: Order }

export type Round =
  /** `unavailable` may pass by itself, and `refused` does not. */
  | { readonly type: 'refused' | 'unavailable'; readonly reason: string }
  | { readonly type: 'planned'; readonly orders: readonly Delivery[]; readonly progress: Progress }

export function standingsIn(replies: readonly Reply[]): readonly Standing[] {
  return replies.flatMap(({ standing }) => (typeof standing === 'string' ? [] : standing))
}

/** `replies`: one for each listed machine, sorted by URL. `newId` is random. */
export function planRound(
  replies: readonly Reply[],
  request: CreateRequest,
  { coordinator, newId }: { readonly coordinator: string; readonly newId: string },
): Round {
  const standings = standingsIn(replies)
  const objection = objectionToData(standings, request) ?? objectionToLists(replies, coordinator)
  if (objection !== null) return { type: 'refused', reason: objection }
  const silent = replies.flatMap(({ url, standing }) =>
    typeof standing === 'string' ? `${url} (${standing})` : [],
  )
  if (silent.length > 0) {
    const reason = `every machine in --join must respond, and these do not: ${silent.join(', ')}`
    return { type: 'unavailable', reason }
  }
  const founding = foundingUnderWay(standings) ?? newFounding(standings, request, newId)
  const mismatch = mismatchOf(founding, standings, request)
  if (mismatch !== null) return { type: 'refused', reason: mismatch }
  const machines = standings.map(({ address, isLive }) => ({ name: address.name, isLive }))
  const progress = { cluster: founding.id, shards: founding.shards, machines }
  return { type: 'planned', orders: ordersFor(founding, standings, request), progress }
}

function objectionToData(standings: readonly Standing[], request: CreateRequest): string | null {
  const bound = standings.filter(({ volume }) => clusterOf(volume) !== null)
  const holds = ({ address, volume }: Standing): string =>
    `machine ${address.name} has data of cluster ${volume.founding?.id}`
  const member = bound.find(
    ({ volume }) => volume.stage === 'member' && volume.founding?.id !== request.cluster,
  )
  if (member !== undefined) return `${holds(member)}, which has been created already`
  const [first] = bound
  if (first === undefined) {
    const seeker = standings.find(one => one.seeker !== null)?.seeker
    return seeker ? `machine ${seeker}, which is not in --join, has data of a cluster` : null
  }
  const other = bound.find(({ volume }) => volume.founding?.id !== first.volume.founding?.id)
  return other === undefined ? null : `${holds(first)}, and ${holds(other)}`
}

function objectionToLists(replies: readonly Reply[], coordinator: string): string | null {
  if (replies.length > FOUNDING_MACHINES_MAX)
    return `--join names ${replies.length} machines: name at most ${FOUNDING_MACHINES_MAX}, and the others join by themselves`
  const listed = replies.map(({ url }) => url).join(', ')
  for (const { url, standing } of replies) {
    if (typeof standing === 'string') continue
    const own = standing.join.join(', ')
    if (own !== listed)
      return `--join must be the same on every machine, but it is ${own} on ${standing.address.name}, and ${listed} on ${coordinator}, which was called`
    if (urlOf(standing) !== url)
      return `the machine at ${url} calls itself ${urlOf(standing)}: correct its --host, or --join`
  }
  return null
}

/**
 * The founding that has started, or else the one that the first machine has accepted for these very
 * volumes. One for other volumes may have run on them, and its id must not be used again.
 */
function foundingUnderWay(standings: readonly Standing[]): Founding | null {
  const [started] = standings.flatMap(({ volume }) => clusterOf(volume) ?? [])
  if (started !== undefined) return started
  const accepted = standings[0]?.volume.founding
  const isForThese =
    accepted?.volumes.join() === standings.map(({ volume }) => volume.id).join() &&
    accepted.machines.join() === standings.map(urlOf).join()
  return isForThese ? accepted : null
}

function newFounding(standings: readonly Standing[], request: CreateRequest, id: string): Founding {
  const addresses = standings.map(({ address }) => address)
  const dealt = dealReplicas(addresses, [0], Math.min(REPLICAS, addresses.length))
  return {
    id,
    shards: request.shards ?? SHARDS,
    machines: standings.map(urlOf),
    volumes: standings.map(({ volume }) => volume.id),
    shardmasters: dealt.flatMap(({ members }) => members.map(one => urlAt(one, 0))),
  }
}

function mismatchOf(
  { id, machines, shards }: Founding,
  standings: readonly Standing[],
  request: CreateRequest,
): string | null {
  if (request.cluster !== null && request.cluster !== id)
    return `the machines have lost the data of cluster ${request.cluster} during this run`
  if (machines.join() !== standings.map(urlOf).join())
    return `cluster ${id} was begun on ${machines.join(', ')}: restore that --join, or empty every data folder`
  if (request.shards !== null && request.shards !== shards)
    return `cluster ${id} was begun with ${shards} shards: leave out --shards, or empty every data folder`
  return null
}

function ordersFor(
  founding: Founding,
  standings: readonly Standing[],
  request: CreateRequest,
): readonly Delivery[] {
  const toAll = (type: Order['type']): readonly Delivery[] =>
    standings.map(standing => {
      const { volume } = standing
      assert((clusterOf(volume) ?? founding).id === founding.id, 'no volume changes its cluster')
      const order = { type, founding, volume: volume.id, revision: revisionWith(volume, founding) }
      return { url: urlOf(standing), order }
    })
  // Once the shardmasters have worked, an empty volume joins by itself, and only while they do.
  if (standings.some(({ isAdmitted }) => isAdmitted)) return request.isDone ? toAll('finish') : []
  if (standings.every(({ volume }) => clusterOf(volume) !== null)) return []
  // A machine that has started gets both orders too, which confirms that it still has its volume.
  return [...toAll('accept'), ...toAll('start')]
}

function urlOf({ address }: Standing): string {
  return urlAt(address, 'agent')
}
