// Request bodies and OpenAPI descriptions of the token routes.

import * as z from 'zod'
import { anyList, anyText } from '../../base/lenient-schema.ts'
import { nullable, object, opaque, optional } from '../../base/schema.ts'
import {
  deliveryFields,
  listedToken,
  TOKEN_BATCH_MAX,
  TOKEN_NAME,
  tokenEntry,
  tokenList,
} from '../../base/tokens.ts'
import {
  CLUSTER_RECORD,
  SYNC_RESPONSE,
  TOKEN_LIST,
  TOKEN_RECORD,
} from '../../credentials/token-sync.ts'
import { identitySchema } from '../../shardmaster/config/identity.ts'
import { jsonSchemaOf } from '../gate/json.ts'
import { jsonBody, jsonWith, type OperationDoc } from '../route.ts'

const TEN_YEARS_MS = 3_653 * 86_400_000

const name = z
  .string()
  .refine(text => TOKEN_NAME.test(text), 'must be 1 to 64 characters of A-Z a-z 0-9 . _ @ -')

export const CREATE_BODY = z.strictObject({
  name,
  role: CLUSTER_RECORD.shape.role,
  keyspaces: CLUSTER_RECORD.shape.keyspaces,
  prefix: TOKEN_RECORD.shape.prefix,
  permissions: CLUSTER_RECORD.shape.permissions,
  ttlMs: z
    .int()
    .refine(ms => ms >= 1_000 && ms <= TEN_YEARS_MS, 'must be from 1 second to 10 years')
    .optional(),
  hash: TOKEN_RECORD.shape.hash.optional(),
})

export const REVOKE_BODY = z.strictObject({ name, force: z.boolean().optional() })

export const IMPORT_BODY = z.strictObject({
  entries: TOKEN_LIST.shape.entries.max(TOKEN_BATCH_MAX),
  limits: TOKEN_LIST.shape.limits,
})

export const tokenExport = object({
  cluster: anyText,
  identity: nullable(opaque(identitySchema)),
  tokens: opaque(tokenList),
  /** Kept apart, because a backup of format 1 cannot hold them in `tokens`. */
  keyspaceTokens: optional(opaque(anyList(tokenEntry))),
  /** The tokens that have permissions. They are apart, since release 0.6.0 would drop that field. */
  restrictedTokens: optional(opaque(anyList(tokenEntry))),
})

function json(shape: z.ZodType, more: object = {}) {
  return jsonBody(jsonSchemaOf(shape, 'output'), more)
}

export const LIST_DOC: OperationDoc = {
  operationId: 'list-tokens',
  summary: "List the cluster's tokens and those of tokens files, without secrets or hashes",
  responses: {
    200: { description: 'the tokens', ...jsonWith({ tokens: anyList(listedToken) }) },
  },
}

export const CREATE_DOC: OperationDoc = {
  operationId: 'create-token',
  summary: 'Create a token',
  description:
    'The secret is returned once. To make the request safe to retry, generate the secret yourself ' +
    'and send its SHA-256 as `hash`; `token` is then null.',
  requestBody: {
    required: true,
    ...json(CREATE_BODY, { example: { name: 'app', role: 'writer' } }),
  },
  responses: {
    200: {
      description: 'the token exists',
      ...jsonWith({ token: nullable(anyText), ...deliveryFields }),
    },
    409: {
      description: 'conflict: the name is taken, or permissions need a later cluster version',
    },
  },
}

export const REVOKE_DOC: OperationDoc = {
  operationId: 'revoke-token',
  summary: 'Revoke a token, including one from a tokens file',
  description: 'Safe to retry, also to see which processes have confirmed since.',
  requestBody: { required: true, ...json(REVOKE_BODY, { example: { name: 'app' } }) },
  responses: {
    200: { description: 'the token is revoked', ...jsonWith(deliveryFields) },
    409: { description: 'conflict: it is the last admin token, and `force` is not set' },
  },
}

export const EXPORT_DOC: OperationDoc = {
  operationId: 'export-tokens',
  summary: "The cluster's token hashes and revocations; used by shardctl backup",
  responses: {
    200: {
      description: 'the tokens, and the cluster that they belong to',
      ...jsonBody(tokenExport.json),
    },
  },
}

export const IMPORT_DOC: OperationDoc = {
  operationId: 'import-tokens',
  summary: 'Merge exported token hashes and revocations; used by shardctl restore',
  description: 'Safe to retry. A token that is revoked here stays revoked.',
  requestBody: { required: true, ...json(IMPORT_BODY, { example: { entries: [] } }) },
  responses: {
    200: { description: 'the entries are merged', ...jsonWith(deliveryFields) },
    409: { description: 'conflict: the cluster version is too low' },
  },
}

export const SYNC_DOC: OperationDoc = {
  operationId: 'sync-tokens',
  summary: "Internal: a process waits for the next change of the cluster's tokens",
  responses: { 200: { description: 'the current tokens', ...json(SYNC_RESPONSE) } },
}
