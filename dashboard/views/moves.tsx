// The moves in progress, each with its age and a cancel button, and the result of a cancellation.

import type { TrackedHandoff } from '../model/handoff-tracker.ts'
import type { CancelResult, Move } from '../model/moves.ts'
import { plural, ranges, seconds } from './format.ts'
import { HandoffList } from './handoff-list.tsx'
import { Empty, Notice } from './layout.tsx'

const MOVES_SHOWN = 10
const SHARDS_SHOWN = 6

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
      <Rest
        first={moves[MOVES_SHOWN]?.open[0]}
        text={`Shards also move to ${plural(omitted, 'other group')}.`}
      />
    </>
  )
}

/** Whether `Moves` shows every handoff of these moves. */
export function isListedWhole(moves: readonly Move[]): boolean {
  return moves.length <= MOVES_SHOWN && moves.every(({ open }) => open.length <= SHARDS_SHOWN)
}

/** Links to the page that lists `first`, the first handoff that is left out. */
function Rest({
  first,
  text,
}: {
  readonly first: TrackedHandoff | undefined
  readonly text: string
}) {
  if (first === undefined) return null
  return (
    <Empty>
      <a href={`/configs/${first.config}#p-handoffs`}>{text}</a>
    </Empty>
  )
}

function MovePanel({ move, shardsShown = SHARDS_SHOWN }: Options & { readonly move: Move }) {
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
      <Rest
        first={open[shardsShown]}
        text={`and ${plural(open.length - shardsShown, 'more shard')}`}
      />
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
