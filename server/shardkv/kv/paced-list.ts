// Sizes the pages that a prefix delete or a restore lists by the pacer's step. A page of a delete
// becomes one batch, so this also bounds how long clients wait behind that batch.

import type { MachineContext } from '../../base/machine.ts'
import { KEY_COST } from '../../base/pacer.ts'
import type { PacedRequests } from '../paced-requests.ts'
import type { GroupState } from '../state.ts'
import type { ListedReply, ShardkvReply } from '../wire/reply.ts'
import { listIn } from './list.ts'
import type { ListRequest } from './operation.ts'

type Parts = { readonly state: GroupState; readonly paced: Pick<PacedRequests, 'charge'> }

/** A value that is read but not sent costs this share of its size. */
const UNSENT_SHARE = 1 / 4
/** The store reads about this much to open a shard's range, so a smaller page would save nothing. */
const OPENING = { keys: 16, bytes: 64 * 1024 }

/** Lists a page, which is shorter and is charged to the pacer if the request is bulk work. */
export function pacedListIn(
  request: ListRequest,
  { state, paced }: Parts,
  context: MachineContext<ShardkvReply>,
): ListedReply {
  const { pacedAs, first, end, hasValues } = request
  if (pacedAs === undefined) return listIn(request, state, context)
  const cost = context.pacer.stepCost(pacedAs, context.now.micros)
  const share = hasValues ? 1 : UNSENT_SHARE
  // Each key is handled twice: listed, and then written.
  const keys = Math.max(Math.floor(cost / (2 * KEY_COST)), (end - first) * OPENING.keys)
  const bytesMax = Math.max(cost / share, (end - first) * OPENING.bytes)
  const readBefore = state.stepReads.bytesAt(context)
  const limit = Math.min(request.limit, keys)
  const page = listIn({ ...request, limit }, state, context, bytesMax)
  const bytes = Math.ceil(share * (state.stepReads.bytesAt(context) - readBefore))
  paced.charge(pacedAs, { bytes, keys: page.entries.length }, context)
  return page
}
