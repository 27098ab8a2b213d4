// The tables of the hottest and the most contended keys, and what to do about them.

import type { Top } from '../../ops/cluster-state/top.ts'
import {
  contentionOf,
  figureText,
  HOT_KEY,
  type KeyStats,
  operationsOf,
  type Stats,
} from '../../server/telemetry/keys/key-report.ts'
import { keyUrl } from '../model/key-form.ts'
import { plural } from './format.ts'
import { cut, visible } from './html.ts'
import { Empty, Notice, Panel, Table } from './layout.tsx'

export const FIGURE_TITLES: Readonly<Record<keyof Stats, string>> = {
  reads: 'Reads/s',
  writes: 'Writes/s',
  conflicts: 'Conflicts/s',
  lockWaits: 'Lock waits/s',
  waiters: 'Waiting',
}

export const NO_REPORT = 'Unknown: no node reported.'

type Props = { readonly top: Top; readonly hasShardColumn: boolean }

export function TopKeys(props: Props) {
  const { missing } = props.top
  const [first] = missing
  return (
    <>
      {first === undefined ? null : (
        <Notice level="warn">
          {visible(
            `These figures leave out ${plural(missing.length, 'node')}. ${first.url}: ${first.error.replace(`${first.url}: `, '')}.`,
          )}
        </Notice>
      )}
      <div class="halves">
        <Hottest {...props} />
        <Contended {...props} />
      </div>
    </>
  )
}

function Hottest({ top, hasShardColumn }: Props) {
  const { hottest, shards, seconds, nodes } = top
  const empty = shards.length === 0 ? 'No operations.' : 'No key stands out from the others.'
  const isHot = hottest.some(row => operationsOf(row) >= HOT_KEY.operationsPerSecond)
  return (
    <Panel title="Hottest keys" note={`last ${seconds} s, sampled`}>
      {hottest.length === 0 ? (
        <Empty>{nodes === 0 ? NO_REPORT : empty}</Empty>
      ) : (
        <KeyTable
          label="Hottest keys"
          rows={hottest}
          figures={['reads', 'writes']}
          hasShardColumn={hasShardColumn}
        />
      )}
      {isHot ? (
        <p class="dim">
          One leader serves a key, however many groups there are. Cache a key that is mostly read,
          and split one that is mostly written.
        </p>
      ) : null}
    </Panel>
  )
}

function Contended({ top: { contended, seconds, nodes }, hasShardColumn }: Props) {
  const title = 'Most contended keys'
  return (
    <Panel title={title} note={`last ${seconds} s`}>
      {contended.length === 0 ? (
        <Empty>{nodes === 0 ? NO_REPORT : 'No conflicts and no lock waits.'}</Empty>
      ) : (
        <>
          <KeyTable
            label={title}
            rows={contended}
            figures={['conflicts', 'lockWaits', 'waiters']}
            hasShardColumn={hasShardColumn}
          />
          <p class="dim">
            A conflict is a version check lost to another writer. Waiting is the mean number of
            requests queued for a transaction’s lock.
          </p>
        </>
      )}
      {contended.some(row => contentionOf(row) >= 1) ? (
        <p class="dim">
          To relieve a key, use <code>add</code> instead of reading and rewriting it, keep it out of
          transactions, or split it.
        </p>
      ) : null}
    </Panel>
  )
}

function KeyName({ row: { key, keyspace } }: { readonly row: KeyStats }) {
  const name = <code class="key">{visible(cut(key, 200))}</code>
  return keyspace === undefined ? <a href={keyUrl(key)}>{name}</a> : name
}

function KeyTable(props: {
  readonly label: string
  readonly rows: readonly KeyStats[]
  readonly figures: readonly (keyof Stats)[]
  readonly hasShardColumn: boolean
}) {
  const { label, rows, figures, hasShardColumn } = props
  const titles = [...(hasShardColumn ? ['Shard'] : []), ...figures.map(name => FIGURE_TITLES[name])]
  return (
    <Table label={label} head={['Key', ...titles.map(title => [title, 'num'] as const)]}>
      {rows.map(row => (
        <tr>
          <td class="wrap">
            <KeyName row={row} />
          </td>
          {hasShardColumn ? (
            <td class="num">
              <a href={`/shards/${row.shard}`}>{row.shard}</a>
            </td>
          ) : null}
          {figures.map(name => (
            <td class="num">{figureText(row[name])}</td>
          ))}
        </tr>
      ))}
    </Table>
  )
}
