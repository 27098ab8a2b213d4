// Disaster recovery of one group, of the shardmasters, or of all that lack a majority: the preview of
// `shardctl recover`, and the lost shards. Nothing here can be undone, so each action needs a typed
// confirmation.

import { createHash } from 'node:crypto'
import { clusterProcedure } from '../../ops/procedures/recovery/cluster-recovery.ts'
import type { ClusterAccess } from '../../ops/procedures/recovery/cluster-state.ts'
import { lostIn, reopenShards } from '../../ops/procedures/recovery/group-recovery.ts'
import {
  type Paragraph,
  type Procedure,
  type ProcedureResult,
  plainText,
} from '../../ops/procedures/recovery/procedure.ts'
import { chooseRecovery } from '../../ops/procedures/recovery/recovery-choice.ts'
import type { RecoveryRefusal } from '../../ops/procedures/recovery/recovery-preview.ts'
import { ShardglassError } from '../../server/client/clerk.ts'
import { sentence } from '../model/machines.ts'
import { nextStepsOf } from '../model/next-steps.ts'
import { wholeParam } from '../model/params.ts'
import { remediesIn } from '../model/remedies.ts'
import { type Action, errorText, Missing, type Outcome, type PageContext, page } from '../page.ts'
import { Advice, Links } from '../views/advice.tsx'
import { refusedOn } from '../views/failure.tsx'
import { ranges } from '../views/format.ts'
import { visible } from '../views/html.ts'
import { Csrf, Notice, Panel, Table } from '../views/layout.tsx'
import { NextStepsPanel } from '../views/next-steps.tsx'

/** A group's id, 0 for the shardmasters, or all groups that lack a majority. */
type Scope = number | 'all'

type RecoveryModel = {
  readonly gid: Scope
  readonly recovery: Procedure | RecoveryRefusal
  readonly lost: readonly number[]
  /** Why nothing is offered until the operator has checked the other machines; else null. */
  readonly doubt: string | null
}

/** Below the limit for a configuration's reason, because the procedure adds text of its own. */
const REASON_MAX = 150
const CHANGED = 'The cluster has changed since the preview: read it again below.'

export const recoveryPage = page<RecoveryModel>({
  path: '/groups/{gid}/recovery',
  role: 'admin',
  section: 'nodes',
  title: ({ gid }) => titleOf(gid),
  async load(context) {
    const gid = gidIn(context.params.gid)
    if (gid === null) return new Missing(404, 'The group number must be 0 or greater.')
    const doubt = context.services.reader.health.doubt()?.text
    if (doubt !== undefined && context.query.get('others') !== 'off')
      return { gid, recovery: { type: 'refused', detail: doubt }, lost: [], doubt }
    const recovery = await procedureOf(context, gid).catch(asRefusal)
    return { gid, recovery, lost: await lostShardsOf(context, gid), doubt: null }
  },
  json: ({ gid, recovery, lost }) => ({
    gid,
    preview: recovery.type === 'procedure' ? recovery.json : null,
    refusal: recovery.type === 'refused' ? recovery.detail : null,
    lost,
  }),
  view: ({ gid, recovery, lost, doubt }, context) => (
    <div class="recovery">
      <h1>{titleOf(gid)}</h1>
      <p class="dim">
        A last resort for lost disks: it can lose acknowledged writes, and cannot be undone.
      </p>
      {recovery.type === 'refused' ? (
        <Notice level={doubt === null ? 'note' : 'warn'}>
          <Advice text={doubt ?? `No recovery to preview: ${recovery.detail}`} />
        </Notice>
      ) : (
        <Panel title={recovery.title} note="a preview: nothing has changed yet" class="danger">
          <Preview procedure={recovery} />
          <Confirm
            verb="recover"
            gid={gid}
            consequences={recovery.consequences}
            label={recovery.title}
            context={context}
          />
        </Panel>
      )}
      {doubt !== null && (
        <>
          <p>
            The others may still serve clients. Check each of them without relying on this machine's
            network. If their disks exist, start them instead: nothing is lost then.
          </p>
          <p>
            <a class="button" href={`/groups/${gid}/recovery?others=off`}>
              They are switched off
            </a>
          </p>
        </>
      )}
      {lost.length === 0 ? null : (
        <Panel title="Lost shards" class="danger">
          <p>
            {`No group has the keys of ${lost.length === 1 ? 'shard' : 'shards'} ${ranges(lost)}, so requests for them fail. A reopened shard starts empty; restore its keys afterwards if you have a backup.`}
          </p>
          <Confirm
            verb="reopen"
            gid={gid}
            consequences={lost}
            label="Reopen empty"
            context={context}
          />
        </Panel>
      )}
      {recovery.type === 'refused' && (
        <NextStepsPanel steps={nextStepsOf(context.services.reader)} />
      )}
      <Back gid={gid} />
    </div>
  ),
})

