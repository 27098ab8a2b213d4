// Fills a keyspace with keys that keep their revisions, for an import or a restore. From `beginLoad`
// to `endLoad` clients are refused, no lease expires, and each key has one change and no history.
//
// The leases that the keyspace has at `beginLoad` stay, with their keys, since their holders trust
// them. Those can be renewed throughout. Leases that the loader adds are UNSTARTED until the end.
//
// The header names the one loader that may write. A later `beginLoad` takes over from it, so a load
// that was interrupted needs no timeout. A recovery may lose what a loader wrote, and so ends its turn.

import { assert, isStrict } from '../../base/assert.ts'
import { type Budget, WRITE_COST } from './budget.ts'
import type { LoadCall, LoadedKey, LoadedLease } from './calls.ts'
import { type Editor, leaseOf, type View } from './editor.ts'
import { encode } from './form.ts'
import { failed, type Header, initialHistory, type Load, skipTo } from './header.ts'
import { indexOf } from './history.ts'
import { firstTimerAt, UNSTARTED } from './leases.ts'
import type { Result } from './results.ts'
import { attached, CHANGE, EVERYTHING, INDEX, indexForm, NO_VALUE, positionKey } from './rows.ts'

type CallOf<Type> = Extract<LoadCall, { type: Type }>

/** The TTL of a lease that only its keys have named, so that they expire in any case. */
const UNKNOWN_LEASE_SECONDS = 60
/** Each loaded key takes another `sub`, which has 4 bytes. */
const SUBS = 2 ** 32

export function runLoad(editor: Editor, call: LoadCall, total: Budget): Result {
  const { header } = editor
  const { load } = header
  if (call.type === 'beginLoad') {
    if (!mayBegin(header, call)) return failed(header, 'notEmpty')
    begin(editor, call)
  } else if (load?.loader !== call.loader) return failed(header, 'superseded')
  else if (call.type === 'endLoad') end(editor, load, call.revision)
  else if (load.sub + call.keys.length > SUBS) return failed(header, 'tooMuchWork')
  else {
    for (const lease of call.leases) setLease(editor, lease)
    for (const key of call.keys) setKey(editor, load, key)
    const bytes = call.keys.reduce((sum, { key, value }) => sum + key.length + value.length, 0)
    total.charge((call.keys.length + call.leases.length) * (1 + WRITE_COST), bytes)
  }
  return { type: 'done', revision: header.revision, isDeleting: false, outcome: null }
}

/** Whether the load has kept leases. A renewal must not find a lease missing that is yet to come. */
export function servesRenewals(view: View): boolean {
  return view.rules.loadsKeepLeases && view.header.leases > 0 && firstTimerAt(view) > UNSTARTED
}

function mayBegin({ load, keys, leases }: Header, call: CallOf<'beginLoad'>): boolean {
  return call.replaces || (load === null ? keys + leases === 0 : load.purpose === call.purpose)
}

/** The revision stays until the end, so that watchers wait and are then ended once. */
function begin({ header, rules }: Editor, { loader, purpose, asOf }: CallOf<'beginLoad'>): void {
  if (header.load === null) {
    const { revision } = header
    const history = { compacted: revision, sweptTo: revision, sweepAt: null, marks: [] }
    // The wipe counts the keys that it keeps.
    const leases = rules.loadsKeepLeases ? header.leases : 0
    Object.assign(header, history, { keys: 0, leases, wipeFrom: '' })
    header.history &&= initialHistory(rules)
  }
  header.load = { sub: 0, highest: 0, ...header.load, loader, purpose, asOf }
}

/** Opens the keyspace at a revision that has no change, and before which all is compacted. */
function end(editor: Editor, { purpose, highest }: Load, revision: number): void {
  const { header } = editor
  skipTo(header, Math.max(highest, revision) + 1)
  assert(header.revision > highest, 'new revisions are above all loaded ones')
  header.compacted = header.revision
  header.sweptTo = header.revision
  header.load = null
  header.loaded = { purpose, revision: header.revision }
  editor.dueAt = UNSTARTED
}

function setKey(editor: Editor, load: Load, loaded: LoadedKey): void {
  const { rows, header } = editor
  const { key, value, modRevision, version, createRevision, lease } = loaded
  const before = indexOf(rows, key)
  if (before !== null) {
    if (isStrict) assert(before.version > 0, 'a loaded key has no history')
    rows.delete(CHANGE + positionKey(before.position))
    if (version === 0) rows.removeKey(key, load.purpose)
    else rows.delete(INDEX + key)
    if (before.lease !== 0n) rows.delete(attached(before.lease) + key)
    header.keys -= 1
  }
  if (version === 0) return
  const position = { revision: modRevision, sub: load.sub++ }
  rows.addChange(
    position,
    { previous: null, version, createRevision, lease, key, value },
    load.purpose,
  )
  rows.add(INDEX + key, encode(indexForm, { position, version, createRevision, lease }))
  header.keys += 1
  load.highest = Math.max(load.highest, modRevision)
  if (lease === 0n) return
  rows.add(attached(lease) + key, NO_VALUE)
  if (leaseOf(rows, lease) === null) setLease(editor, { lease, seconds: UNKNOWN_LEASE_SECONDS })
}

/** A lease that has keys is not removed. */
function setLease(editor: Editor, { lease, seconds }: LoadedLease): void {
  const { rows, header } = editor
  const before = leaseOf(rows, lease)
  if (seconds > 0)
    return editor.setLease(lease, before, { seconds, floor: header.floor, dueAt: UNSTARTED })
  const [firstKey] = rows.range(attached(lease), EVERYTHING)
  if (before !== null && firstKey === undefined) editor.setLease(lease, before, null)
}
