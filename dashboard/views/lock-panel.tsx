// The list of locks on the Clients page, and one lock on the page of its key.

import { heldText } from '../../ops/cluster-state/client-text.ts'
import type { LockList } from '../../ops/cluster-state/clients.ts'
import { isGeneratedLabel } from '../../server/client/locks/info.ts'
import { LOCKS_LISTED_MAX } from '../../server/telemetry/clients/lock-report.ts'
import type { KeyLock } from '../model/client-reader.ts'
import { keyUrl } from '../model/key-form.ts'
import { ClientLink, type Listing, Pages } from './client-table.tsx'
import { Folded } from './folded.tsx'
import { plural, whole } from './format.ts'
import { cut, visible } from './html.ts'
import { Empty, Notice, Panel, Table } from './layout.tsx'

const LABELS_SHOWN = 10

/** `list` is null if the viewer may not read keys. */
export function Locks(props: {
  readonly list: LockList | null
  readonly skip: number
  readonly listing: Listing
}) {
  const { list, skip, listing } = props
  if (list === null || list.count === 0) {
    const none =
      list?.nodes === 0
        ? 'Unknown: no node reported.'
        : list?.missing.length
          ? 'Unknown: no lock is listed, but some nodes did not report.'
          : 'No lock is renewed or waited for.'
    return (
      <Panel title="Locks">
        <Empty>
          {list === null ? 'The names of locks are keys, and need the role reader.' : none}
        </Empty>
      </Panel>
    )
  }
  const { locks, count } = list
  return (
    <Panel title="Locks" note="longest queue first">
      <Table
        label="Locks"
        head={['Lock', 'Holder', ['Held for', 'num'], ['Waiting', 'num'], 'Waiters']}
      >
        {locks.map(lock => (
          <tr>
            <td class="lock-name">
              <a href={keyUrl(lock.key)}>
                <code class="key">{visible(cut(lock.key, 200))}</code>
              </a>
            </td>
            <td>{lock.holder === null ? 'unknown' : <ClientLink name={lock.holder} />}</td>
            <td class="num">{heldText(lock)}</td>
            <td class={lock.isStuck ? 'num warn' : 'num'}>
              {lock.isStuck && <small>stuck </small>}
              {whole(lock.waiting)}
            </td>
            <td>{lock.waiters.join(', ')}</td>
          </tr>
        ))}
      </Table>
      <Pages
        listing={listing}
        field="skipLocks"
        skip={skip}
        shown={locks.length}
        count={count}
        size={LOCKS_LISTED_MAX}
      />
    </Panel>
  )
}

export function LockFacts({ lock }: { readonly lock: KeyLock }) {
  const { seen, waiters, waiting } = lock
  const name = seen?.holder ?? null
  const labels = waiters.map(({ value }) => value).filter(value => !isGeneratedLabel(value))
  const listed = (some: readonly string[]) => some.map(label => visible(cut(label, 80))).join(', ')
  const tokens = seen?.waiters.length ? ` (${seen.waiters.join(', ')})` : ''
  return (
    <>
      {seen?.isStuck && (
        <Notice level="warn">
          This lock is stuck. If its holder hangs, stop that process or delete the key.
        </Notice>
      )}
      <dl class="facts lock-facts">
        <dt>Lock held by</dt>
        <dd>{name === null ? 'unknown' : <ClientLink name={name} />}</dd>
        <dt>Held for</dt>
        <dd>{seen === null ? 'unknown' : heldText(seen)}</dd>
        <dt>Queue</dt>
        <dd>
          {waiting === 0 ? 'empty' : `${plural(waiting, 'waiter')}${tokens}`}
          {labels.length > 0 && (labels.length < waiting ? ', among them ' : ': ')}
          <Folded items={labels} shown={LABELS_SHOWN} view={listed} />
        </dd>
      </dl>
    </>
  )
}
