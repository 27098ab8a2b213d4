// What a node's entry point does once for its process, before it starts the node: it parses the
// flags (and exits after --help), sets up TLS for all connections, and resolves --join.

import type { Lifecycle } from '../process/lifecycle.ts'
import { startTls } from '../tls/process-tls.ts'
import { findGroup, type JoinResult } from './discovery/join.ts'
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
  lifecycle: Lifecycle,
): Promise<NodeSetup<Options>> {
  const joining = joinOptions(kind, flags, text => lifecycle.log('warn', text))
  const given = joining ?? parseOptions(flags)
  await startTls(given, tlsRoleOf(given), lifecycle)
  const found =
    joining && (await lifecycle.unlessStopped(findGroup(joining.gid, joining, lifecycle.log)))
  return { options: parseOptions([...flags, ...(found?.flags ?? [])]), found }
}
