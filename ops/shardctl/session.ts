// What every shardctl command needs: the cluster's addresses, the token, output and exit codes.

import { connect, createSecureContext } from 'node:tls'
import { ambiguityOf, microsIn, SECOND } from '../../server/base/duration.ts'
import { Clerk, ShardglassError, ShardmasterClient } from '../../server/client/clerk.ts'
import { closeKeptConnections } from '../../server/client/connection/call-node.ts'
import {
  ANY_PLAIN,
  plainRuleFor,
  setPlainRule,
  setTlsConnector,
} from '../../server/client/connection/connect.ts'
import { setProcessToken } from '../../server/client/connection/connections.ts'
import { connectionDefaults } from '../../server/client/connection/defaults.ts'
import { Relays } from '../../server/client/relay/relays.ts'
import { reloadedFile } from '../../server/credentials/reloaded-file.ts'
import { isCode, readSecret } from '../../server/credentials/secrets.ts'
import { splitList } from '../../server/process/arguments.ts'
import { givenPath, invocation } from '../../server/process/invocation.ts'
import { escaped } from '../../server/process/log.ts'
import { EXIT_UNWRITTEN } from '../../server/process/standard-output.ts'
import { readCertificates, toPem } from '../../server/tls/certificates.ts'
import { type LocalCluster, localCluster } from '../machine/local/defaults.ts'

/** The exit codes, as documented in `--help`. */
export const CODE = {
  ok: 0,
  /** The key is absent, or a condition does not hold. */
  notMet: 1,
  usage: 2,
  /** No response, or one that leaves the outcome of the change unknown. */
  unavailable: 3,
  /** The cluster rejected the request: bad token, conflict, unknown group. */
  refused: 4,
  /** The command succeeded, but its output could not be written, such as to a full disk. */
  unwritten: EXIT_UNWRITTEN,
} as const

export type GlobalOptions = {
  readonly shardmasters?: string
  readonly endpoints?: string
  readonly archive?: string
  readonly token?: string
  readonly tokenFile?: string
  readonly tlsCa?: string
  readonly allowHttp?: boolean
  readonly context?: string
  readonly traceparent?: string
  readonly timeout: string
  readonly json?: boolean
}

/** A mistake in how the command was called. */
export class UsageError extends Error {
  override readonly name = 'UsageError'
}

export type Session = {
  readonly clerk: Clerk
  readonly shardmasters: ShardmasterClient
  readonly token: string
  readonly timeoutMs: number
  readonly isJson: boolean
  /**
   * Base URL of the trace archive, which may not be running. Null if the flags name another cluster
   * than the local one, and no archive. `locateArchive` updates it.
   */
  archiveUrl: string | null
  /** Base URLs of the cluster's other archives, from `locateArchive`. */
  otherArchives: readonly string[]
  /** The nodes to ask where the archive is. None if only an archive was named, and no cluster. */
  readonly archiveListers: readonly string[]
  /**
   * The shardmasters' base URLs, from the flags or the local cluster's defaults. With only
   * --endpoints, those that the nodes have named so far.
   */
  readonly givenMasters: readonly string[]
  /** The base URLs in --shardmasters and --endpoints. Any of them may be an API port. */
  readonly entries: readonly string[]
  /** Whether the flags give these addresses, or name no cluster so that the defaults apply. */
  readonly isKnown: { readonly shardmasters: boolean; readonly archive: boolean }
  /** Other nodes, from --endpoints or the local cluster's defaults. */
  readonly knownNodes: readonly string[]
  /**
   * Set once a step has changed the cluster, so that a later failure is not reported as
   * `not_applied`.
   */
  hasChanged?: true
  close(): Promise<void>
}

export type Output = Pick<Session, 'isJson'>

/** Runs a command without a token or a cluster. Returns null if its arguments require them. */
export type Offline<Parts extends readonly unknown[]> = (
  output: Output,
  ...parts: Parts
) => Promise<number> | null

/** Wraps a command's implementation as a commander action. */
export type Run = <Parts extends readonly unknown[]>(
  work: (session: Session, ...parts: Parts) => Promise<number>,
  offline?: Offline<Parts>,
) => (...parts: Parts) => Promise<void>