function Back({ gid }: { readonly gid: Scope }) {
  return (
    <p>
      {gid === 'all' ? (
        <a href="/">Back to the overview</a>
      ) : (
        <a href={`/groups/${gid}`}>Back to the group</a>
      )}
    </p>
  )
}

function Preview({ procedure }: { readonly procedure: Procedure }) {
  const [head = [], ...rows] = procedure.table
  const preconditions: readonly Paragraph[] = procedure.lines.filter(
    line => typeof line !== 'string' && line.type === 'precondition',
  )
  const [situation = '', ...effects] = procedure.lines.filter(line => !preconditions.includes(line))
  return (
    <>
      <p>{emphasizeLosses(situation)}</p>
      {rows.length === 0 ? null : (
        <Table label="What is left" head={[...head]}>
          {rows.map(row => (
            <tr>
              {row.map(cell => (
                <td>{visible(cell)}</td>
              ))}
            </tr>
          ))}
        </Table>
      )}
      {effects.length > 0 && <h3>What happens</h3>}
      <ul>
        {effects.map(line => (
          <li>
            {emphasizeLosses(line)}
            <Links links={remediesIn(plainText(line))} />
          </li>
        ))}
      </ul>
      {preconditions.map(line => (
        <Notice level="warn">{visible(plainText(line))}</Notice>
      ))}
    </>
  )
}

function emphasizeLosses(line: Paragraph) {
  if (typeof line === 'string' || line.type !== 'loss') return visible(plainText(line))
  return [visible(line.before), <b class="bad">{visible(line.loss)}</b>, visible(line.after)]
}

type Verb = 'recover' | 'reopen'

function Confirm(props: {
  readonly verb: Verb
  readonly gid: Scope
  readonly consequences: unknown
  readonly label: string
  readonly context: PageContext
}) {
  const { verb, gid, consequences, label } = props
  const { session, query, draft } = props.context
  const confirmation = confirmationOf(verb, gid)
  return (
    <form class="stack" method="post" action={`/recovery/${verb}`}>
      <Csrf session={session} />
      <input type="hidden" name="gid" value={gid} />
      <input type="hidden" name="terms" value={digestOf(consequences)} />
      <input type="hidden" name="others" value={query.get('others') ?? ''} />
      <label>
        Reason, for the history (optional)
        <input
          name="reason"
          value={draft?.get('reason') ?? ''}
          maxlength={REASON_MAX}
          autocomplete="off"
        />
      </label>
      <label>
        {`Type “${confirmation}” to confirm`}
        <input name="confirm" required autocomplete="off" pattern={`\\s*${confirmation}\\s*`} />
      </label>
      <div class="buttons">
        <button class="danger" type="submit">
          {label}
        </button>
      </div>
    </form>
  )
}

function procedureOf(context: PageContext, gid: Scope): Promise<Procedure | RecoveryRefusal> {
  const access = accessOf(context)
  return gid === 'all' ? clusterProcedure(access) : chooseRecovery(access, gid)
}

export const recoverAction = confirmedAction('recover', procedureOf)

export const reopenAction = confirmedAction('reopen', async (context, gid) => {
  const lost = await lostShardsOf(context, gid)
  return {
    type: 'procedure',
    title: `Reopen shards ${ranges(lost)}`,
    consequences: lost,
    async run({ reason }) {
      const left = await reopenShards(accessOf(context), lost, reason)
      if (left.length === 0) return { type: 'done', lines: ['The shards are served again, empty.'] }
      return {
        type: 'decided',
        lines: [`Shards ${ranges(left)} reopen when their group has caught up.`],
      }
    },
  }
})

type Prepare = (
  context: PageContext,
  gid: Scope,
) => Promise<Pick<Procedure, 'type' | 'title' | 'consequences' | 'run'> | RecoveryRefusal>

