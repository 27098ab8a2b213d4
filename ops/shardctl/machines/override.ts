// `shardctl machine override`: lets a machine be ready although a group of it is dead. It asks the
// machine's agent itself, since the dead group may be the shardmasters.

import { list, object } from '../../../server/base/schema.ts'
import { callJson, callNode } from '../../../server/client/connection/call-node.ts'
import { ShardglassError } from '../../../server/client/problem.ts'
import { escaped } from '../../../server/process/log.ts'
import { fromJson, words } from '../../../server/shardmaster/config/schema.ts'
import { urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import {
  OVERRIDE_PATH,
  parseSubjects,
  SUBJECTS_EXPECTED,
} from '../../machine/agent/readiness/override.ts'
import { CODE, type Session, show, UsageError } from '../session.ts'
import { machineNamed } from './fleet.ts'

type Result = { readonly overridden: readonly string[]; readonly waitsFor: readonly string[] }

/** More than a machine has replicas and services. */
const REASONS_MAX = 1_000
const reasons = list(words, REASONS_MAX)
const RESULT = object<Result>({ overridden: reasons, waitsFor: reasons })
const PROBE_MS = 5_000
const HOST_AND_PORT = /^(?:[\w.-]+|\[[\da-f:.]+\]):\d{1,5}$/i

/** Exits with 0 if the machine is ready afterwards. */
export async function overrideMachine(
  session: Session,
  machine: string,
  groups: readonly string[],
): Promise<number> {
  const subjects = parseSubjects(groups.join())
  if (subjects === null) throw new UsageError(`${SUBJECTS_EXPECTED}, not "${groups.join(' ')}"`)
  const url = await agentUrlOf(session, machine)
  const { token, timeoutMs } = session
  const path = `${OVERRIDE_PATH}?for=${subjects.join()}`
  const call = { method: 'POST', path, token, timeoutMs } as const
  const { value, error } = await callJson(url, call, json => fromJson(RESULT, json))
  if (error?.status === null)
    throw new Error(`the agent at ${url} has not responded: ${error.reason}`)
  if (error !== null) throw error
  const { overridden, waitsFor } = value
  const isReady = waitsFor.length === 0
  const lines = [
    `${machine} is ${isReady ? 'ready' : 'not ready'}`,
    ...overridden.map(reason => `overridden: ${reason}`),
    ...(overridden.length === 0 ? ['nothing is overridden'] : []),
    ...waitsFor.map(reason => `waiting: ${reason}`),
  ]
  show(session, { isReady, overridden, waitsFor }, lines.map(escaped).join('\n  '))
  return isReady ? CODE.ok : CODE.notMet
}

/** One shardmaster without a majority is enough to look a name up. */
async function agentUrlOf({ shardmasters, entries }: Session, machine: string): Promise<string> {
  if (HOST_AND_PORT.test(machine)) {
    // An API port's response offers its relay, which may be the only way to the agent.
    await Promise.all(entries.map(url => callNode(url, { path: '/healthz', timeoutMs: PROBE_MS })))
    return `https://${machine}`
  }
  const fleet = await shardmasters.machines(0, { isStale: true }).catch((error: unknown) => {
    if (!(error instanceof ShardglassError) || (error.status ?? 503) < 500) throw error
    throw new Error(`no shardmaster says where "${machine}" is: name it as HOST:BASE_PORT`)
  })
  return urlAt(machineNamed(fleet, machine), 'agent')
}
