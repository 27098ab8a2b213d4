// The breadcrumbs of the Keys page, and a key's name as pages show it.

import { type ListView, listUrl } from '../model/key-listing.ts'
import { cut, visible } from './html.ts'

/** `root` is the prefix of the viewer's token: the topmost folder. */
type Place = ListView & { readonly root: string }

/** Each link repeats the folders before it, so a very deep prefix would make a large page. */
const PARENTS_MAX = 32
const TITLE_MAX = 200

export function KeyName({ name, max = 200 }: { readonly name: string; readonly max?: number }) {
  return <code class="key">{visible(cut(name, max))}</code>
}

/** A key's name as the title of its panel. */
export function keyTitle(name: string): string {
  return visible(cut(name, TITLE_MAX))
}

/** The whole name, in a list of facts, if it is too long for the title. */
export function WholeName({ name }: { readonly name: string }) {
  if (name.length <= TITLE_MAX) return null
  return (
    <>
      <dt>Key</dt>
      <dd class="mono">{visible(name)}</dd>
    </>
  )
}

/** Links to the folders on the way from the token's prefix to `place`. */
export function KeyPath({
  place,
  isHere = false,
}: {
  readonly place: Place
  readonly isHere?: boolean
}) {
  const { root } = place
  const names = namesOf(place)
  const crumb = (depth: number) => ({
    href: listUrl({ ...place, prefix: root + names.slice(0, depth).join('') }),
    'aria-current': isHere && depth === names.length ? 'page' : undefined,
  })
  return (
    <nav class="key-path" aria-label="Folders">
      <ol>
        <li>
          <a {...crumb(0)}>{root === '' ? 'All keys' : <KeyName name={root} max={40} />}</a>
        </li>
        {names.map((name, at) => (
          <li>
            <a {...crumb(at + 1)}>
              <KeyName name={name} max={40} />
            </a>
          </li>
        ))}
      </ol>
    </nav>
  )
}

/** The parts of the prefix below the root. The last one has all that is no folder, or too deep. */
export function namesOf({ root, prefix, delimiter }: Place): readonly string[] {
  const below = prefix.startsWith(root) ? prefix.slice(root.length) : ''
  const parts = delimiter === '' ? [] : below.split(delimiter, PARENTS_MAX + 1).slice(0, -1)
  const folders = parts.map(name => name + delimiter)
  const rest = below.slice(folders.join('').length)
  return rest === '' ? folders : [...folders, rest]
}
