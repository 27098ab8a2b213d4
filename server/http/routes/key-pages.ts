// Assembles one page of keys and folders from all groups. Each group lists its own shards, and
// the page is complete once every shard is covered.

import type { ByteString } from '../../base/bytes.ts'
import { LIST_BYTES_MAX, LIST_KEYS_MAX, LIST_SHARDS } from '../../base/limits.ts'
import { isHiddenEntry } from '../../base/lock-entries.ts'
import { machineProblem } from '../../base/machine-problem.ts'
import { precedes, prefixRange } from '../../base/store.ts'
import { arrange, isFolder, type ListOrder, listedAfter } from '../../shardkv/kv/list-order.ts'
import type { ListRequest } from '../../shardkv/kv/operation.ts'
import type { ListedEntry, ListedReply } from '../../shardkv/wire/reply.ts'
import { PAGE_BYTES_MAX } from '../gate/bounds.ts'
import { isProblem, type Problem, problem } from '../gate/problem.ts'
import { entriesBytes } from '../responses/reservation.ts'
import type { KvRoutesOptions } from './kv-replies.ts'
import { ShardLists } from './shard-lists.ts'

/** Keys from `from` up to but excluding `to` ('': no end), in one shard or in all. */
type Range = Pick<ListRequest, 'from' | 'to' | 'limit' | 'hasValues' | keyof ListOrder> & {
  readonly shard?: number
  /** Leave out shards whose data was lost. Otherwise such a shard fails the page. */
  readonly skipsLost?: boolean
}
/**
 * A range and the prefix that the client asked for. The range already lies within the prefix, which
 * only decides whether the normally hidden keys of a lock's queue are listed.
 */
export type PageRequest = Range & { readonly prefix: ByteString }
/** The shards from `first` up to but excluding `end`. */
type Shards = Pick<ListRequest, 'first' | 'end'>
/** A page of keys. `next` is the key after which the next page starts, or null at the end. */
export type Page = { readonly entries: readonly ListedEntry[]; readonly next: ByteString | null }
/** `isCut`: a group ended its list early, having read too many bytes of values that it left out. */
type Part = Page & { readonly isCut: boolean }
type Replies = { readonly replies: readonly ListedReply[]; readonly isCut: boolean }

/** Keys with `prefix`, greater than `after`, at least `from` and less than `to`. '': no bound. */
export type Bounds = Readonly<Record<'prefix' | 'after' | 'from' | 'to', ByteString>>

/**
 * How a listing is split into requests. `step` is the number of shards per request. A group is
 * asked for only `spare` times its expected share of the page, because most of a full page from
 * each group would be discarded.
 */
type ListStep = { readonly step: number; readonly spare: number }

/** How many lost shards a problem's text names. Its `shards` field lists all. */
const LOST_NAMED_MAX = 16

const ONE_GROUP_STEP: ListStep = { step: 16, spare: 1.25 }

/** The step for several groups. Their shards may be spread unevenly, so `spare` is larger. */
function severalGroupsStep(groups: number): ListStep {
  return { step: Math.min(LIST_SHARDS, 32 * groups), spare: 2 }
}

/** Returns the intersection of the bounds. */
export function rangeOf({ prefix, after, from, to }: Bounds): Pick<PageRequest, 'from' | 'to'> {
  const starts = [prefix, from, after === '' ? '' : `${after}\0`]
  const ends = [to, prefix === '' ? '' : prefixRange(prefix).to].filter(end => end !== '')
  return { from: starts.sort().at(-1) ?? '', to: ends.sort().at(0) ?? '' }
}

/**
 * Reads one page across all groups. Hidden lock-queue entries are replaced by later keys. Groups
 * return few folders at a time, so a page of folders is filled for up to half of the time left.
 * With `fillsNames`, so is a page with the names of large values.
 */
export async function readPage(
  options: KvRoutesOptions,
  { prefix, ...request }: PageRequest,
  deadlineAt: number,
  { fillsNames = false } = {},
): Promise<Page | Problem> {
  const hasFolders = request.folders !== undefined
  const fillsUntil = (performance.now() + deadlineAt) / 2
  const found: ListedEntry[] = []
  let bytes = 0
  for (let range = request; ;) {
    const page = await readRange(options, range, deadlineAt)
    if (isProblem(page)) return page
    const visible = page.entries.filter(one => isFolder(one) || !isHiddenEntry(one.key, prefix))
    const hasHidden = visible.length < page.entries.length
    const isShort = hasFolders || (fillsNames && page.isCut)
    if (range === request && !hasHidden && !isShort) return page
    found.push(...visible)
    for (const { key, value } of visible) bytes += key.length + value.length
    if (page.next === null && found.length <= request.limit) return { entries: found, next: null }
    const isLate = isShort && found.length > 0 && performance.now() > fillsUntil
    if (page.next === null || found.length >= request.limit || bytes >= LIST_BYTES_MAX || isLate) {
      const entries = found.slice(0, request.limit)
      return { entries, next: entries.at(-1)?.key ?? null }
    }
    const limit = hasHidden ? LIST_KEYS_MAX : request.limit - found.length
    range = { ...listedAfter(request, page.next), limit }
  }
}

