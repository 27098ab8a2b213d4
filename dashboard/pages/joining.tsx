// Follows a group that was added through the controller: its start, then the configuration in which
// it joins.

import { GID_MAX } from '../../server/base/limits.ts'
import { sentence } from '../model/machines.ts'
import { wholeParam } from '../model/params.ts'
import { configOf } from '../model/started-change.ts'
import { type LoadedPage, Missing, page } from '../page.ts'
import type { Services } from '../services.ts'
import { JOINING_PATH } from '../views/change-editor.tsx'
import { visible } from '../views/html.ts'
import { Notice } from '../views/layout.tsx'
import { configPage } from './configs.tsx'

type JoiningModel = {
  readonly gid: number
  readonly config: number | null
  /** The page of that configuration. */
  readonly joined: LoadedPage | null
  readonly state: string
}

export const joiningPage = page<JoiningModel>({
  path: JOINING_PATH,
  role: 'reader',
  section: 'configs',
  isReloading: true,
  title: ({ gid }) => `Adding group ${gid}`,
  async load(context) {
    const { services, query } = context
    const gid = wholeParam(query.get('gid'), 1, GID_MAX)
    if (gid === null) return new Missing(400, `A group's id is from 1 to ${GID_MAX}.`)
    const after = wholeParam(query.get('after'), 0, Number.MAX_SAFE_INTEGER) ?? 0
    const config = configOf({ type: 'joining', gid, after }, await services.reader.current())
    const params = { num: String(config) }
    const joined = config === null ? null : await configPage.load({ ...context, params })
    if (joined instanceof Missing) return joined
    return { gid, config, joined, state: stateOf(gid, services) }
  },
  json: ({ gid, config, state }) => ({ gid, config, state }),
  view: ({ gid }, _context, part) => (
    <>
      <h1>{`Adding group ${gid}`}</h1>
      {part('progress')}
      {part('handoffs')}
    </>
  ),
  parts: {
    progress: ({ joined, state }, context) =>
      joined?.part('progress', context) ?? (
        <Notice level="note">
          <p>
            {visible(state)} <a href="/machines">Machines</a> lists the controller's steps.
          </p>
        </Notice>
      ),
    handoffs: ({ joined }, context) => joined?.part('handoffs', context) ?? null,
  },
})

function stateOf(gid: number, { reader }: Services): string {
  if (reader.view.config?.groups[gid] !== undefined) return `Group ${gid} has joined.`
  const { machines = [], work = [] } = reader.fleet.view ?? {}
  const names = machines
    .filter(({ replicas }) => replicas.some(one => one.gid === gid && one.order === 'run'))
    .map(({ name }) => name)
  if (names.length === 0) return `No machine is assigned to group ${gid}.`
  const reasons = work.filter(one => one.gid === gid).map(({ reason }) => sentence(reason))
  return [`Group ${gid} joins once it runs on ${names.join(', ')}.`, ...reasons].join(' ')
}
