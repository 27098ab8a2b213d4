// What a node's entry point does once for its process, before it starts the node: it parses the
// flags (and exits after --help), sets up TLS for all connections, and resolves --join.

import { startTls } from '../tls/process-tls.ts'
import { findGroup, type JoinResult } from './discovery/join.ts'
import type { NodeRun } from './node-run.ts'
import { joinOptions, type ShardkvOptions, type ShardmasterOptions, tlsRoleOf } from './options.ts'

export type NodeSetup<Options> = {
  readonly options: Options
  /** What --join discovered; null without that flag. */
  readonly found: JoinResult | null
}

/** Rejects if the flags or the TLS files are wrong, or if --join does not find the group. */
export async function setUpProcess<Options extends ShardmasterOptions | ShardkvOptions>(
  kind: 'shardmaster' | 'shardkv',
  parseOptions: (flags: readonly string[]) => Options,
  flags: readonly string[],
  run: NodeRun,
): Promise<NodeSetup<Options>> {
  const joining = joinOptions(kind, flags, text => run.log('warn', text))
  const given = joining ?? parseOptions(flags)
  await startTls(given, tlsRoleOf(given), run)
  const found =
    joining && (await run.unlessStopped(findGroup(joining.gid, joining, run.log, run.signal)))
  return { options: parseOptions([...flags, ...(found?.flags ?? [])]), found }
}
