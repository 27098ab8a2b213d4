// The agent's routes with which `shardglass renew --peer-token` and `evict` change the machine's
// peer token and add to its tokens file. Each request is safe to repeat.

import { join } from 'node:path'
import * as z from 'zod'
import {
  RETIRED_SUFFIX,
  readPeerTokens,
  retiredText,
} from '../../server/credentials/peer-tokens.ts'
import { REPORTED_TOKENS_MAX, TOKEN_RECORD } from '../../server/credentials/token-sync.ts'
import { changeTokens } from '../../server/credentials/tokens-file.ts'
import { readJson } from '../../server/http/gate/json.ts'
import { isProblem, problem } from '../../server/http/gate/problem.ts'
import { jsonResponse, type Route } from '../../server/http/route.ts'
import { describe } from '../../server/process/lifecycle.ts'
import { replaceFile } from '../../server/storage/atomic-file.ts'
import { FILES } from './folder.ts'

export const PEER_TOKEN_PATH = '/v1/agent/peer-token'
export const FILE_TOKENS_PATH = '/v1/agent/tokens'
const BODY_BYTES_MAX = 16 * 1024

/** `add`: accept the token too. `switch`: send it. `drop`: accept no other. */
const PEER_TOKEN_STEP = z.strictObject({
  step: z.enum(['add', 'switch', 'drop']),
  token: z.string().regex(/^[\w-]{32,512}$/),
})
const FILE_TOKENS = z.strictObject({ add: z.array(TOKEN_RECORD) })

export type PeerTokenStep = z.infer<typeof PEER_TOKEN_STEP>
export type FileTokens = z.infer<typeof FILE_TOKENS>

export function tokenFileRoutes(folder: string, reloadChildren: () => void): readonly Route[] {
  const route = <Body extends object>(
    path: string,
    summary: string,
    schema: z.ZodType<Body>,
    apply: (folder: string, body: Body) => void,
  ): Route => ({
    method: 'PUT',
    path,
    role: 'admin',
    doc: { summary },
    handle: async exchange => {
      const body = await readJson(exchange, schema, BODY_BYTES_MAX)
      if (isProblem(body)) return body
      try {
        apply(folder, body)
      } catch (error) {
        return problem('conflict', describe(error))
      }
      reloadChildren()
      return jsonResponse({})
    },
  })
  return [
    route(PEER_TOKEN_PATH, 'Take a step towards a new peer token', PEER_TOKEN_STEP, takeStep),
    route(FILE_TOKENS_PATH, "Add to the machine's tokens file", FILE_TOKENS, addTokens),
  ]
}

function takeStep(folder: string, step: PeerTokenStep): void {
  const path = join(folder, FILES.peerToken)
  const before = readPeerTokens(path)
  const after = tokensAfter(before, step)
  const removed = before.filter(token => !after.includes(token))
  if (removed.length > 0) replaceFile(path + RETIRED_SUFFIX, retiredText(path, removed))
  replaceFile(path, `${after.join('\n')}\n`)
}

/** Throws if a step was skipped, which would cut the machine off from the others. */
function tokensAfter(
  before: readonly [string, ...string[]],
  { step, token }: PeerTokenStep,
): readonly string[] {
  if (step === 'add') return before.includes(token) ? before : [before[0], token]
  if (step === 'switch' && before.includes(token)) return [...new Set([token, ...before])]
  if (step === 'drop' && before[0] === token) return [token]
  throw new Error(`the step before ${step} was not taken with this token`)
}

function addTokens(folder: string, { add }: FileTokens): void {
  changeTokens(join(folder, FILES.tokens), known => {
    const all = [...known, ...add.filter(one => !known.some(({ hash }) => hash === one.hash))]
    if (all.length <= REPORTED_TOKENS_MAX) return all
    throw new Error(
      `only the first ${REPORTED_TOKENS_MAX} tokens of ${FILES.tokens} can be revoked`,
    )
  })
}
