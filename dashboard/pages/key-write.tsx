// Handles the forms that write and delete a key.

import { type KeyOperation, type KeyResult, runKeyOperation } from '../model/key-client.ts'
import { type Fields, keyFields, keyOf, keyUrl, operationOf, sizeOf } from '../model/key-form.ts'
import type { Action, Outcome, PageContext } from '../page.ts'
import { Confirmation, fieldsIn, isConfirmed } from '../views/confirmation.tsx'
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
    const reject = (status: number, text: string) =>
      showRejection(context, typeof key === 'string' ? key : null, { text, status, draft: form })
    if (typeof key !== 'string') return reject(400, key?.problem ?? 'Enter a key.')
    const operation = operationOf(key, form)
    if ('problem' in operation) return reject(400, operation.problem)
    if ((operation.op === 'delete' || operation.op === 'puthash') && !isConfirmed(form)) {
      const found = await readKey(context, key)
      if (!found.isAbsent) return confirmLoss(context, { operation, found, form })
      if (operation.op === 'delete') return reject(409, 'There is nothing to delete.')
    }
    const result = await writeKey(context, operation)
    return result.problem === null ? showWritten(operation, form) : reject(409, failureText(result))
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

/** Asks before a delete or a PutHash, and names the size and version of the value that is lost. */
function confirmLoss(
  { session }: PageContext,
  asked: {
    readonly operation: KeyOperation
    readonly found: KeyResult
    readonly form: URLSearchParams
  },
): Outcome {
  const { operation, found, form } = asked
  const { key, op, condition } = operation
  const value =
    found.value === null
      ? 'its value'
      : `its value of ${bytes(found.value.length)}, version ${found.version}`
  const isDelete = op === 'delete'
  const fields: Fields = isDelete
    ? [...keyFields(key), ['op', op], ['condition', condition || 'any']]
    : fieldsIn(form)
  const title = isDelete ? 'Delete this key?' : 'Replace the value with a hash?'
  const body = (
    <Confirmation
      title={title}
      action="/keys"
      fields={fields}
      yes={isDelete ? 'Delete key' : 'Store the hash'}
      back={keyUrl(key)}
      session={session}
    >
      <p>
        <code class="key">{cut(visible(key), 400)}</code>
        {isDelete
          ? ` will be deleted, with ${value}.`
          : ` will lose ${value}, and hold a hash of that value and yours.`}
      </p>
    </Confirmation>
  )
  return { type: 'show', status: 200, section: 'keys', title, body }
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
  readonly draft: URLSearchParams
}

async function showRejection(
  context: PageContext,
  key: string | null,
  { text, status, draft }: Rejection,
): Promise<Outcome> {
  const model = key === null ? EMPTY_MODEL : await loadKey(context, key)
  const notice = { level: 'error', text } as const
  const body = <Keys model={{ ...model, notice, draft }} session={context.session} />
  return { type: 'show', status, section: 'keys', title: 'Keys', body }
}
