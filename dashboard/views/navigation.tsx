// The navigation: a few areas in the header, and the pages of the current one as tabs below it.

import { includesRole, type Role } from '../../server/base/tokens.ts'
import type { Session } from '../auth/session.ts'
import type { Section } from '../page.ts'

type Tab = readonly [section: Section, href: string, text: string, role?: Role]
type Area = { readonly name: string; readonly tabs: readonly [Tab, ...Tab[]] }

const AREAS: readonly Area[] = [
  { name: 'Overview', tabs: [['overview', '/', 'Overview']] },
  { name: 'Clients', tabs: [['clients', '/clients', 'Clients']] },
  {
    name: 'Timeline',
    tabs: [
      ['timeline', '/timeline', 'Timeline'],
      ['requests', '/requests', 'Slow requests', 'reader'],
    ],
  },
  {
    name: 'Cluster',
    tabs: [
      ['machines', '/machines', 'Machines'],
      ['nodes', '/nodes', 'Nodes'],
      ['network', '/network', 'Network'],
      ['shards', '/shards', 'Shards', 'reader'],
      ['configs', '/configs', 'Configurations'],
    ],
  },
  {
    name: 'Traces',
    tabs: [
      ['traces', '/traces', 'Traces', 'reader'],
      ['audit', '/audit', 'Audit', 'reader'],
    ],
  },
  { name: 'Keys', tabs: [['keys', '/keys', 'Keys', 'reader']] },
  { name: 'Settings', tabs: [['settings', '/settings', 'Settings', 'admin']] },
]

type NavigationProps = { readonly session: Session; readonly section: Section | null }

/** The areas and tabs that the session's token may open. */
function areasOf({ grant }: Session): readonly Area[] {
  if (grant.rights !== null) return AREAS.filter(area => has(area, 'keys'))
  return AREAS.flatMap(({ name, tabs }) => {
    const [first, ...more] = tabs.filter(([, , , role = 'monitor']) =>
      includesRole(grant.role, role),
    )
    return first === undefined ? [] : [{ name, tabs: [first, ...more] as const }]
  })
}

function has({ tabs }: Area, section: Section | null): boolean {
  return tabs.some(([key]) => key === section)
}

export function Areas({ session, section }: NavigationProps) {
  return (
    <nav aria-label="Pages">
      <ul>
        {areasOf(session).map(area => (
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

export function Tabs({ session, section }: NavigationProps) {
  const area = areasOf(session).find(one => has(one, section))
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
