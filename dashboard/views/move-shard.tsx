// The form that moves one shard to another group, by way of its preview.

import type { ConfigView } from '../../server/client/clerk.ts'

export function MoveShard(props: { readonly shard: number; readonly config: ConfigView | null }) {
  const { shard, config } = props
  const owner = config?.shards[shard]
  const others = Object.keys(config?.groups ?? {}).filter(gid => Number(gid) !== owner)
  if (owner === undefined || others.length === 0) return null
  return (
    <form class="row" method="get" action="/reconfigure/plan">
      <input type="hidden" name="op" value="move" />
      <input type="hidden" name="shard" value={shard} />
      <label>
        {`Move shard ${shard} from group ${owner} to`}
        <select name="gid">
          {others.map(gid => (
            <option value={gid}>{`group ${gid}`}</option>
          ))}
        </select>
      </label>
      <button type="submit">Plan the move</button>
    </form>
  )
}
