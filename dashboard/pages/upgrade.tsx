// An upgrade: which replica knows what, whom the newest rules wait for, and the word that ends the way
// back. What cannot be undone is said before, and has to be typed.

import { ShardglassError } from '../../server/client/clerk.ts'
import { isFinished, type UpgradeState } from '../../server/client/upgrade-state.ts'
import { hasRole } from '../auth/gate.ts'
import type { Session } from '../auth/session.ts'
import type { ClusterView } from '../model/cluster-reader.ts'
import type { NodeView } from '../model/node-status.ts'
import { firstReleaseLeader, supportedVersionOf } from '../model/upgrade.ts'
import { type Action, errorText, type Outcome, type PageContext, page } from '../page.ts'
import { plural } from '../views/format.ts'
import type { Html } from '../views/html.ts'
import { visible } from '../views/html.ts'
import { Csrf, GroupTag, Notice, Panel, Table } from '../views/layout.tsx'

type Stand = { readonly state: UpgradeState | null; readonly problem: string | null }
type UpgradeModel = Stand & { readonly nodes: readonly NodeView[] }

const ASK_MS = 3_000

export const upgradePage = page<UpgradeModel>({
  path: '/upgrade',
  role: 'monitor',
  section: 'nodes',
  title: () => 'Upgrade',
  async load(context) {
    const view = await context.services.reader.current()
    return { ...(await standOf(context, view)), nodes: view.nodes }
  },
  json: ({ state, problem }) => ({ state, problem }),
  view: ({ state, nodes }, { session }, part) => (
    <>
      <h1>Upgrade</h1>
      {part('state')}
      {state !== null && state.rules < state.newest && hasRole(session, 'admin') ? (
        <Finish state={state} nodes={nodes} session={session} />
      ) : null}
    </>
  ),
  parts: {
    state: ({ state, problem, nodes }) =>
      state === null ? (
        <Notice level="warn">{visible(problem ?? '')}</Notice>
      ) : (
        <State state={state} nodes={nodes} />
      ),
  },
})

async function standOf({ services, session }: PageContext, view: ClusterView): Promise<Stand> {
  const first = firstReleaseLeader(view.nodes)
  if (first !== null) {
    const problem = `${first.name} leads the shardmasters and runs the first release, which does not support cluster versions: start the new release there.`
    return { state: null, problem }
  }
  try {
    const { shardmasters } = services.clients.of(session.token)
    return { state: await shardmasters.upgrade({ timeoutMs: ASK_MS }), problem: null }
  } catch (error) {
    if (!(error instanceof ShardglassError)) throw error
    return { state: null, problem: errorText(error) }
  }
}

function State({ state, nodes }: { readonly state: UpgradeState; readonly nodes: Nodes }) {
  const width = Math.max(...state.groups.map(({ members }) => members.length))
  const places = Array.from({ length: width }, (_, replica) => `Replica ${replica}`)
  return (
    <>
      <Notice level={isFinished(state) ? 'ok' : 'note'}>{visible(standText(state))}</Notice>
      <Panel title="Cluster versions" note="the highest version that each replica supports">
        <Table
          label="Cluster version by group"
          head={['Group', ['Active version', 'num'], ...places]}
        >
          {state.groups.map(({ gid, rules, members }) => (
            <tr>
              <th scope="row">
                {gid === 0 ? <a href="/groups/0">masters</a> : <GroupTag gid={gid} />}
              </th>
              <td class="num">{rules ?? '–'}</td>
              {members.map(({ replica, knows }) => (
                <td>{visible(memberText(`${gid}/${replica}`, knows, nodes))}</td>
              ))}
            </tr>
          ))}
        </Table>
      </Panel>
    </>
  )
}

type Nodes = readonly NodeView[]

function standText(state: UpgradeState): string {
  const { rules, newest, waitsFor, isHeld, startsInMs } = state
  if (isFinished(state))
    return `All groups are at cluster version ${rules}, the newest that this release supports.`
  if (rules === newest) return `Cluster version ${newest} is active; groups follow within seconds.`
  const head = `The cluster is at version ${rules}; this release supports version ${newest}.`
  if (waitsFor.length > 0)
    return `${head} The upgrade is waiting for ${plural(waitsFor.length, 'replica')}: start the new release there.`
  if (isHeld) return `${head} All replicas support it; the upgrade is on hold (--hold-upgrade).`
  const when = startsInMs === null ? 'an hour' : `${Math.ceil(startsInMs / 60_000)} min`
  return `${head} All replicas support it; it activates automatically in ${when}.`
}

