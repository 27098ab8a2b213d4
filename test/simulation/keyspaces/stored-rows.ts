// Checks that the rows of a keyspace agree with each other, and with the history.

import { ROW_PREFIX_LENGTH } from '../../../server/base/keyspace-rows.ts'
import { decode } from '../../../server/shardkv/keyspaces/form.ts'
import type { Header } from '../../../server/shardkv/keyspaces/header.ts'
import { DELETED_KEY_BYTES } from '../../../server/shardkv/keyspaces/long-history.ts'
import {
  attached,
  CHANGE,
  changeBytes,
  EVERYTHING,
  historyForm,
  INDEX,
  indexForm,
  LEASE,
  leaseForm,
  leaseIn,
  positionIn,
  positionKey,
  type Rows,
  TIMER,
  timerRow,
} from '../../../server/shardkv/keyspaces/rows.ts'
import { deletionOf } from '../../../server/shardkv/keyspaces/tombstones.ts'
import type { History } from './history.ts'

export function checkRows(rows: Rows, header: Header, history: History): void {
  const same = (claim: string, found: readonly unknown[], expected: readonly unknown[]): void => {
    const texts = [found, expected].map(list => JSON.stringify(list.toSorted()))
    history.check(texts[0] === texts[1], claim, () => texts.join(', not '))
  }
  const all = [...rows.range('', EVERYTHING)].filter(([name]) => name !== 'h')
  const named = (kind: string) => all.map(([name]) => name).filter(name => name[0] === kind)
  const index = [...rows.range(INDEX, EVERYTHING)].map(([key, stored]) => ({
    key,
    ...decode(indexForm, stored),
  }))
  const listed = new Set(
    [...rows.range(CHANGE, EVERYTHING)].flatMap(
      ([, stored]) => decode(historyForm, stored).previous?.map?.(positionKey) ?? [],
    ),
  )
  const covered = index.filter(({ position }) => listed.has(positionKey(position)))
  const live = index.filter(one => one.version > 0 && !covered.includes(one))
  same(
    'the tombstones cover the keys of their lists, and no others',
    index.filter(one => deletionOf(rows.tombstones, one.key, one)).map(({ key }) => key),
    covered.map(({ key }) => key),
  )
  const attachmentsOf = (keys: typeof index): string[] =>
    keys.flatMap(({ lease, key }) => (lease === 0n ? [] : attached(lease) + key))
  for (const { position, hints } of live) {
    if (hints === undefined) continue
    const size = rows.sizeOf(CHANGE + positionKey(position))
    same("an index row has its change's size", [changeBytes(hints.size)], [size])
  }
  const leases = new Map(
    [...rows.range(LEASE, EVERYTHING)].map(([key, row]) => [leaseIn(key), decode(leaseForm, row)]),
  )
  const sizes = all.map(([name, value]) => ROW_PREFIX_LENGTH + name.length + value.length)
  same('the header counts the keys', [header.keys], [live.length])
  same('the header counts the leases', [header.leases], [leases.size])
  same('the header counts the bytes', [header.bytes], [sizes.reduce((sum, one) => sum + one, 0)])
  if (header.history !== undefined && header.wipeFrom === null) {
    const current = live.flatMap(({ key, position }) => [
      INDEX + key,
      CHANGE + positionKey(position),
    ])
    const past = new Set([...named(INDEX), ...named(CHANGE)]).difference(new Set(current))
    const bytes = [...past, ...attachmentsOf(covered)].reduce(
      (sum, name) => sum + rows.sizeOf(name),
      0,
    )
    const deletedBytes = (named(INDEX).length - live.length) * DELETED_KEY_BYTES
    same('the header counts the history', [header.history.bytes], [bytes + deletedBytes])
  }
  const timers = [...leases].map(([id, lease]) => timerRow(id, lease))
  same('each lease has one timer', named(TIMER), timers)
  const leased = live.filter(({ lease }) => lease !== 0n)
  same('each key with a lease is attached to it', named('a'), attachmentsOf([...live, ...covered]))
  history.check(
    leased.every(({ lease }) => leases.has(lease)),
    'no key outlives its lease',
  )
  if (header.deletion !== null) return
  same(
    'the index has the keys of its revision',
    live.map(({ key, position }) => `${key} ${position.revision}`),
    [...history.get(header.revision).keys.values()].map(one => `${one.key} ${one.mod_revision}`),
  )
  if (header.sweepAt !== null || header.sweptTo !== header.revision) return
  const isOld = ({ revision }: { revision: number }): boolean => revision < header.sweptTo
  same(
    'a sweep leaves only the newest change of each key',
    named(CHANGE).filter(name => isOld(positionIn(name.slice(1)))),
    live.flatMap(({ position }) => (isOld(position) ? CHANGE + positionKey(position) : [])),
  )
  const deleted = index.filter(({ version, position }) => version === 0 && isOld(position))
  history.check(deleted.length === 0, 'a sweep leaves no deleted key in the index')
  history.check(!rows.tombstones.some(({ position }) => isOld(position)), 'nor an old tombstone')
}