/** An action that prepares the procedure again, and runs it only if it matches the preview. */
function confirmedAction(verb: Verb, prepare: Prepare): Action {
  return {
    path: `/recovery/${verb}`,
    role: 'admin',
    async run(context, form) {
      const { services, session } = context
      const refuse = (status: number, text: string) => failed(context, form, status, text)
      const gid = gidIn(form.get('gid'))
      if (gid === null) return refuse(400, 'The group number must be 0 or greater.')
      if (form.get('confirm')?.trim() !== confirmationOf(verb, gid))
        return refuse(400, `Type “${confirmationOf(verb, gid)}” to confirm.`)
      const reason = form.get('reason') ?? ''
      if (reason.length > REASON_MAX)
        return refuse(400, `The reason is limited to ${REASON_MAX} characters.`)
      let progress = ''
      const onDecided = () => {
        progress = 'The recovery has begun, and then: '
      }
      try {
        const step = await prepare(context, gid)
        if (step.type === 'refused') return refuse(409, step.detail)
        if (digestOf(step.consequences) !== form.get('terms')) return refuse(409, CHANGED)
        const result = await services.audit.around(
          session.grant.name,
          step.title.toLowerCase(),
          () => step.run({ reason, onDecided }),
          ({ type }) => type,
        )
        await services.reader.refresh()
        if (result.type === 'refused') return refuse(409, result.detail)
        return outcomeOf(context, gid, result)
      } catch (error) {
        if (!(error instanceof ShardglassError)) throw error
        return refuse(error.status ?? 503, progress + errorText(error))
      }
    },
  }
}

function outcomeOf(
  { services }: PageContext,
  gid: Scope,
  result: Exclude<ProcedureResult, RecoveryRefusal>,
): Outcome {
  const steps = nextStepsOf(services.reader, { isJustRecovered: result.steps !== undefined })
  const body = (
    <div class="recovery">
      <h1>{titleOf(gid)}</h1>
      {result.lines.map((line, index) => (
        <Notice level={result.type === 'done' && index === 0 ? 'ok' : 'warn'}>
          <Advice text={sentence(line)} />
        </Notice>
      ))}
      <NextStepsPanel steps={steps} />
      {services.reader.fleet.isManaged && (
        <p>
          <a href="/machines">Follow the repair under Machines</a>
        </p>
      )}
      <Back gid={gid} />
    </div>
  )
  return { type: 'show', status: 200, section: 'nodes', title: titleOf(gid), body }
}

/** Shows the preview as it is now, with the reason that was typed. */
function failed(
  context: PageContext,
  form: URLSearchParams,
  status: number,
  text: string,
): Promise<Outcome> {
  const again = { ...context, params: { gid: form.get('gid') ?? '' }, query: form, draft: form }
  return refusedOn(recoveryPage, again, { status, text: `The recovery was not completed. ${text}` })
}

async function lostShardsOf({ services }: PageContext, gid: Scope): Promise<readonly number[]> {
  const { nodes } = await services.reader.current()
  return lostIn(
    nodes.filter(one => one.error === null && (gid === 'all' || one.status?.gid === gid)),
  )
}

function accessOf({ services, session: { token } }: PageContext): ClusterAccess {
  return { shardmasters: services.clients.of(token).shardmasters, token }
}

function asRefusal(error: unknown): RecoveryRefusal {
  if (!(error instanceof ShardglassError)) throw error
  const advice =
    'The shardmasters come first: start them, with empty directories if all disks are lost.'
  return {
    type: 'refused',
    detail: error.code === 'timeout' ? `${errorText(error)} ${advice}` : errorText(error),
  }
}

function gidIn(text: string | null | undefined): Scope | null {
  return text === 'all' ? text : wholeParam(text, 0, 2 ** 31 - 1)
}

function titleOf(gid: Scope): string {
  if (gid === 'all') return 'Recovery of the cluster'
  return gid === 0 ? 'Recovery of the shardmasters' : `Recovery of group ${gid}`
}

function confirmationOf(verb: Verb, gid: Scope): string {
  if (verb === 'reopen') return 'reopen empty'
  if (gid === 'all') return 'recover cluster'
  return gid === 0 ? 'recover shardmasters' : `recover group ${gid}`
}

function digestOf(consequences: unknown): string {
  return createHash('sha256').update(JSON.stringify(consequences)).digest('hex')
}
