// The form that cancels moves, shown only while shards are moving.

import { type GroupView, isOutgoing } from '../model/groups.ts'
import { ChangeForm } from './change-editor.tsx'
import { plural } from './format.ts'
import { Panel } from './layout.tsx'

export function CancelMoves({ groups }: { readonly groups: readonly Pick<GroupView, 'held'>[] }) {
  const moves = groups.flatMap(({ held }) => held.filter(isOutgoing))
  if (moves.length === 0) return null
  const counts = new Map<number, number>()
  for (const { peer } of moves) counts.set(peer, (counts.get(peer) ?? 0) + 1)
  return (
    <Panel title="Cancel moves" note="shards that are not handed over yet stay at their source">
      <ChangeForm class="row">
        <input type="hidden" name="op" value="cancel" />
        <label>
          Destination
          <select name="gid">
            {[...counts].map(([gid, count]) => (
              <option value={gid}>{`group ${gid}: ${plural(count, 'shard')}`}</option>
            ))}
            <option value="">any group</option>
          </select>
        </label>
        <label>
          Only these shards
          <input name="shards" placeholder="all" />
        </label>
        <label>
          Frozen shards
          <select name="force">
            <option value="">wait for the destination</option>
            <option value="yes">take them back (force)</option>
          </select>
        </label>
        <button class="primary" type="submit">
          Plan the cancellation
        </button>
      </ChangeForm>
    </Panel>
  )
}