/** Creates the clients. Connections are made only when a command needs them. */
export function openSession(options: GlobalOptions): Session {
  if (options.tlsCa !== undefined) trustCa(givenPath(options.tlsCa), options.json === true)
  const local = localCluster(invocation().env)
  const endpoints = listOf(options.endpoints, '--endpoints')
  const given = listOf(options.shardmasters, '--shardmasters')
  const archives = listOf(options.archive, '--archive') ?? []
  const named = [...(given ?? []), ...(endpoints ?? [])]
  // A process at a default address would be sent the token of the cluster that was named.
  const isLocal = named.length === 0
  const shardmasters = given ?? (isLocal ? local.shardmasters : [])
  // The local cluster does not list its archive.
  const localArchive = named.every(url => isLocalNode(url, local)) ? local.archive.url : null
  setPlainRule(options.allowHttp === true ? ANY_PLAIN : plainRuleFor(named, archives))
  connectionDefaults().relays = new Relays(named)
  // The token file is reloaded, because watch, lock and backup --follow may outlive a token.
  const currentToken = tokenOf(options, local)
  setProcessToken(currentToken)
  const token = currentToken()
  const timeoutMs = timeoutOf(options.timeout)
  const trace = traceOf(options.traceparent)
  const usesEndpoints = endpoints !== null && given === null
  const clerk = new Clerk({
    ...trace,
    token,
    timeoutMs,
    ...(usesEndpoints ? { endpoints } : { shardmasters, endpoints: endpoints ?? [] }),
  })
  const masters = new ShardmasterClient({
    ...trace,
    shardmasters,
    endpoints: endpoints ?? [],
    token,
    timeoutMs,
  })
  const localNodes = isLocal ? local.nodes.map(({ url }) => url) : []
  const others = [...(endpoints ?? []), ...localNodes].filter(url => !shardmasters.includes(url))
  return {
    clerk,
    shardmasters: masters,
    token,
    timeoutMs,
    isJson: options.json === true,
    archiveUrl: archives[0] ?? localArchive,
    otherArchives: [],
    archiveListers: isLocal && archives.length === 0 ? shardmasters : named,
    get givenMasters() {
      return usesEndpoints ? masters.addresses : shardmasters
    },
    isKnown: { shardmasters: !usesEndpoints, archive: isLocal || Boolean(options.archive?.trim()) },
    entries: named,
    knownNodes: others,
    close: async () => {
      await Promise.all([clerk.close(), masters.close(), closeKeptConnections()])
      setProcessToken(null)
      setPlainRule(null)
      connectionDefaults().relays = null
    },
  }
}

function isLocalNode(url: string, { nodes }: LocalCluster): boolean {
  return nodes.some(node => node.url === url.replace('//localhost:', '//127.0.0.1:'))
}

/** Prints the result: `text`, or `value` as JSON under `--json`. */
export function show(session: Output, value: unknown, text: string): void {
  invocation().stdout.write(`${session.isJson ? JSON.stringify(value) : text}\n`)
}

/** Prints to standard error: standard output is reserved for the result. */
export function say(text: string): void {
  invocation().stderr.write(`${text}\n`)
}

/** Prints what went wrong and gives the exit code for it. */
export function reportFailure(error: unknown, isJson: boolean): number {
  if (!(error instanceof ShardglassError)) {
    // The client library throws RangeError and TypeError for invalid arguments.
    const isUsage = [UsageError, RangeError, TypeError].some(kind => error instanceof kind)
    const detail = error instanceof Error ? error.message : String(error)
    sayFailure({ code: isUsage ? 'usage' : 'failed', detail }, isJson)
    return isUsage ? CODE.usage : CODE.unavailable
  }
  const { code, outcome, detail, status } = error
  if (isJson) say(JSON.stringify({ code, outcome, status, detail }))
  else say(`shardctl: ${code}: ${escaped(detail)}${outcome === 'unknown' ? UNKNOWN : ''}`)
  return codeOf(error)
}

/**
 * Like `reportFailure`, for a command that has already made its change, such as during `--wait`.
 */
export function reportAfterChange(error: unknown, isJson: boolean): number {
  const { code, status } =
    error instanceof ShardglassError ? error : { code: 'failed', status: null }
  const cause = error instanceof Error ? error.message : String(error)
  const detail = `the change was made, but a later step failed: ${cause}`
  if (isJson) say(JSON.stringify({ code, outcome: 'unknown', status, detail }))
  else say(`shardctl: ${escaped(detail)}`)
  return CODE.unavailable
}

export function codeOf({ code, outcome, status }: ShardglassError): number {
  if (outcome === 'unknown') return CODE.unavailable
  if (code === 'condition-failed' || code === 'no-such-key') return CODE.notMet
  if (code === 'disk-full') return CODE.refused
  if (status !== null && status >= 400 && status < 500 && status !== 429) {
    return status === 421 ? CODE.unavailable : CODE.refused
  }
  return status === null && code === 'bad-request' ? CODE.usage : CODE.unavailable
}

type Failure = {
  readonly code: string
  readonly detail: string
  /** Whether the request took effect. Absent if nothing has reached a node. */
  readonly outcome?: ShardglassError['outcome']
}

export function sayFailure(
  { code, detail, outcome = 'not_applied' }: Failure,
  isJson: boolean,
): void {
  if (!isJson) return say(`shardctl: ${escaped(detail)}`)
  say(JSON.stringify({ code, outcome, status: null, detail }))
}

