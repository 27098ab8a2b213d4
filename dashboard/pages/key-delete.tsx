// Deletes all keys with a prefix: a preview of what would go, and then rounds until none is left.

import { keysText, marked } from '../../ops/cluster-state/sizes-text.ts'
import { queryOf } from '../../server/client/bulk/list.ts'
import type { Session } from '../auth/session.ts'
import { sentence } from '../model/key-client.ts'
import { type Fields, keyFields, keyOf, keyUrl, sizeOf } from '../model/key-form.ts'
import { DELIMITER, folderOf, listUrl } from '../model/key-listing.ts'
import { wholeParam } from '../model/params.ts'
import {
  type DeletePreview,
  type DeleteRound,
  deleteRound,
  previewDelete,
} from '../model/prefix-delete.ts'
import { type Action, type Outcome, page } from '../page.ts'
import { isConfirmed } from '../views/confirmation.tsx'
import { bytes, plural, whole } from '../views/format.ts'
import { type Html, visible } from '../views/html.ts'
import { ExportButton, HiddenFields, KeyFields } from '../views/key-fields.tsx'
import { KeyName } from '../views/key-path.tsx'
import { Csrf, Notice, Panel } from '../views/layout.tsx'
import { keyAccessOf, prefixOf } from './keys.tsx'

/** `prefix` is '' until one is chosen. `root` is the prefix of the viewer's token. */
type Target = { readonly prefix: string; readonly delimiter: string; readonly root: string }
type DeleteModel = Target & {
  readonly preview: DeletePreview | null
  readonly problem: string | null
}

const PATH = '/keys/delete'
const TITLE = 'Delete keys by prefix'

export const deletePrefixPage = page<DeleteModel>({
  path: PATH,
  role: 'writer',
  scope: 'key',
  section: 'keys',
  title: () => TITLE,
  async load(context) {
    const { problem, ...target } = targetOf(context.query, context.session)
    if (target.prefix === '' || context.query.has('edit'))
      return { ...target, preview: null, problem }
    const preview = await previewDelete(await keyAccessOf(context), target)
    if ('problem' in preview)
      return { ...target, preview: null, problem: sentence(preview.problem) }
    return { ...target, preview, problem: null }
  },
  view: (model, { session, query }) => <DeletePage model={model} session={session} draft={query} />,
})

export const deletePrefixAction: Action = {
  path: PATH,
  role: 'writer',
  scope: 'key',
  async run(context, form) {
    const { services, session, traceParent } = context
    const { problem, ...target } = targetOf(form, session)
    const { prefix } = target
    const after = keyOf(form, 'after') ?? ''
    if (prefix === '' || typeof after !== 'string') {
      const model = { ...target, preview: null, problem: problem ?? 'Enter a prefix.' }
      return show(400, <DeletePage model={model} session={session} draft={form} />)
    }
    if (!isConfirmed(form)) return { type: 'go', to: previewUrl(target) }
    const what = `delete of the keys with a prefix of ${sizeOf(prefix)}`
    const work = async () => deleteRound(await keyAccessOf(context), { prefix, after }, traceParent)
    const round = await services.audit.around(session.grant.name, what, work, resultOf)
    services.folderMeter.forget()
    const deleted = round.deleted + (wholeParam(form.get('deleted'), 0, 1e15) ?? 0)
    const total = { ...round, deleted }
    if (round.problem !== null) return show(409, <BrokenOff target={target} round={total} />)
    if (round.next === null) return { type: 'go', to: `${parentUrl(target)}&deleted=${deleted}` }
    const expected = wholeParam(form.get('expected'), 1, 1e15)
    return show(
      200,
      <Progress target={target} round={total} expected={expected} session={session} />,
    )
  },
}

function targetOf(
  fields: URLSearchParams,
  session: Session,
): Target & Pick<DeleteModel, 'problem'> {
  const prefix = keyOf(fields, 'prefix') ?? ''
  const root = prefixOf(session, fields.get('prefix'))
  const place = { delimiter: fields.get('delimiter') || DELIMITER, root }
  if (typeof prefix === 'string') return { ...place, prefix, problem: null }
  return { ...place, prefix: '', problem: prefix.problem }
}

