// Downloads the keys with a prefix, read with the viewer's token.

import { Refused } from '../auth/login-page.tsx'
import { listSourcesOf, NO_NODE, nodesFor } from '../model/key-client.ts'
import { exportName } from '../model/key-export.ts'
import { keyOf } from '../model/key-form.ts'
import type { Action, Outcome } from '../page.ts'
import { keyAccessOf, prefixOf } from './keys.tsx'

export const exportAction: Action = {
  path: '/keys/export',
  role: 'reader',
  scope: 'key',
  async run(context, form) {
    const { services, session } = context
    const prefix = keyOf(form, 'prefix') ?? prefixOf(session)
    if (typeof prefix !== 'string') return refusal(400, prefix.problem)
    const access = await keyAccessOf(context)
    if (nodesFor(access).length === 0) return refusal(503, NO_NODE)
    // An export may outlast its node, so each page goes to one that is ready then.
    const nodes = async () => nodesFor(await keyAccessOf(context))
    return {
      type: 'download',
      name: exportName(prefix, services.nowMs()),
      contentType: 'application/x-ndjson',
      pieces: services.keyExports.pieces({ ...listSourcesOf(access), nodes }, prefix),
    }
  },
}

function refusal(status: number, text: string): Outcome {
  return {
    type: 'show',
    status,
    section: 'keys',
    title: 'No export',
    body: <Refused text={text} />,
  }
}
