// Shows the history of a key: its latest change in one sentence, and a table of writes and gaps.

import {
  gapText,
  type HistoryResult,
  millisecondText,
  operationText,
  reachText,
  summaryText,
  tokenText,
} from '../../ops/cluster-state/key-history.ts'
import type { HistoryGap, HistoryWrite } from '../../server/telemetry/history/history-model.ts'
import { keyUrl } from '../model/key-form.ts'
import { visible } from './html.ts'
import { Empty, Panel, Table, Time } from './layout.tsx'
import { timed } from './times.tsx'

const HEAD = ['Time', 'Operation', 'Token', 'Version', 'Paxos instance']

export function LastWrite({ history }: { readonly history: HistoryResult }) {
  if ('problem' in history || !history.isNewest) return null
  return (
    <p>
      <b>{timed(summaryText(history))}</b> <a href="#history">History</a>
    </p>
  )
}

export function HistoryPanel({ history }: { readonly history: HistoryResult }) {
  if ('problem' in history) {
    return (
      <Panel title="History">
        <Empty>{visible(`Not available: ${history.problem.detail}.`)}</Empty>
      </Panel>
    )
  }
  const { key, entries, next, isNewest } = history
  return (
    <div id="history" class="stacked key-history">
      <Panel title="History" note={timed(reachText(history))}>
        {entries.length === 0 ? (
          <Empty>No writes.</Empty>
        ) : (
          <Table label="Writes of this key" head={HEAD}>
            {entries.map(entry =>
              entry.type === 'gap' ? <GapRow gap={entry} /> : <WriteRow write={entry} />,
            )}
          </Table>
        )}
        {isNewest && next === null ? null : (
          <div class="buttons">
            {isNewest ? null : <a href={`${keyUrl(key)}#history`}>Newest writes</a>}
            {next === null ? null : (
              <a href={`${keyUrl(key)}&before=${next}#history`}>Older writes</a>
            )}
          </div>
        )}
      </Panel>
    </div>
  )
}

function WriteRow({ write }: { readonly write: HistoryWrite }) {
  const { atMs, token, version, gid, slot } = write
  return (
    <tr>
      <td>
        <Time ms={atMs} text={millisecondText(atMs)} />
      </td>
      <td>
        <b>{operationText(write)}</b>
      </td>
      <td>
        {token === null ? (
          <span class="dim">{tokenText(write)}</span>
        ) : (
          <a href={`/clients?token=${encodeURIComponent(token)}`}>{visible(token)}</a>
        )}
      </td>
      <td class="version">{version}</td>
      <td>
        <a href={`/groups/${gid}/instances/${slot}`}>{`group ${gid}, slot ${slot}`}</a>
      </td>
    </tr>
  )
}

function GapRow({ gap }: { readonly gap: HistoryGap }) {
  return (
    <tr>
      <td class="wrap" colspan={HEAD.length}>
        {gap.reason === 'earlier' ? <b>End</b> : <b class="warn">Gap</b>} {timed(gapText(gap))}
      </td>
    </tr>
  )
}
