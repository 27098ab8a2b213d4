// Components of the configuration pages.

import type { ConfigView } from '../../server/client/clerk.ts'
import type { ConfigDiff } from '../model/config-diff.ts'
import { Offer } from '../views/offer.tsx'
import { Folded } from './folded.tsx'
import { ranges, whole } from './format.ts'
import { type Html, visible } from './html.ts'
import { Empty, GroupTag, Table } from './layout.tsx'
import { plainReplicaChange } from './plain-words.ts'
import { shardMap } from './shard-map.ts'

/** A configuration's shard map, with the shards that moved in `diff` highlighted. */
export function MapAt({
  config,
  diff,
}: {
  readonly config: ConfigView
  readonly diff: ConfigDiff | null
}) {
  const marked = new Set(diff?.moved.map(({ shard }) => shard) ?? [])
  const before = new Map(diff?.moved.map(({ shard, from }) => [shard, from]) ?? [])
  const cells = config.shards.map((gid, shard) => ({
    shard,
    gid,
    phase: 'steady' as const,
    from: before.get(shard) ?? null,
    keys: null,
    bytes: null,
    load: null,
    outage: null,
  }))
  return shardMap({ cells, href: null, marked })
}

/** The most shards that one table cell lists. */
const SHARDS_LISTED_MAX = 400

export function DiffTable({ diff }: { readonly diff: ConfigDiff }) {
  const { moved, joined, left, details } = diff
  const isReassigned = moved.length + joined.length + left.length > 0
  if (!isReassigned && details.length === 0)
    return <Empty>Groups, replicas and shard assignments are the same.</Empty>
  return (
    <>
      {details.length > 0 && (
        <ul>
          {details.map(detail => (
            <li>{visible(plainReplicaChange(detail))}</li>
          ))}
        </ul>
      )}
      {isReassigned && <Assignments diff={diff} />}
    </>
  )
}

function Assignments({ diff }: { readonly diff: ConfigDiff }) {
  return (
    <Table
      label="Difference"
      head={[
        'Group',
        '',
        ['Before', 'num'],
        ['After', 'num'],
        'Shards gained',
        'Shards handed off',
      ]}
    >
      {diff.counts.map(({ gid, before, after }) => (
        <tr>
          <th scope="row">
            <GroupTag gid={gid} />
          </th>
          <td>{diff.joined.includes(gid) ? 'joined' : diff.left.includes(gid) ? 'left' : ''}</td>
          <td class="num">{whole(before)}</td>
          <td class="num">{whole(after)}</td>
          <td class="wrap">{listed(diff, 'to', gid)}</td>
          <td class="wrap">{listed(diff, 'from', gid)}</td>
        </tr>
      ))}
    </Table>
  )
}

function listed(diff: ConfigDiff, side: 'from' | 'to', gid: number): Html {
  return (
    <ShardNumbers
      shards={diff.moved.filter(move => move[side] === gid).map(({ shard }) => shard)}
    />
  )
}

/** Shards as ranges of numbers. The rest of a long list unfolds. */
export function ShardNumbers({ shards }: { readonly shards: readonly number[] }) {
  return <Folded items={shards} shown={SHARDS_LISTED_MAX} view={ranges} />
}

/** Steps through the configurations with a slider or buttons. */
export function Slider({ num, latest }: { readonly num: number; readonly latest: number }) {
  return (
    <form class="row travel" method="get" action="/configs/at" data-steps="1">
      <label class="grow">
        {`Configurations 0 to ${latest}`}
        <input
          id="config-slider"
          type="range"
          name="num"
          min={0}
          max={latest}
          value={num}
          data-submits="1"
        />
      </label>
      <button type="submit">Go</button>
      {num > 0 ? (
        <a
          id="config-back"
          class="button"
          href={`/configs/${num - 1}`}
          rel="prev"
        >{`← ${num - 1}`}</a>
      ) : null}
      {num < latest ? (
        <a
          id="config-on"
          class="button"
          href={`/configs/${num + 1}`}
          rel="next"
        >{`${num + 1} →`}</a>
      ) : null}
      {num < latest ? (
        <a class="button" href={`/configs/${latest}`}>
          Latest
        </a>
      ) : null}
      {num < latest ? <a href={`/configs/${num}..${latest}`}>Compare with the latest</a> : null}
    </form>
  )
}

/** Leads to the preview of a configuration's undo, or to the reason why it has none. */
export function UndoLink({ num, isButton }: { readonly num: number; readonly isButton?: boolean }) {
  return (
    <Offer>
      <a
        class={isButton ? 'button' : undefined}
        href={`/configs/${num}/undo`}
        aria-label={`Undo configuration ${num}`}
      >
        Undo…
      </a>
    </Offer>
  )
}
