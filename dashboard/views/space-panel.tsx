// The disk space that a defragmentation would free, and the progress of one.

import type { Child } from 'hono/jsx'
import { type DefragRun, resultText } from '../model/defragmenter.ts'
import { sentence } from '../model/machines.ts'
import { isWorthCopying, reclaimableOf, type Store, type StoreFilter } from '../model/stores.ts'
import { linkTo } from '../model/time-range.ts'
import { Folded } from './folded.tsx'
import { bytes, plural } from './format.ts'
import { visible } from './html.ts'
import { Empty, Panel, Table } from './layout.tsx'

export const DEFRAG_PATH = '/defragment'
/** The panel's anchor on the Nodes page. */
export const SPACE_ID = 'space'

const STORES_SHOWN = 6
/** The table is sent again whenever it changes. */
const STORES_MAX = 200
const FAILURES_SHOWN = 5

/** `children` is the live `SpaceState`. The button stays outside it, since viewers share parts. */
export function SpacePanel(
  props: StoreFilter & {
    readonly stores: readonly Store[]
    readonly children?: Child
  },
) {
  const { gid, machine, stores, children } = props
  return (
    <div id={SPACE_ID}>
      <Panel title="Disk space" note="deletes and moves leave free pages in a store" class="upkeep">
        <div class="upkeep-row">
          {children}
          {stores.length > 0 && (
            <a class="button" href={linkTo(DEFRAG_PATH, { gid, machine })}>
              Defragment…
            </a>
          )}
        </div>
      </Panel>
    </div>
  )
}

export function SpaceState(props: {
  readonly stores: readonly Store[]
  readonly run: DefragRun | null
}) {
  const { stores, run } = props
  const worthy = stores.filter(isWorthCopying)
  const listed = [...new Set([...stores.filter(isCopying), ...worthy])]
  return (
    <>
      {run !== null && <Progress {...run} />}
      {worthy.length > 0 ? (
        <p>
          A defragmentation would free <b>{bytes(reclaimableOf(worthy))}</b>
          {` on ${plural(worthy.length, 'replica')}.`}
        </p>
      ) : (
        <Empty>
          {stores.length === 0
            ? 'No replica that responds keeps its data on disk.'
            : 'No replica that responds has enough free pages to be worth a defragmentation.'}
        </Empty>
      )}
      {listed.length > 0 && (
        <StoreTable
          stores={listed.slice(0, STORES_MAX)}
          limit={STORES_SHOWN}
          heading="Defragmented"
          last={defragText}
        />
      )}
      {listed.length > STORES_MAX && (
        <Empty>{`For the other ${listed.length - STORES_MAX}, choose a group or a machine above.`}</Empty>
      )}
    </>
  )
}

export function StoreTable(props: {
  readonly stores: readonly Store[]
  readonly limit: number
  /** The heading and the cells of the last column. */
  readonly heading: string
  readonly last: (store: Store) => Child
}) {
  const { stores, limit, heading, last } = props
  const table = (some: readonly Store[]) => (
    <Table
      label={some[0] === stores[0] ? 'Stores' : 'Further stores'}
      head={['Replica', ['On disk', 'num'], ['Would free', 'num'], heading]}
    >
      {some.map(store => (
        <tr>
          <th scope="row">
            <a href={`/groups/${store.gid}`}>{visible(store.name)}</a>
          </th>
          <td class="num">{bytes(store.diskBytes)}</td>
          <td class="num">{bytes(store.reclaimableBytes)}</td>
          <td>{last(store)}</td>
        </tr>
      ))}
    </Table>
  )
  return (
    <div class="stores">
      <Folded items={stores} shown={limit} view={table} />
    </div>
  )
}

export function isCopying({ defrag }: Store): boolean {
  return defrag?.state === 'running'
}

function defragText({ defrag }: Store): string {
  if (defrag === null) return 'not since its start'
  if (defrag.state === 'running') return `now: ${bytes(defrag.copiedBytes)} copied`
  if (defrag.state === 'failed') return visible(`failed: ${defrag.error}`)
  return `from ${bytes(defrag.beforeBytes)} to ${bytes(defrag.afterBytes)}`
}

function Progress(run: DefragRun) {
  const { by, total, done, failures, current, isStopped, freedBytes } = run
  const ended = done + failures.length
  const stops = isStopped ? ' The run stops after this replica.' : ''
  return (
    <>
      {current === null ? (
        <p>{visible(`The last run, by ${by}, ${resultText(run)}.`)}</p>
      ) : (
        <p>
          <progress max={total} value={ended} aria-label="Replicas defragmented" />{' '}
          <b>{visible(`Defragmenting ${current}`)}</b>
          {`, replica ${ended + 1} of ${total}; ${bytes(freedBytes)} freed so far.${stops}`}{' '}
          {!isStopped && <a href={DEFRAG_PATH}>An admin can stop it.</a>}
        </p>
      )}
      <Folded
        items={failures}
        shown={FAILURES_SHOWN}
        view={some =>
          some.map(({ name, error }) => (
            <p class="warn">{visible(sentence(`${name}: ${error}`))}</p>
          ))
        }
      />
    </>
  )
}
