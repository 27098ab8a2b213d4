// Defragmentation by hand: its preview, its start, and its stop. The Nodes page shows its progress.

import type { Session } from '../auth/session.ts'
import type { DefragRun } from '../model/defragmenter.ts'
import { groupName } from '../model/groups.ts'
import { wholeParam } from '../model/params.ts'
import {
  ALL_STORES,
  isWorthCopying,
  RECLAIMABLE_BYTES_MIN,
  reclaimableOf,
  type Store,
  storesOf,
} from '../model/stores.ts'
import { linkTo } from '../model/time-range.ts'
import { type Action, Missing, page } from '../page.ts'
import { Confirmation, isConfirmed } from '../views/confirmation.tsx'
import { failure } from '../views/failure.tsx'
import { bytes, plural, whole } from '../views/format.ts'
import { visible } from '../views/html.ts'
import { Notice } from '../views/layout.tsx'
import { DEFRAG_PATH, isCopying, SPACE_ID, StoreTable } from '../views/space-panel.tsx'

type DefragModel = {
  /** The stores that the run would copy, in its order. */
  readonly stores: readonly Store[]
  readonly warnings: readonly string[]
  /** The run in progress, which can only be stopped. */
  readonly running: DefragRun | null
}

const NODES = { section: 'nodes', href: `/nodes#${SPACE_ID}` } as const
const START_PATH = `${DEFRAG_PATH}/start`
const STOP_PATH = `${DEFRAG_PATH}/stop`
/** The confirmation names each replica, and must fit into a form. */
const REPLICAS_MAX = 1_000
const STORES_SHOWN = 30
const NAMES_SHOWN = 5
const UNCONFIRMED = 'Preview the change first; nothing was changed.'

export const defragPage = page<DefragModel>({
  path: DEFRAG_PATH,
  role: 'admin',
  section: 'nodes',
  title: () => 'Defragment',
  async load({ services: { reader, defragmenter }, query }) {
    if (defragmenter.run?.current) return { stores: [], warnings: [], running: defragmenter.run }
    const gid = wholeParam(query.get('gid'), 0, Number.MAX_SAFE_INTEGER)
    if (query.get('gid') && gid === null) return new Missing(404, 'There is no such group.')
    await reader.current()
    const selected = storesOf(reader, { gid, machine: query.get('machine') || null }).filter(
      ({ id }) => id === (query.get('replica') || id),
    )
    if (selected.length === 0)
      return new Missing(404, 'No such replica responds and keeps its data on disk.')
    const worthy = selected.filter(isWorthCopying)
    const warnings = warningsOf(worthy, storesOf(reader, ALL_STORES))
    return { stores: worthy.slice(0, REPLICAS_MAX), warnings, running: null }
  },
  view: (model, { session }) => {
    if (model.running !== null) return <Stop run={model.running} session={session} />
    return model.stores.length === 0 ? <Nothing /> : <Start {...model} session={session} />
  },
})

function warningsOf(chosen: readonly Store[], all: readonly Store[]): readonly string[] {
  const weak = [...new Set(chosen.filter(one => !one.hasSpare).map(({ gid }) => groupName(gid)))]
  const busy = all.filter(isCopying).map(({ name }) => name)
  const listed = (names: readonly string[]): string =>
    names.slice(0, NAMES_SHOWN).join(', ') + (names.length > NAMES_SHOWN ? ' and others' : '')
  return [
    weak.length > 0 &&
      `No replica can be spared in ${listed(weak)}: if a copy slows one down, clients wait.`,
    busy.length > 0 && `A defragmentation is already in progress on ${listed(busy)}.`,
    chosen.length > REPLICAS_MAX &&
      `One run takes the ${whole(REPLICAS_MAX)} replicas that free the most. Repeat it for the others.`,
  ].filter(text => text !== false)
}

function Start({ stores, warnings, session }: DefragModel & { readonly session: Session }) {
  const title = `Defragment ${plural(stores.length, 'replica')}`
  const only = ({ id, name }: Store) =>
    stores.length > 1 && (
      <a href={linkTo(DEFRAG_PATH, { replica: id })} aria-label={visible(`Only this one: ${name}`)}>
        Only this one
      </a>
    )
  return (
    <Confirmation
      title={`${title}?`}
      heading="What will happen"
      isDangerous={warnings.length > 0}
      action={START_PATH}
      fields={[['replicas', stores.map(({ id }) => id).join(' ')]]}
      yes={title}
      back={NODES.href}
      session={session}
    >
      {warnings.map(text => (
        <Notice level="warn">{visible(text)}</Notice>
      ))}
      <ul>
        <li>
          About <b>{bytes(reclaimableOf(stores))}</b> return to the file system.
        </li>
        <li>One replica at a time copies its data into a new file, and serves meanwhile.</li>
        <li>A replica whose disk lacks room for the copy refuses. A failure changes nothing.</li>
      </ul>
      <StoreTable stores={stores} limit={STORES_SHOWN} heading="" last={only} />
    </Confirmation>
  )
}

function Nothing() {
  return (
    <>
      <h1>Defragment</h1>
      <Notice level="note">
        {`There is nothing to free: each of these replicas that responds has less than ${bytes(RECLAIMABLE_BYTES_MIN)} of free pages.`}
      </Notice>
      <p>
        <a href={NODES.href}>Back</a>
      </p>
    </>
  )
}

function Stop({ run, session }: { readonly run: DefragRun; readonly session: Session }) {
  return (
    <Confirmation
      title="Stop the defragmentation?"
      heading="What will happen"
      isDangerous={false}
      action={STOP_PATH}
      fields={[]}
      yes="Stop after this replica"
      back={NODES.href}
      session={session}
    >
      <p>
        {visible(
          `${run.by} has started a run on ${plural(run.total, 'replica')}. ${run.current} finishes its copy, and no other begins.`,
        )}
      </p>
    </Confirmation>
  )
}

export const startDefragAction: Action = {
  path: START_PATH,
  role: 'admin',
  async run({ services: { reader, defragmenter }, session }, form) {
    if (!isConfirmed(form)) return failure(NODES, 400, UNCONFIRMED)
    const ids = new Set(form.get('replicas')?.split(' '))
    if (ids.size > REPLICAS_MAX)
      return failure(NODES, 400, `One run takes at most ${whole(REPLICAS_MAX)} replicas.`)
    await reader.refresh()
    const [first, ...others] = storesOf(reader, ALL_STORES).filter(({ id }) => ids.has(id))
    if (first === undefined || 1 + others.length < ids.size) {
      const text = 'A replica of the preview is gone or does not respond. Preview it again.'
      return failure(NODES, 412, text)
    }
    if (defragmenter.isRunning)
      return failure(NODES, 409, 'A defragmentation is in progress: wait for it, or stop it.')
    await defragmenter.start({ name: session.grant.name, token: session.token }, [first, ...others])
    return { type: 'go', to: NODES.href }
  },
}

export const stopDefragAction: Action = {
  path: STOP_PATH,
  role: 'admin',
  async run({ services: { audit, defragmenter }, session }, form) {
    if (!isConfirmed(form)) return failure(NODES, 400, UNCONFIRMED)
    const stop = async (): Promise<void> => defragmenter.stop()
    if (defragmenter.isRunning)
      await audit.around(session.grant.name, 'stop the defragmentation', stop)
    return { type: 'go', to: NODES.href }
  },
}
