// The progress of an upgrade: the cluster version that each replica supports, and the action that
// finishes it. Finishing rules out a rollback, so it needs a typed confirmation.

import { ShardglassError } from '../../server/client/clerk.ts'
import { isFinished, type UpgradeState } from '../../server/client/shardmaster/upgrade-state.ts'
import type { Session } from '../auth/session.ts'
import type { NodeView } from '../model/node-status.ts'
import { supportedVersionOf } from '../model/upgrade.ts'
import { type Action, errorText, type Outcome, type PageContext, page } from '../page.ts'
import { refusedOn } from '../views/failure.tsx'
import { plural } from '../views/format.ts'
import { visible } from '../views/html.ts'
import { Csrf, GroupTag, Notice, Panel, Table } from '../views/layout.tsx'
import { Offer } from '../views/offer.tsx'

type Progress = { readonly state: UpgradeState | null; readonly problem: string | null }
type UpgradeModel = Progress & { readonly nodes: readonly NodeView[] }

const TIMEOUT_MS = 3_000

export const upgradePage = page<UpgradeModel>({
  path: '/upgrade',
  role: 'monitor',
  section: 'nodes',
  title: () => 'Upgrade',
  async load(context) {
    const view = await context.services.reader.current()
    return { ...(await readProgress(context)), nodes: view.nodes }
  },
  json: ({ state, problem }) => ({ state, problem }),
  view: ({ state, nodes }, { session, draft }, part) => (
    <>
      <h1>Upgrade</h1>
      {part('state')}
      {state !== null && state.rules < state.newest ? (
        <Offer>
          <Finish state={state} nodes={nodes} session={session} draft={draft} />
        </Offer>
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

async function readProgress({ services, session }: PageContext): Promise<Progress> {
  try {
    const { shardmasters } = services.clients.of(session.token)
    return { state: await shardmasters.upgrade({ timeoutMs: TIMEOUT_MS }), problem: null }
  } catch (error) {
    if (!(error instanceof ShardglassError)) throw error
    const problem = `Cannot read the cluster version from the shardmasters: ${errorText(error)}`
    return { state: null, problem }
  }
}

function State({ state, nodes }: { readonly state: UpgradeState; readonly nodes: Nodes }) {
  const width = Math.max(...state.groups.map(({ members }) => members.length))
  const columns = Array.from({ length: width }, () => 'Node')
  return (
    <>
      <Notice level={isFinished(state) ? 'ok' : 'note'}>{visible(progressText(state))}</Notice>
      <Panel title="Cluster versions" note="the highest version that each replica supports">
        <Table
          label="Cluster version by group"
          head={['Group', ['Active version', 'num'], ...columns]}
        >
          {state.groups.map(({ gid, rules, members }) => (
            <tr>
              <th scope="row">
                {gid === 0 ? (
                  <a class="tag g0" href="/groups/0">
                    shardmasters
                  </a>
                ) : (
                  <GroupTag gid={gid} />
                )}
              </th>
              <td class="num">{rules ?? '–'}</td>
              {members.map(({ replica, knows: supported }) => (
                <td>{visible(memberText(`${gid}/${replica}`, supported, nodes))}</td>
              ))}
            </tr>
          ))}
        </Table>
      </Panel>
    </>
  )
}

type Nodes = readonly NodeView[]

function progressText(state: UpgradeState): string {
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

function memberText(name: string, supported: number | null, nodes: Nodes): string {
  const node = nodeOf(name, nodes)
  const title = node?.name ?? name
  if (supported !== null) return `${title}: ${supported}`
  if (node === null || node.error !== null) return `${title}: not responding`
  return `${title}: ${supportedVersionOf(node) ?? 'unknown'}, not confirmed yet`
}

function nodeOf(name: string, nodes: Nodes): NodeView | null {
  const matches = ({ status }: NodeView): boolean => `${status?.gid}/${status?.replica}` === name
  return nodes.find(matches) ?? null
}

/** The text that the user must type to confirm. */
function confirmationOf({ newest }: UpgradeState): string {
  return `version ${newest}`
}

function isConfirmed(form: URLSearchParams, state: UpgradeState): boolean {
  return form.get('confirm')?.trim() === confirmationOf(state)
}

function Finish(props: {
  readonly state: UpgradeState
  readonly nodes: Nodes
  readonly session: Session
  readonly draft: URLSearchParams | undefined
}) {
  const { state, nodes, session, draft } = props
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
            <input
              type="checkbox"
              name="without"
              value={name}
              checked={draft?.has('without', name)}
            />
            {visible(
              ` ${nodeOf(name, nodes)?.name ?? name} is permanently lost: do not wait for it`,
            )}
          </label>
        ))}
        <label>
          {`Type “${confirmationOf(state)}” to confirm`}
          <input
            name="confirm"
            value={draft?.get('confirm') ?? ''}
            required
            autocomplete="off"
            pattern={`\\s*${confirmationOf(state)}\\s*`}
          />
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
    const failed = (status: number, problem: string): Promise<Outcome> =>
      refusedOn(
        upgradePage,
        { ...context, draft: form },
        { status, text: `The upgrade was not finished. ${problem}` },
      )
    const { state, problem } = await readProgress(context)
    if (state === null) return failed(503, problem ?? '')
    if (!isConfirmed(form, state)) return failed(400, `Type “${confirmationOf(state)}” to confirm.`)
    const without = form.getAll('without')
    const lost = without.length === 0 ? '' : ` without ${without.join(', ')}`
    const { shardmasters } = services.clients.of(session.token)
    try {
      await services.audit.around(
        session.grant.name,
        `finish the upgrade to cluster ${confirmationOf(state)}${lost}`,
        () => shardmasters.finishUpgrade(without),
      )
    } catch (error) {
      if (!(error instanceof ShardglassError)) throw error
      return failed(error.status ?? 503, errorText(error))
    }
    await services.reader.refresh()
    return { type: 'go', to: '/upgrade' }
  },
}
