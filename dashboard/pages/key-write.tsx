// Handles the forms that write and delete a key.

import { type KeyOperation, type KeyResult, runKeyOperation } from '../model/key-client.ts'
import {
  type FieldValue,
  keyFields,
  keyOf,
  keyUrl,
  operationOf,
  sizeOf,
  typedValue,
} from '../model/key-form.ts'
import type { Action, Outcome, PageContext } from '../page.ts'
import { Confirmation, isConfirmed } from '../views/confirmation.tsx'
import { bytes } from '../views/format.ts'
import { cut, visible } from '../views/html.ts'
import { EMPTY_MODEL, Keys, keyAccessOf, loadKey, readKey } from './keys.tsx'

/** Fits a value of 1 MiB, percent-encoded at three characters per byte. */
export const VALUE_FORM_BYTES_MAX = 3.5 * 1024 * 1024

export const writeAction: Action = {
  path: '/keys',
  role: 'writer',
  scope: 'key',
  bytesMax: VALUE_FORM_BYTES_MAX,
  async run(context, form) {
    const key = keyOf(form)
    if (key === null) return showRejection(context, null, { text: 'Enter a key.', status: 400 })
    if (typeof key !== 'string')
      return showRejection(context, null, { text: key.problem, status: 400 })
    const operation = operationOf(key, form)
    const draft = draftOf(form)
    if ('problem' in operation)
      return showRejection(context, key, { text: operation.problem, status: 400, draft })
    if (operation.op === 'delete' && !isConfirmed(form)) return confirmDelete(context, operation)
    const result = await writeKey(context, operation)
    if (result.problem === null) return showWritten(operation, form)
    return showRejection(context, key, { text: failureText(result), status: 409, draft })
  },
}

/** Runs a write with the viewer's token, and records it in the audit log. */
export async function writeKey(context: PageContext, operation: KeyOperation): Promise<KeyResult> {
  const { services, session, traceParent } = context
  const { op, key } = operation
  const what = `${op} of a key of ${sizeOf(key)}`
  const work = async () =>
    runKeyOperation({ ...operation, traceParent }, await keyAccessOf(context))
  const result = await services.audit.around(session.grant.name, what, work, resultOf)
  if (result.problem === null)
    services.written.note(key, op === 'delete' ? null : result.version, result.place)
  return result
}

export function showWritten({ op, key }: KeyOperation, form: URLSearchParams): Outcome {
  return { type: 'go', to: `${keyUrl(key, form.get('as') === 'hex' ? 'hex' : 'text')}&did=${op}` }
}

export function failureText({ problem, isUnknown }: KeyResult): string {
  const advice = isUnknown
    ? 'It may still take effect: check before you retry.'
    : 'Nothing was changed.'
  return `${problem} ${advice}`
}

export function draftOf(form: URLSearchParams): FieldValue | null {
  const draft = { text: typedValue(form), form: form.get('as') === 'hex' ? 'hex' : 'text' } as const
  return form.get('op') === 'delete' || draft.text === '' ? null : draft
}

/** Asks for confirmation, and names the size and version of the value to be deleted. */
async function confirmDelete(context: PageContext, operation: KeyOperation): Promise<Outcome> {
  const { key, condition = '' } = operation
  const found = await readKey(context, key)
  if (found.isAbsent)
    return showRejection(context, key, { text: 'There is nothing to delete.', status: 409 })
  const value =
    found.value === null
      ? 'its value'
      : `its value of ${bytes(found.value.length)}, version ${found.version}`
  const body = (
    <Confirmation
      title="Delete this key?"
      action="/keys"
      fields={[...keyFields(key), ['op', 'delete'], ['condition', condition || 'any']]}
      yes="Delete key"
      back={keyUrl(key)}
      session={context.session}
    >
      <p>
        <code class="key">{cut(visible(key), 400)}</code>
        {` will be deleted, with ${value}.`}
      </p>
    </Confirmation>
  )
  return { type: 'show', status: 200, section: 'keys', title: 'Delete a key', body }
}

/** The outcome for the audit log, which names the shard because keys may be private. */
function resultOf({ problem, place, isUnknown }: KeyResult): string {
  const where = place.shard === null ? '' : ` in shard ${place.shard} of group ${place.group}`
  if (problem === null) return `done${where}`
  return isUnknown ? `no clear answer${where}: it may take effect yet` : `refused${where}`
}

type Rejection = {
  readonly text: string
  readonly status: number
  readonly draft?: FieldValue | null
}

async function showRejection(
  context: PageContext,
  key: string | null,
  { text, status, draft = null }: Rejection,
): Promise<Outcome> {
  const model = key === null ? EMPTY_MODEL : await loadKey(context, key)
  const notice = { level: 'bad', text } as const
  const body = <Keys model={{ ...model, notice, draft }} session={context.session} />
  return { type: 'show', status, section: 'keys', title: 'Keys', body }
}