function show(status: number, body: Html): Outcome {
  return { type: 'show', status, section: 'keys', title: TITLE, body }
}

/** The outcome for the audit log. It leaves out the prefix and the reason, which may name keys. */
function resultOf({ deleted, next, problem, isUnknown }: DeleteRound): string {
  const count = `${plural(deleted, 'key')} deleted`
  if (problem === null) return `done: ${count}${next === null ? '' : ', and more remain'}`
  if (isUnknown) return `broke off: at least ${count}`
  return deleted === 0 ? 'refused' : `broke off: ${count}`
}

function previewUrl({ prefix, delimiter }: Target): string {
  return `${PATH}?${queryOf({ prefix, delimiter })}`
}

/** The list that has the prefix among its entries. */
function parentUrl({ prefix, delimiter, root }: Target): string {
  const name = prefix.endsWith(delimiter) ? prefix.slice(0, -delimiter.length) : prefix
  const parent = folderOf(name, delimiter)
  return listUrl({ prefix: parent.startsWith(root) ? parent : root, delimiter, reverse: false })
}

function confirmedFields({ prefix, delimiter }: Target): Fields {
  return [...keyFields(prefix, 'prefix'), ['delimiter', delimiter], ['sure', 'yes']]
}

function DeletePage(props: {
  readonly model: DeleteModel
  readonly session: Session
  readonly draft: URLSearchParams
}) {
  const { model, session, draft } = props
  const { preview, problem } = model
  return (
    <div class="key-task">
      <h1>{TITLE}</h1>
      {problem === null ? null : <Notice level="error">{visible(problem)}</Notice>}
      {preview === null ? (
        <PrefixForm target={model} draft={problem === null ? undefined : draft} />
      ) : (
        <Preview target={model} preview={preview} session={session} />
      )}
    </div>
  )
}

/** It is never shown beside a preview, whose button would ignore an edit of the field. */
function PrefixForm(props: {
  readonly target: Target
  readonly draft: URLSearchParams | undefined
}) {
  const { target, draft } = props
  return (
    <div class="panel">
      <form class="row" method="get" action={PATH}>
        <KeyFields name="prefix" value={target.prefix || target.root} draft={draft} hasFocus />
        <input type="hidden" name="delimiter" value={target.delimiter} />
        <button class="primary" type="submit">
          Preview
        </button>
      </form>
      <p class="dim">Nothing is deleted until you confirm the preview.</p>
    </div>
  )
}

type PreviewProps = { readonly target: Target; readonly preview: DeletePreview }

function Preview({ target, preview, session }: PreviewProps & { readonly session: Session }) {
  const { count, size, examples } = preview
  const name = <KeyName name={target.prefix} />
  const another = <a href={`${previewUrl(target)}&edit=true`}>Change the prefix</a>
  if (count.keys === 0 && !count.isPartial) {
    return (
      <Notice level="note">
        <p>
          No key begins with {name}. {another}, or{' '}
          <a href={parentUrl(target)}>go back to the keys</a>.
        </p>
      </Notice>
    )
  }
  const figure = `${count.isPartial ? 'more than ' : ''}${keysText({ ...count, bytes: 0 })}`
  const keys = `${figure} ${count.keys === 1 ? 'key' : 'keys'}`
  const expected = count.isPartial ? '' : String(count.keys)
  return (
    <>
      <Neighbours target={target} preview={preview} />
      <Panel title="This cannot be undone" class="danger">
        <p>
          This deletes <b>{keys}</b>
          {size === null ? '' : ` of ${marked(size, bytes(size.bytes))}`}: every key that begins
          with {name}.{count.isEstimate || size?.isEstimate ? ' ~ marks an estimate.' : ''}{' '}
          {another}
        </p>
        <ul class="key-examples">
          {examples.map(key => (
            <li>
              <a href={keyUrl(key)}>
                <KeyName name={key} />
              </a>
            </li>
          ))}
          {count.keys > examples.length ? (
            <li>
              <a href={listUrl({ prefix: target.prefix, delimiter: '', reverse: false })}>
                and more
              </a>
            </li>
          ) : null}
        </ul>
        <p class="dim">
          Keys are deleted in rounds, so keep the next page open until it ends. A key that is
          written meanwhile may go too.
        </p>
        <div class="buttons">
          <form method="post" action={PATH}>
            <Csrf session={session} />
            <HiddenFields fields={[...confirmedFields(target), ['expected', expected]]} />
            <button class="danger" type="submit">{`Delete ${keys}`}</button>
          </form>
          <ExportButton prefix={target.prefix} label="Export them first" session={session} />
          <a class="button" href={parentUrl(target)}>
            Cancel
          </a>
        </div>
      </Panel>
    </>
  )
}

