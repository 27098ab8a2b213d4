// The form of a GET request that was refused, rebuilt from its query, so that what was typed can be
// corrected. It serves all forms, since a field's name means the same in each.

import type { Html } from './html.ts'

/** The labels of the fields that are typed. All other parameters are sent again as they are. */
export const TYPED_FIELDS: ReadonlyMap<string, string> = new Map([
  ['a', 'Compare configuration'],
  ['b', 'With configuration'],
  ['config', 'Configuration'],
  ['delimiter', 'Delimiter'],
  ['for', 'Duration'],
  ['gid', 'Group'],
  ['id', 'Trace id'],
  ['key', 'Key'],
  ['machine', 'Machine'],
  ['minMs', 'Min. duration (ms)'],
  ['num', 'Configuration'],
  ['outcome', 'Outcome'],
  ['prefix', 'Prefix'],
  ['q', 'Search'],
  ['search', 'Search'],
  ['servers', 'Servers'],
  ['shard', 'Shard'],
  ['shards', 'Shards'],
  ['size', 'Replicas'],
  ['token', 'Client'],
])

/** Nothing if no field of the query is typed. */
export function RefusedForm(props: {
  readonly path: string
  readonly query: URLSearchParams
}): Html {
  const { path, query } = props
  if (!query.keys().some(name => TYPED_FIELDS.has(name))) return null
  return (
    <form class="stack panel" method="get" action={path}>
      {[...query].map(([name, value]) => {
        // A repeated parameter comes from checkboxes.
        const label = query.getAll(name).length === 1 ? TYPED_FIELDS.get(name) : undefined
        if (label === undefined) return <input type="hidden" name={name} value={value} />
        return value.includes('\n') ? (
          <label>
            {label}
            <textarea name={name} rows={4} spellcheck={false}>
              {`\n${value}`}
            </textarea>
          </label>
        ) : (
          <label>
            {label}
            <input name={name} value={value} spellcheck={false} autocomplete="off" />
          </label>
        )
      })}
      <div class="buttons">
        <button class="primary" type="submit">
          Try again
        </button>
      </div>
    </form>
  )
}