function memberText(name: string, knows: number | null, nodes: Nodes): string {
  const node = nodeOf(name, nodes)
  const title = node?.name ?? name
  if (knows !== null) return `${title}: ${knows}`
  if (node === null || node.error !== null) return `${title}: not responding`
  return `${title}: ${supportedVersionOf(node) ?? 'unknown'}, not confirmed yet`
}

function nodeOf(name: string, nodes: Nodes): NodeView | null {
  const isIt = ({ status }: NodeView): boolean => `${status?.gid}/${status?.replica}` === name
  return nodes.find(isIt) ?? null
}

/** What has to be typed. */
function wordOf({ newest }: UpgradeState): string {
  return `version ${newest}`
}

/** Also accepts "rules N", the confirmation that earlier releases asked for. */
function isConfirmed(form: URLSearchParams, state: UpgradeState): boolean {
  return [wordOf(state), `rules ${state.newest}`].includes((form.get('confirm') ?? '').trim())
}

function Finish(props: {
  readonly state: UpgradeState
  readonly nodes: Nodes
  readonly session: Session
}) {
  const { state, nodes, session } = props
  const { newest, waitsFor } = state
  const isUp = (name: string): boolean => nodeOf(name, nodes)?.error === null
  const running = waitsFor.filter(isUp).map(name => nodeOf(name, nodes)?.name ?? name)
  if (running.length > 0) {
    const text = `It can be finished once the new release runs on ${running.join(', ')}.`
    return <Panel title="Finish the upgrade">{visible(text)}</Panel>
  }
  return (
    <Panel title="Finish the upgrade" class="danger">
      <ul>
        <li>{`All groups switch to cluster version ${newest} within seconds and keep serving requests.`}</li>
        <li>
          Older releases do not start on this data afterwards: this cannot be undone. Until then,
          every replica can be rolled back to the previous release.
        </li>
      </ul>
      <form class="stack" method="post" action="/upgrade/finish">
        <Csrf session={session} />
        {waitsFor.map(name => (
          <label>
            <input type="checkbox" name="without" value={name} />
            {visible(
              ` ${nodeOf(name, nodes)?.name ?? name} is permanently lost: do not wait for it`,
            )}
          </label>
        ))}
        <label>
          {`Type “${wordOf(state)}” to confirm`}
          <input name="confirm" required autocomplete="off" pattern={`\\s*${wordOf(state)}\\s*`} />
        </label>
        <div class="buttons">
          <button class="danger" type="submit">
            Finish the upgrade
          </button>
        </div>
      </form>
    </Panel>
  )
}

export const finishUpgradeAction: Action = {
  path: '/upgrade/finish',
  role: 'admin',
  async run(context, form) {
    const { services, session } = context
    const { state, problem } = await standOf(context, await services.reader.current())
    if (state === null) return notDone(503, problem ?? '')
    if (!isConfirmed(form, state)) return notDone(400, `Type “${wordOf(state)}” to confirm.`)
    const without = form.getAll('without')
    const lost = without.length === 0 ? '' : ` without ${without.join(', ')}`
    const { shardmasters } = services.clients.of(session.token)
    try {
      await services.audit.around(
        session.grant.name,
        `finish the upgrade to cluster ${wordOf(state)}${lost}`,
        () => shardmasters.finishUpgrade(without),
      )
    } catch (error) {
      if (!(error instanceof ShardglassError)) throw error
      return notDone(error.status ?? 503, errorText(error))
    }
    await services.reader.refresh()
    return { type: 'go', to: '/upgrade' }
  },
}

function notDone(status: number, text: string): Outcome {
  const body: Html = (
    <>
      <h1>The upgrade was not finished</h1>
      <Notice level="warn">{visible(text)}</Notice>
      <p>
        <a href="/upgrade">Back</a>
      </p>
    </>
  )
  return { type: 'show', status, section: 'nodes', title: 'Request failed', body }
}