async function readRange(
  options: KvRoutesOptions,
  { shard, skipsLost = false, ...request }: Range,
  deadlineAt: number,
): Promise<Part | Problem> {
  const { shards: count, gids } = options.cluster()
  if (gids.length === 0) {
    return problem('no-group', machineProblem(options.status()) ?? 'no group has joined')
  }
  const shards = { first: shard ?? 0, end: shard === undefined ? count : shard + 1 }
  if (shards.end > count) return problem('bad-request', `shard must be 0 to ${count - 1}`)
  const listed = await listShards(options, request, { gids, shards, deadlineAt })
  if (isProblem(listed)) return listed
  const { replies, isCut } = listed
  const lost = [...new Set(replies.flatMap(reply => reply.lost ?? []))].sort((a, b) => a - b)
  return lost.length === 0 || skipsLost
    ? { ...mergeReplies(options, request, replies), isCut }
    : lostProblem(lost)
}

export function lostProblem(shards: readonly number[]): Problem {
  const more = shards.length > LOST_NAMED_MAX ? ` and ${shards.length - LOST_NAMED_MAX} more` : ''
  const named = `${shards.length === 1 ? 'shard' : 'shards'} ${shards.slice(0, LOST_NAMED_MAX).join(', ')}`
  const remedy =
    'restore or reopen what was lost, or list the rest with skipLost (shardctl: --skip-lost)'
  const detail = `the data of ${named}${more} was lost, so keys may be missing: ${remedy}`
  return problem('shard-lost', detail, { members: { shards } })
}

/**
 * Lists a few shards at a time. Each shard needs its own range scan, which takes 3 ms after a large
 * import. A leader that scanned all shards at once would be suspected dead.
 */
async function listShards(
  options: KvRoutesOptions,
  request: Range,
  of: { readonly gids: readonly number[]; readonly shards: Shards; readonly deadlineAt: number },
): Promise<Replies | Problem> {
  const { gids, shards, deadlineAt } = of
  const count = shards.end - shards.first
  const owners = Math.min(gids.length, count)
  const { step, spare } = owners === 1 ? ONE_GROUP_STEP : severalGroupsStep(owners)
  let replies: readonly ListedReply[] = []
  let isCut = false
  for (let { first } = shards; first < shards.end; first += step) {
    const end = Math.min(shards.end, first + step)
    const share = (request.limit * (end - first)) / (count * owners)
    const limit = Math.min(request.limit, Math.ceil(spare * share) + 8)
    const query = { type: 'list', first, end, ...request, limit } as const
    const lists = await new ShardLists(options, query, deadlineAt).read()
    if (isProblem(lists)) return lists
    isCut ||= !request.hasValues && lists.some(one => !one.isWhole && one.entries.length < limit)
    replies = trimmed([...replies, ...lists], request)
  }
  return { replies, isCut }
}

/** Ends the replies at the key that brings them to the size limit of a page. */
function trimmed(replies: readonly ListedReply[], order: Range): readonly ListedReply[] {
  if (!order.hasValues) return replies
  const all = replies.flatMap(({ entries }) => entries)
  if (entriesBytes(all) <= PAGE_BYTES_MAX) return replies
  let bytes = 0
  const sorted = arrange(all, order)
  const last = sorted.find(entry => {
    bytes += entriesBytes([entry])
    return bytes >= PAGE_BYTES_MAX
  })
  if (last === undefined || last === sorted.at(-1)) return replies
  return replies.map(reply => {
    const entries = reply.entries.filter(({ key }) => !precedes(order, last.key, key))
    // The reply with that key ends the page. The others are complete up to it, if they went beyond.
    if (entries.at(-1)?.key === last.key) return { ...reply, entries, isWhole: false }
    return { ...reply, entries, isWhole: reply.isWhole || entries.length < reply.entries.length }
  })
}

/** Merges the replies into a page. If a moving shard is in two replies, the first one counts. */
function mergeReplies(
  { describe }: KvRoutesOptions,
  { limit, ...order }: Range,
  replies: readonly ListedReply[],
): Page {
  const covered = new Set<number>()
  const entries: ListedEntry[] = []
  /** The earliest last key of any truncated reply. Beyond it, keys may be missing. */
  let horizon: ByteString | null = null
  for (const reply of replies) {
    const fresh = new Set(reply.shards.filter(shard => !covered.has(shard)))
    const isAll = fresh.size === reply.shards.length
    // A folder belongs to no one shard; `arrange` drops its duplicates.
    const isFresh = (one: ListedEntry) => isFolder(one) || fresh.has(describe(one.key).shard)
    entries.push(...(isAll ? reply.entries : reply.entries.filter(isFresh)))
    for (const shard of fresh) covered.add(shard)
    horizon = nearer(horizon, reply, order)
  }
  const isKnown = ({ key }: ListedEntry) => horizon === null || !precedes(order, horizon, key)
  const known = arrange(entries.filter(isKnown), order)
  const page = known.slice(0, limit)
  if (known.length > limit) return { entries: page, next: page.at(-1)?.key ?? null }
  return { entries: page, next: horizon }
}

function nearer(
  horizon: ByteString | null,
  { isWhole, entries }: ListedReply,
  order: ListOrder,
): ByteString | null {
  const last = isWhole ? undefined : entries.at(-1)?.key
  return last === undefined || (horizon !== null && precedes(order, horizon, last)) ? horizon : last
}
