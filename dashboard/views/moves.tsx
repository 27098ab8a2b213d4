// The moves in progress, each with its age and a cancel button, and the result of a cancellation.

import type { CancelResult, Move } from '../model/moves.ts'
import { plural, ranges, seconds } from './format.ts'
import { HandoffList } from './handoff-list.tsx'
import { Empty, Notice } from './layout.tsx'

const MOVES_SHOWN = 10

type Options = {
  readonly shardsShown?: number
}

export function Moves({ moves, ...options }: Options & { readonly moves: readonly Move[] }) {
  const omitted = moves.length - MOVES_SHOWN
  return (
    <>
      {moves.slice(0, MOVES_SHOWN).map(move => (
        <MovePanel move={move} {...options} />
      ))}
      {omitted > 0 && <Empty>{`Shards also move to ${plural(omitted, 'other group')}.`}</Empty>}
    </>
  )
}

function MovePanel({ move, shardsShown = 6 }: Options & { readonly move: Move }) {
  const { to, open, ageMs, isStuck, leaderless } = move
  const cause =
    leaderless[0] === undefined ? 'no data arrives' : `group ${leaderless[0]} has no leader`
  return (
    <section class={isStuck ? 'panel move stuck' : 'panel move'}>
      <div class="heading-row">
        <h2>
          {`Moving ${plural(open.length, 'shard')} to group ${to}`}
          <small>{`began ${seconds(Math.round(ageMs / 1000))} ago`}</small>
        </h2>
        <a class="button" href={`/reconfigure/plan?op=cancel&gid=${to}`}>
          Cancel this move…
        </a>
      </div>
      {isStuck && (
        <p>
          <b class="warn">{`Stuck: ${cause}.`}</b> Unless cancelled, it resumes once the fault is
          repaired.
        </p>
      )}
      <HandoffList
        isStuck={isStuck}
        moving={open.slice(0, shardsShown)}
        label={`Shards in transit to group ${to}`}
      />
      {open.length > shardsShown && (
        <Empty>{`and ${plural(open.length - shardsShown, 'more shard')}`}</Empty>
      )}
    </section>
  )
}

export function Cancellation({ kept, pending, frozen }: CancelResult) {
  return (
    <>
      {kept.map(({ gid, shards, config }) => (
        <Notice level="ok">
          <p>
            {`Cancelled: group ${gid} kept ${shardsText(shards)}, in `}
            <a href={`/configs/${config}`}>{`configuration ${config}`}</a>.
          </p>
        </Notice>
      ))}
      {pending.length > 0 && (
        <Notice level="note">{`Cancelling: waiting for the source of ${shardsText(pending)}.`}</Notice>
      )}
      {frozen.length > 0 && (
        <Notice level="warn">
          <p>
            {`Not cancelled: the destination may already have the frozen ${shardsText(frozen)}. Start that group or, if it is gone for good, `}
            <a href="/reconfigure">cancel with force</a>.
          </p>
        </Notice>
      )}
      {kept.length + pending.length + frozen.length === 0 && (
        <Notice level="note">
          No group has reported a cancelled move. Shards that were already handed over stay at their
          destination.
        </Notice>
      )}
    </>
  )
}

function shardsText(shards: readonly number[]): string {
  if (shards.length > 32) return plural(shards.length, 'shard')
  return `${shards.length === 1 ? 'shard' : 'shards'} ${ranges(shards)}`
}