/** Warns of a prefix that is no folder. It does so even if no other name could be listed. */
function Neighbours({ target, preview: { folder, others } }: PreviewProps) {
  const { prefix, delimiter } = target
  if (prefix.endsWith(delimiter)) return null
  return (
    <Notice level={others.length > 0 ? 'warn' : 'note'}>
      <p>
        <KeyName name={prefix} /> does not end with <KeyName name={delimiter} />, so it also matches{' '}
        {others.length === 0 ? 'any longer name' : 'longer names, such as '}
        {others.map((name, at) => (
          <>
            {at === 0 ? '' : ', '}
            <KeyName name={name} max={80} />
          </>
        ))}
        .
      </p>
      {folder === null ? null : (
        <p>
          <a href={previewUrl({ ...target, prefix: folder })}>
            Preview only the folder <KeyName name={folder} />
          </a>
        </p>
      )}
    </Notice>
  )
}

type RoundProps = { readonly target: Target; readonly round: DeleteRound }

/** assets/key-forms.js submits the form by itself. */
function Progress(
  props: RoundProps & { readonly expected: number | null; readonly session: Session },
) {
  const { target, round, expected, session } = props
  const fields: Fields = [
    ...confirmedFields(target),
    ...keyFields(round.next ?? '', 'after'),
    ['deleted', String(round.deleted)],
    ['expected', String(expected ?? '')],
  ]
  return (
    <div class="key-task">
      <h1>{TITLE}</h1>
      <Panel title="Not finished yet">
        <p role="status">
          {`${plural(round.deleted, 'key')} deleted so far. More begin with `}
          <KeyName name={target.prefix} />.
        </p>
        {expected === null ? null : (
          <progress class="wide" aria-label="Keys deleted" value={round.deleted} max={expected} />
        )}
        <form class="buttons" method="post" action={PATH} data-next-round>
          <Csrf session={session} />
          <HiddenFields fields={fields} />
          <button class="danger" type="submit">
            Continue deleting
          </button>
          <a class="button" href={previewUrl(target)}>
            Stop, and show what is left
          </a>
        </form>
      </Panel>
    </div>
  )
}

function BrokenOff({ target, round }: RoundProps) {
  const { deleted, isUnknown, problem } = round
  const count = `${whole(deleted)} ${deleted === 1 ? 'key was' : 'keys were'} deleted`
  const certain = deleted === 0 ? 'Nothing was deleted.' : `${count}, and the others remain.`
  const uncertain =
    deleted === 0 ? 'Some keys may be deleted.' : `At least ${count}, and others may remain.`
  return (
    <div class="key-task">
      <h1>{TITLE}</h1>
      <Notice level="error">
        <p>
          The delete of <KeyName name={target.prefix} /> did not finish.{' '}
          <b>{isUnknown ? uncertain : certain}</b>
        </p>
        <p>{visible(sentence(problem ?? ''))}</p>
      </Notice>
      <a class="button" href={previewUrl(target)}>
        Show what is left
      </a>
    </div>
  )
}
