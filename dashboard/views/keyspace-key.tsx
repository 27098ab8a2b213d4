// Shows a keyspace's key: its value, and its revisions as diffs, each with its writer.

import { millisecondText, percentEncoded } from '../../ops/cluster-state/key-history.ts'
import type { ByteString } from '../../server/base/bytes.ts'
import { keyText } from '../../server/telemetry/keys/key-text.ts'
import type { Session } from '../auth/session.ts'
import { KEYSPACE_PAGE, keyspaceUrl, placeFields, positionText } from '../model/keyspace-form.ts'
import { type KeyPast, liveValue, positionOf, type Revision } from '../model/keyspace-reader.ts'
import { CUT, DIFF_BYTES_MAX, type DiffLine } from '../model/value-diff.ts'
import { bytes } from './format.ts'
import { visible } from './html.ts'
import { HiddenFields } from './key-fields.tsx'
import { keyTitle, WholeName } from './key-path.tsx'
import { Csrf, Empty, Notice, Panel, Time } from './layout.tsx'
import { ValueView } from './value-view.tsx'

type KeyProps = {
  readonly place: { readonly name: string; readonly key: ByteString }
  readonly past: KeyPast
  readonly query: URLSearchParams
  readonly session: Session
}

const LOADS = {
  importing: {
    verb: 'Imported from etcd',
    before: 'The key had this value in etcd. An import brings no earlier values or writers.',
  },
  restoring: {
    verb: 'Restored from a backup',
    before:
      'The key had this value in the backup, or kept it with its lease. A restore keeps no other values.',
  },
} as const

export function KeyspaceKey(props: KeyProps) {
  const { place, past, query } = props
  const { name, key } = place
  const { current, revisions, next, problem } = past
  const url = keyspaceUrl(name, { key })
  const value = liveValue(current)
  const form = query.get('as') === 'hex' ? 'hex' : 'text'
  const lease = current?.entry.lease ? current.entry.lease.toString(16) : 'none'
  const oldest = next === null ? revisions.at(-1) : undefined
  return (
    <div class="halves">
      <Panel title={keyTitle(keyText(key))}>
        {value === null ? (
          <p>Key not found.</p>
        ) : (
          <ValueView
            value={value}
            form={form}
            isRaw={query.has('as')}
            isWhole={query.has('whole')}
            url={url}
          />
        )}
        <dl class="facts">
          <WholeName name={keyText(key)} />
          {percentEncoded(key) === key ? null : (
            <>
              <dt>Key, encoded</dt>
              <dd class="mono">{percentEncoded(key)}</dd>
            </>
          )}
          <dt>Revision</dt>
          <dd>{current?.entry.modRevision ?? '–'}</dd>
          <dt>Lease</dt>
          <dd>{value === null ? '–' : lease}</dd>
        </dl>
      </Panel>
      <Panel title="History" class="key-history" note="back to the last compaction">
        {problem === null ? null : (
          <Notice level="note">{visible(`Writers are not available: ${problem}.`)}</Notice>
        )}
        {revisions.length === 0 ? <Empty>No revision is kept.</Empty> : null}
        {revisions.map(revision => (
          <RevisionView {...props} revision={revision} />
        ))}
        {oldest === undefined ? null : (
          <div class="revision">
            <div class="title-row">
              <p class="dim">{beforeText(oldest)}</p>
              {oldest.isOldest ? null : <RevertButton {...props} revision={null} />}
            </div>
          </div>
        )}
        <div class="buttons">
          {query.has('at') ? <a href={url}>Newest revisions</a> : null}
          {next === null ? null : <a href={`${url}&at=${positionText(next)}`}>Older revisions</a>}
        </div>
      </Panel>
    </div>
  )
}

function beforeText({ load, isOldest }: Revision): string {
  if (load !== null) return LOADS[load].before
  return isOldest ? 'Earlier values are compacted.' : 'Before, the key did not exist.'
}

function RevisionView(props: KeyProps & { readonly revision: Revision }) {
  const { entry, write, diff, load } = props.revision
  const { name, key } = props.place
  const at = positionText(positionOf(props.revision))
  const verb = load ? LOADS[load].verb : (['Deleted', 'Created'][entry.version] ?? 'Written')
  const unknown =
    entry.version === 0 ? 'the end of a lease, or an unknown token' : 'an unknown token'
  return (
    <div class="revision">
      <div class="title-row">
        <h3>{`Revision ${entry.modRevision}`}</h3>
        <RevertButton {...props} />
      </div>
      {write === null ? (
        <p>{`${verb}. The writer is not on record.`}</p>
      ) : (
        <p>
          {`${verb} by `}
          {write.token === null ? unknown : <b>{visible(write.token)}</b>} at{' '}
          <Time ms={write.atMs} text={`${millisecondText(write.atMs)} UTC`} />, in{' '}
          <a href={`/groups/${write.gid}/instances/${write.slot}`}>
            {`group ${write.gid}, slot ${write.slot}`}
          </a>
        </p>
      )}
      <Diff lines={diff} />
      {diff?.at(-1) === CUT && (
        <a href={`${keyspaceUrl(name, { key })}&at=${at}&wholeDiff=true`}>Show all differences</a>
      )}
    </div>
  )
}

/** Without a revision, it leads back to before the key's creation. */
function RevertButton(props: KeyProps & { readonly revision: Revision | null }) {
  const { place, past, session, revision } = props
  const { current } = past
  const isLive = liveValue(revision) !== null
  const isCurrent = isLive ? revision?.shardVersion === current?.shardVersion : !liveValue(current)
  if (current === null || isCurrent) return null
  const to = revision !== null && isLive ? positionText(positionOf(revision)) : null
  return (
    <form method="post" action={KEYSPACE_PAGE}>
      <Csrf session={session} />
      <HiddenFields fields={placeFields(place.name, { key: place.key })} />
      <input type="hidden" name="shown" value={String(current.entry.modRevision)} />
      {to === null ? null : <input type="hidden" name="to" value={to} />}
      <button type="submit" name="op" value={to === null ? 'delete' : 'put'}>
        {to === null ? 'Revert: delete the key' : 'Revert to this value'}
      </button>
    </form>
  )
}

export function Diff({ lines }: { readonly lines: readonly DiffLine[] | null }) {
  if (lines === null)
    return <p class="dim">{`Values above ${bytes(DIFF_BYTES_MAX)} are not compared.`}</p>
  if (lines.length === 0) return <p class="dim">No line differs.</p>
  return (
    <pre class="diff" tabindex={0}>
      {lines.map(({ mark, text }) => {
        const Line = mark === '+' ? 'ins' : mark === '-' ? 'del' : 'span'
        return <Line>{`${mark} ${visible(text, true)}`}</Line>
      })}
    </pre>
  )
}
