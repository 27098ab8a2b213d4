// The navigation: a few areas in the header, and the pages of the current one as tabs below it.

import type { Links } from '../auth/links.ts'
import type { Session } from '../auth/session.ts'
import type { Section } from '../page.ts'

type Tab = readonly [section: Section, href: string, text: string]
type Area = { readonly name: string; readonly tabs: readonly [Tab, ...Tab[]] }

const AREAS: readonly Area[] = [
  { name: 'Overview', tabs: [['overview', '/', 'Overview']] },
  { name: 'Clients', tabs: [['clients', '/clients', 'Clients']] },
  {
    name: 'Timeline',
    tabs: [
      ['timeline', '/timeline', 'Timeline'],
      ['requests', '/requests', 'Slow requests'],
    ],
  },
  {
    name: 'Cluster',
    tabs: [
      ['machines', '/machines', 'Machines'],
      ['nodes', '/nodes', 'Nodes'],
      ['network', '/network', 'Network'],
      ['shards', '/shards', 'Shards'],
      ['configs', '/configs', 'Configurations'],
    ],
  },
  {
    name: 'Traces',
    tabs: [
      ['traces', '/traces', 'Traces'],
      ['audit', '/audit', 'Audit'],
    ],
  },
  { name: 'Keys', tabs: [['keys', '/keys', 'Keys']] },
  { name: 'Settings', tabs: [['settings', '/settings', 'Settings']] },
]

type NavigationProps = {
  readonly session: Session
  readonly links: Links
  readonly section: Section | null
}

/** The areas and tabs that the session's token may open. */
function areasOf({ session, links }: NavigationProps): readonly Area[] {
  return AREAS.flatMap(({ name, tabs }) => {
    const [first, ...more] = tabs.filter(([, href]) =>
      links.isOpen(session, href === '/' ? '/overview' : href),
    )
    return first === undefined ? [] : [{ name, tabs: [first, ...more] as const }]
  })
}

function has({ tabs }: Area, section: Section | null): boolean {
  return tabs.some(([key]) => key === section)
}

export function Areas(props: NavigationProps) {
  const { section } = props
  return (
    <nav aria-label="Pages">
      <ul>
        {areasOf(props).map(area => (
          <li>
            <a href={area.tabs[0][1]} aria-current={has(area, section) ? 'true' : undefined}>
              {area.name}
            </a>
          </li>
        ))}
      </ul>
    </nav>
  )
}

export function Tabs(props: NavigationProps) {
  const { section } = props
  const area = areasOf(props).find(one => has(one, section))
  if (area === undefined || area.tabs.length === 1) return null
  return (
    <nav class="tabs" aria-label={`${area.name} pages`}>
      {area.tabs.map(([key, href, text]) => (
        <a href={href} aria-current={key === section ? 'page' : undefined}>
          {text}
        </a>
      ))}
    </nav>
  )
}
