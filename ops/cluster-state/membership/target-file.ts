// Maintains a target file for Prometheus's file discovery: queries all shardmasters, and writes the
// list of the newest configuration. Prometheus's own HTTP discovery would keep the stale list of a
// shardmaster that is down, and log an error at each attempt.

import { existsSync, readFileSync } from 'node:fs'
import { isRecord, jsonOf } from '../../../server/base/json.ts'
import { callJson } from '../../../server/client/connection/call-node.ts'
import { isPlainAllowed } from '../../../server/client/connection/connect.ts'
import { CONFIG_HEADER, type TargetGroup } from '../../../server/runtime/discovery/targets-route.ts'
import { replaceFile } from '../../../server/storage/atomic-file.ts'

export type TargetFile = {
  readonly path: string
  /** The shardmasters' base URLs. */
  readonly shardmasters: readonly string[]
  /** Returns a token of the monitor role. */
  readonly token: () => string
  readonly intervalMs: number
  /** Called with the cause when updates start to fail, and with null when they succeed again. */
  readonly onProblem?: (cause: string | null) => void
}

export const NO_TARGETS = 'no node listed its targets: check addresses, token and CA'
const QUERY_MS_MAX = 3_000
const NODES_QUERIED_MAX = 12

/** Updates the file every `intervalMs` until stopped. */
export function followTargets(options: TargetFile): { stop(): void } {
  if (!existsSync(options.path)) write(options.path, [])
  let timer: NodeJS.Timeout | undefined
  let isStopped = false
  let problem: string | null = null
  const next = async (): Promise<void> => {
    const cause = await updateTargets(options).then(
      count => (count === null ? NO_TARGETS : null),
      error => (error instanceof Error ? error.message : String(error)),
    )
    if (cause !== problem) options.onProblem?.(cause)
    problem = cause
    if (!isStopped) timer = setTimeout(next, options.intervalMs)
  }
  void next()
  return {
    stop: () => {
      isStopped = true
      clearTimeout(timer)
    },
  }
}

/** Updates the file once. Resolves to the number of targets, or to null if no node responds. */
export async function updateTargets(
  options: Omit<TargetFile, 'intervalMs'>,
): Promise<number | null> {
  const shardmasters = [...new Set([...options.shardmasters, ...nodesIn(options.path)])]
  const found = await newestTargets({ ...options, shardmasters })
  if (found !== null) write(options.path, found.map(withSafeScheme))
  return found?.length ?? null
}

/**
 * Switches a target to HTTPS unless plain HTTP to its host is allowed, so that Prometheus never
 * sends its token in clear text where this process would not.
 */
function withSafeScheme(group: TargetGroup): TargetGroup {
  const isAllowed = isPlainAllowed({ protocol: 'http:', host: group.targets[0] ?? '' })
  return isAllowed ? group : { ...group, labels: { ...group.labels, __scheme__: 'https' } }
}

/**
 * Returns the URLs of the first nodes in the existing file, which lists the shardmasters first.
 * They are queried too, in case all the configured shardmasters have been replaced.
 */
function nodesIn(path: string): readonly string[] {
  const text = existsSync(path) ? readFileSync(path) : Buffer.from('')
  const list = text.length === 0 ? [] : jsonOf(text)
  const isGroup = (item: unknown): boolean => isRecord(item) && Array.isArray(item.targets)
  if (!Array.isArray(list) || !list.every(isGroup))
    throw new RangeError(`${path} exists and is not a list of targets`)
  return list.slice(0, NODES_QUERIED_MAX).flatMap(({ targets, labels }: Partial<TargetGroup>) => {
    const base = labels?.__metrics_path__?.replace(/\/metrics$/, '')
    return base === undefined ? [] : [`${labels?.__scheme__}://${targets?.[0]}${base}`]
  })
}

/** Whether a target is a replica. A cluster with agents also lists its archive and dashboard. */
export function isNode({ labels }: TargetGroup): boolean {
  return labels.role !== 'archive' && labels.role !== 'dashboard'
}

/** The base URL of the process that a target stands for. */
export function urlOfTarget({ targets: [host], labels }: TargetGroup): string {
  return `${labels.__scheme__}://${host}${labels.__metrics_path__?.replace(/\/metrics$/, '')}`
}

/**
 * Queries the given nodes, and returns the target list of the newest configuration; null if none
 * responds.
 */
export async function newestTargets(
  options: Pick<TargetFile, 'shardmasters' | 'token'>,
  timeoutMs = QUERY_MS_MAX,
): Promise<readonly TargetGroup[] | null> {
  const token = options.token()
  const lists = await Promise.all(
    options.shardmasters.map(url => targetsFrom(url, token, timeoutMs)),
  )
  const known = lists.filter(list => list !== null)
  // On a tie prefer the longer list: not every node knows of departed groups that hold shards.
  known.sort((one, other) => other.config - one.config || other.targets.length - one.targets.length)
  return known[0]?.targets ?? null
}

type TargetList = { readonly config: number; readonly targets: readonly TargetGroup[] }

async function targetsFrom(
  url: string,
  token: string,
  timeoutMs: number,
): Promise<TargetList | null> {
  const { value, headers } = await callJson(url, { path: '/v1/targets', token, timeoutMs })
  const config = Number(headers?.[CONFIG_HEADER.toLowerCase()] ?? -1)
  return Array.isArray(value) ? { config, targets: value } : null
}

/** Writes atomically, so that Prometheus never reads half a list. */
function write(path: string, list: readonly TargetGroup[]): void {
  const text = `${JSON.stringify(list, null, 2)}\n`
  if (existsSync(path) && readFileSync(path, 'utf8') === text) return
  replaceFile(path, text, { mode: 'umask' })
}