const UNKNOWN = ' (it may still take effect: check before you retry)'

export function wholeNumber(text: string, what: string, least = 0): number {
  const number = Number(text)
  if (/^-?\d{1,16}$/.test(text) && Number.isSafeInteger(number) && number >= least) return number
  throw new UsageError(`${what} must be a whole number of at least ${least}, not "${text}"`)
}

/** Parses a duration to µs. A bare number is multiplied by `unit`; `1.5 s` has its own unit. */
export function microsOf(text: string, unit: number, what: string): number {
  const found = microsIn(text, unit)
  if (found !== null) return found
  const expected = `${what}, or a duration such as 1.5s or 2min, not "${text}"`
  throw new UsageError(ambiguityOf(text) ?? expected)
}

/** The flag of an option's name in camel case. */
export function flagOf(name: string): string {
  return `--${name.replace(/[A-Z]/g, letter => `-${letter.toLowerCase()}`)}`
}

const TIMEOUT_SECONDS_MAX = 3_600

function timeoutOf(text: string): number {
  const wanted = `--timeout must be seconds from 0 to ${TIMEOUT_SECONDS_MAX}`
  const micros = microsOf(text, SECOND, wanted)
  if (micros > 0 && micros <= TIMEOUT_SECONDS_MAX * SECOND) return micros / 1e3
  throw new UsageError(`${wanted}, not "${text}"`)
}

function listOf(text: string | undefined, flag: string): readonly string[] | null {
  if (text === undefined || text.trim() === '') return null
  const urls = splitList(text).map(url => url.replace(/\/+$/, ''))
  const bad = urls.find(url => !/^https?:$/.test(URL.canParse(url) ? new URL(url).protocol : ''))
  if (bad === undefined) return urls
  throw new UsageError(`${flag} must be comma-separated http(s) addresses, not "${bad}"`)
}

/**
 * Trusts the file's CAs for all connections. Each new connection sees the file's current content.
 */
function trustCa(path: string, isJson: boolean): void {
  try {
    const read = () => createSecureContext({ ca: toPem(readCertificates(path)) })
    const current = reloadedFile(path, read, keepingPrevious('CAs', isJson))
    setTlsConnector({
      isEnforced: false,
      get loaded() {
        return current()
      },
      connect: options => connect({ ...options, secureContext: current() }).setNoDelay(true),
    })
  } catch (error) {
    throw new UsageError(`--tls-ca: ${error instanceof Error ? error.message : error}`)
  }
}

function keepingPrevious(what: string, isJson: boolean): (error: unknown) => void {
  return error => {
    const cause = error instanceof Error ? error.message : String(error)
    sayFailure({ code: 'not-reloaded', detail: `keeping the previous ${what}: ${cause}` }, isJson)
  }
}

function tokenOf(options: GlobalOptions, local: LocalCluster): () => string {
  if (options.token !== undefined) {
    const token = sendable(options.token, '--token (or SHARDGLASS_TOKEN)')
    return () => token
  }
  const path = givenPath(options.tokenFile ?? local.files.adminToken)
  try {
    const read = () => sendable(readSecret(path), path)
    return reloadedFile(path, read, keepingPrevious('token', options.json === true))
  } catch (error) {
    if (error instanceof UsageError) throw error
    if (!isCode(error, 'ENOENT')) throw new UsageError(error instanceof Error ? error.message : '')
    const hint =
      'give --context DIR/admin for a deployment, or --token or --token-file, or run it in the folder of a local cluster'
    throw new UsageError(`no token: ${path} does not exist; ${hint}`)
  }
}

/**
 * Trims line ends and a byte-order mark (`trim` removes both), and rejects characters that no
 * header can carry, which would otherwise look like an unreachable cluster.
 */
function sendable(text: string, source: string): string {
  const token = text.trim()
  if (token === '') throw new UsageError(`${source} is empty: it must be a bearer token`)
  if (/^[[{]/.test(token))
    throw new UsageError(`${source} holds JSON, not a token: give a file such as admin.token`)
  if (/^[\x20-\x7e]+$/.test(token)) return token
  const hint = 'one line of letters, digits and -._~+/= in UTF-8'
  throw new UsageError(`${source} has invalid characters: a token must be ${hint}`)
}

const TRACE_PARENT = /^[\da-f]{2}-[\da-f]{32}-[\da-f]{16}-[\da-f]{2}(?:-.*)?$/

/**
 * Ignores an invalid traceparent, as W3C Trace Context requires: it may be inherited from anywhere.
 */
function traceOf(text: string | undefined): { readonly traceParent?: string } {
  const traceParent = text?.trim() ?? ''
  return TRACE_PARENT.test(traceParent) ? { traceParent } : {}
}
