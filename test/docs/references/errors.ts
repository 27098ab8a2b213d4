// The reference of error codes. Those of HTTP come from the server's table. The client library and
// shardctl have no table, so their sources are searched for literal codes.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { CODE } from '../../../ops/shardctl/session.ts'
import { classOf, ENDINGS } from '../../../server/http/clients/endings.ts'
import { PROBLEM_CODES, problem, statusOf } from '../../../server/http/gate/problem.ts'
import {
  CLASS_MEANINGS,
  CLERK_MEANINGS,
  EXIT_MEANINGS,
  HTTP_MEANINGS,
  SHARDCTL_MEANINGS,
} from './error-meanings.ts'
import { code, page, table } from './markdown.ts'

const ROOT = join(import.meta.dirname, '../../..')
/** The value or type of a member `code`: a literal, a union of literals, or a choice between two. */
const CODE_MEMBER = /\bcode:\s*(?:\w+ \? )?((?:[\s|:]*'[a-z-]+')+)/g

export function errorCodesPage(): string {
  const clerkCodes = ['timeout', ...codesIn(/^server\/client\//, PROBLEM_CODES)]
  const shardctlCodes = codesIn(/^ops\/(?:shardctl|procedures\/(?:backup|restore))\b/, [
    ...PROBLEM_CODES,
    ...clerkCodes,
  ])
  const rows = (meanings, codes) =>
    explained(meanings, codes).map(([name, meaning]) => [code(name), meaning])
  return page('Error codes', [
    'Codes are stable; the texts beside them may change. [Errors and retries](../develop/errors.md) ' +
      'explains outcomes and how to retry a write safely.',
    '## HTTP',
    'Errors are `application/problem+json`, whose `type` is `urn:shardglass:` plus the code.',
    table(
      ['status', 'code', '[class](#classes)', 'cause and remedy'],
      explained(HTTP_MEANINGS, PROBLEM_CODES).map(([name, meaning]) => [
        String(statusOf(problem(name, ''))),
        code(name),
        classOf(name),
        meaning,
      ]),
    ),
    '## Clerk',
    'A `ShardglassError` has one of the codes above, `http-STATUS` for an error response that did ' +
      'not come from a Shardglass node, or one of these:',
    table(
      ['code', 'class', 'meaning'],
      explained(CLERK_MEANINGS, clerkCodes).map(([name, text]) => [
        code(name),
        classOf(name),
        text,
      ]),
    ),
    '## Endings without an error code',
    'Metrics, logs and findings use these names beside the codes.',
    table(
      ['name', 'class', 'meaning'],
      Object.entries(ENDINGS)
        .filter(([name]) => ![...PROBLEM_CODES, ...clerkCodes].includes(name))
        .map(([name, row]) => [code(name), ...row]),
    ),
    '## Classes',
    'Every class but `expected` is a failure, and [counts for its token](../on-call/clients.md).',
    table(['class', 'meaning'], rows(CLASS_MEANINGS, Object.keys(ENDINGS).map(classOf))),
    '## shardctl',
    'With [`--json`](shardctl.md#handle-errors-in-scripts), a line on standard error has one of ' +
      'the codes above, or one of these:',
    table(['code', 'meaning'], rows(SHARDCTL_MEANINGS, shardctlCodes)),
    'These are its exit codes. [`health`](../on-call/health.md), [`audit`](../on-call/audit.md) and ' +
      '[`lock`](../develop/locks.md#run-a-command-under-a-lock) have their own, and so do the ' +
      '[servers](../on-call/logs.md#stop-or-reload-a-process).',
    table(
      ['exit code', 'meaning'],
      explained(EXIT_MEANINGS, Object.keys(CODE)).map(([name, text]) => [String(CODE[name]), text]),
    ),
  ])
}

/** The entries of `meanings`. Throws unless it explains exactly `codes`. */
export function explained(meanings: Record<string, string>, codes: readonly string[]) {
  const faults = [
    ...codes.filter(name => !(name in meanings)).map(name => `add ${name}`),
    ...Object.keys(meanings)
      .filter(name => !codes.includes(name))
      .map(name => `remove ${name}`),
  ]
  if (faults.length > 0) {
    throw new Error(`test/docs/references/error-meanings.ts: ${faults.join(', ')}`)
  }
  return Object.entries(meanings)
}

/** The codes in the source files whose path matches, except for `known`. */
function codesIn(paths: RegExp, known: readonly string[]): readonly string[] {
  const codes = ['server', 'ops']
    .flatMap(top => readdirSync(join(ROOT, top), { recursive: true }).map(name => join(top, name)))
    .filter(path => path.endsWith('.ts') && paths.test(path))
    .flatMap(path => [...readFileSync(join(ROOT, path), 'utf8').matchAll(CODE_MEMBER)])
    .flatMap(([, literals]) => literals.match(/[a-z-]+/g))
  return [...new Set(codes)].filter(name => !known.includes(name))
}
