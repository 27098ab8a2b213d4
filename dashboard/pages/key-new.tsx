// The form that creates a key. Its put requires that the key is absent, so it overwrites nothing.

import type { Session } from '../auth/session.ts'
import { keyFields, keyOf, keyUrl, operationOf, typedField } from '../model/key-form.ts'
import { DELIMITER, listUrl } from '../model/key-listing.ts'
import { type Action, type Outcome, page } from '../page.ts'
import { type Html, visible } from '../views/html.ts'
import { HiddenFields, KeyFields, TtlField, ValueFields } from '../views/key-fields.tsx'
import { KeyName } from '../views/key-path.tsx'
import { Csrf, Notice } from '../views/layout.tsx'
import { failureText, showWritten, VALUE_FORM_BYTES_MAX, writeKey } from './key-write.tsx'
import { prefixOf } from './keys.tsx'

/** `prefix` is the folder from which the form was opened. */
type NewKeyModel = { readonly prefix: string }

const TITLE = 'New key'

export const newKeyPage = page<NewKeyModel>({
  path: '/keys/new',
  role: 'writer',
  scope: 'key',
  section: 'keys',
  title: () => TITLE,
  load: async ({ query, session }) => ({ prefix: startOf(query, session) }),
  view: (model, { session }) => <NewKey model={model} session={session} problem={null} />,
})

export const createKeyAction: Action = {
  path: '/keys/new',
  role: 'writer',
  scope: 'key',
  bytesMax: VALUE_FORM_BYTES_MAX,
  async run(context, form) {
    const { session } = context
    const key = keyOf(form)
    const model = { prefix: startOf(form, session) }
    const reject = (status: number, problem: Html): Outcome => {
      const body = <NewKey model={model} session={session} problem={problem} draft={form} />
      return { type: 'show', status, section: 'keys', title: TITLE, body }
    }
    if (typeof key !== 'string') return reject(400, key?.problem ?? 'Enter a key.')
    if (key === model.prefix && key.endsWith(DELIMITER))
      return reject(400, 'Add a name for the key after that of its folder.')
    const put = new URLSearchParams(form)
    put.set('op', 'put')
    put.set('condition', '*')
    const operation = operationOf(key, put)
    if ('problem' in operation) return reject(400, visible(operation.problem))
    const result = await writeKey(context, operation)
    if (result.problem === null) return showWritten(operation, form)
    return reject(409, result.isMismatch ? <Exists name={key} /> : visible(failureText(result)))
  },
}

/** What the key's field begins with: the folder in `fields`, if the token may write there. */
function startOf(fields: URLSearchParams, session: Session): string {
  const prefix = keyOf(fields, 'prefix')
  const root = prefixOf(session, typeof prefix === 'string' ? prefix : null)
  return typeof prefix === 'string' && prefix.startsWith(root) ? prefix : root
}

function Exists({ name }: { readonly name: string }) {
  return (
    <p>
      <KeyName name={name} /> already exists, and was not changed. Choose another name, or{' '}
      <a href={keyUrl(name)}>open that key</a>.
    </p>
  )
}

function NewKey(props: {
  readonly model: NewKeyModel
  readonly session: Session
  readonly problem: Html
  readonly draft?: URLSearchParams
}) {
  const { model, session, problem, draft = new URLSearchParams() } = props
  return (
    <div class="key-task">
      <h1>{TITLE}</h1>
      {problem === null ? null : <Notice level="error">{problem}</Notice>}
      <form class="panel stack" method="post" action="/keys/new">
        <Csrf session={session} />
        <HiddenFields fields={keyFields(model.prefix, 'prefix')} />
        <div class="row">
          <KeyFields name="key" value={model.prefix} draft={draft} hasFocus />
        </div>
        <ValueFields field={typedField(draft)} />
        <TtlField value={draft.get('ttl') ?? ''} />
        <div class="buttons">
          <button class="primary" type="submit">
            Create key
          </button>
          <a
            class="button"
            href={listUrl({ prefix: model.prefix, delimiter: DELIMITER, reverse: false })}
          >
            Cancel
          </a>
          <span class="dim">An existing key is never overwritten.</span>
        </div>
      </form>
    </div>
  )
}
