// `shardctl recover`, `reopen` and `abandon`: the commands that accept a loss of data. Each prints
// its plan, and carries it out only with --yes.

import type { Command } from 'commander'
import { SHARDS_MAX } from '../../../server/base/limits.ts'
import { ShardglassError } from '../../../server/client/problem.ts'
import { ranges } from '../../../server/telemetry/logs/move-lines.ts'
import { columns } from '../../cluster-state/cluster-view.ts'
import { liveKeyspaces } from '../../cluster-state/live-keyspaces.ts'
import { leadersIn } from '../../cluster-state/model/leader.ts'
import { shardsIn } from '../../cluster-state/shard-list.ts'
import { clusterProcedure } from '../../procedures/recovery/cluster-recovery.ts'
import { readCluster } from '../../procedures/recovery/cluster-state.ts'
import {
  leaderlessFormerGroups,
  whyFormerGroupsMatter,
} from '../../procedures/recovery/former-groups.ts'
import { lostShards, reopenShards } from '../../procedures/recovery/group-recovery.ts'
import { plainText } from '../../procedures/recovery/procedure.ts'
import { chooseRecovery } from '../../procedures/recovery/recovery-choice.ts'
import { catalogOf } from '../keyspaces/catalog.ts'
import { CODE, type Run, type Session, say, show, UsageError, wholeNumber } from '../session.ts'
import { readmit } from './readmit.ts'

export type RecoverFlags = {
  readonly from?: string
  readonly readmit?: string
  readonly reason?: string
  readonly yes?: boolean
}

export function addRecoveryCommands(program: Command, run: Run): void {
  const command = (usage: string, description: string) =>
    program
      .command(usage)
      .description(description)
      .option('--yes', 'do it; without it, only print the plan')
      .option('--reason <text>', 'recorded in the history')
  command(
    'recover [gid]',
    'recover from the loss of most or all disks; the whole cluster, or one group (0: the shardmasters)',
  )
    .option(
      '--from <replica>',
      'the replica to recover from, such as kv1-m2; default: the most up to date',
    )
    .option('--readmit <name>', 'first let a retired machine in again, to use its directories')
    .action(run(recover))
  command('reopen [shards]', 'let lost shards, such as 3,8-11, begin empty; default: all').action(
    run(reopen),
  )
  command('abandon <gids...>', 'stop waiting for shards from a group that left and is gone').action(
    run(abandon),
  )
}

export async function recover(
  session: Session,
  name: string | undefined,
  flags: RecoverFlags,
): Promise<number> {
  const gid = name === undefined ? null : wholeNumber(name, 'gid')
  if (gid === null && flags.from !== undefined) {
    throw new UsageError('--from needs a group, as in: shardctl recover 1 --from kv1-m2')
  }
  if (flags.readmit !== undefined) {
    const code = await readmit(session, flags.readmit, flags.yes === true)
    if (code !== null) return code
  }
  const procedure = await (gid === null
    ? clusterProcedure(session)
    : chooseRecovery(session, gid, flags.from?.replace(`${gid}/`, ''))
  ).catch(error => withAdvice(session, error))
  if (procedure.type === 'refused') throw new UsageError(procedure.detail)
  const [head = [], ...rows] = procedure.table
  const table = rows.length === 0 ? [] : [columns([head.map(name => name.toUpperCase()), ...rows])]
  if (!isConfirmed(session, flags, procedure.json, [...table, ...procedure.lines.map(plainText)]))
    return CODE.usage
  const onDecided = () => {
    session.hasChanged = true
  }
  const onProgress = (text: string) => session.isJson || say(text)
  const result = await procedure.run({ reason: flags.reason, onDecided, onProgress })
  if (result.type === 'refused') throw new UsageError(result.detail)
  if (!session.isJson) say([...result.lines, ...(result.steps ?? [])].join('\n'))
  return result.type === 'done' ? CODE.ok : CODE.unavailable
}

function withAdvice({ entries }: Session, error: unknown): never {
  if (!(error instanceof ShardglassError) || error.code !== 'timeout') throw error
  // The silence of one address, which may be a load balancer, says nothing about the cluster.
  const isCutOff = error.status === null && entries.length === 1 && entries[0]?.startsWith('https:')
  const advice = isCutOff
    ? 'Check the address and the network from here, or give the address of another machine'
    : 'A recovery needs a shardmaster. If none runs, start one that has its data, or all with empty directories (under agents: shardglass refound)'
  throw new ShardglassError({ ...error, detail: `${error.detail}. ${advice}` })
}

async function reopen(
  session: Session,
  text: string | undefined,
  flags: RecoverFlags,
): Promise<number> {
  const named = text === undefined ? null : shardsIn([text], SHARDS_MAX)
  if (typeof named === 'string') throw new UsageError(named)
  const lost = new Set(await lostShards(session))
  const shards = named?.filter(shard => lost.has(shard)) ?? [...lost]
  if (shards.length === 0) {
    const others = lost.size === 0 ? '' : `; lost: ${ranges([...lost])}`
    show(
      session,
      { shards },
      `no group reports ${named ? 'these shards' : 'a shard'} as lost: nothing changes${others}`,
    )
    return CODE.ok
  }
  const plan = `Lost shards ${ranges(shards)} begin empty: their keys, locks included, read as absent. If you have a backup, run shardctl restore BACKUP --shard ${ranges(shards)} instead.`
  const { unread } = await liveKeyspaces(catalogOf(session))
  const names = unread.filter(({ shard }) => shards.includes(shard)).map(({ name }) => name)
  const lines = [plan, ...(names.length > 0 ? [`Keyspaces in them: ${names.join(', ')}.`] : [])]
  if (!isConfirmed(session, flags, { shards }, lines)) return CODE.usage
  const left = await reopenShards(session, shards, flags.reason)
  const outcome =
    left.length === 0
      ? 'they are served again'
      : `shards ${ranges(left)} are still lost: repeat the command once their moves have finished`
  if (!session.isJson) say(outcome)
  return left.length === 0 ? CODE.ok : CODE.unavailable
}

export async function abandon(
  session: Session,
  names: readonly string[],
  flags: RecoverFlags,
): Promise<number> {
  const gids = [...new Set(names.map(name => wholeNumber(name, 'gid', 1)))]
  for (const gid of gids) await session.shardmasters.plan({ op: 'abandon', gid })
  const cluster = await readCluster(session)
  const objection = whyFormerGroupsMatter(cluster, gids)
  if (objection !== null) throw new UsageError(objection)
  const shards = leadersIn(cluster.views)
    .flatMap(({ machine }) => machine.shards)
    .filter(({ phase, peer }) => phase === 'awaited' && gids.includes(peer))
    .map(({ shard }) => shard)
  const group = `group ${gids.join(', ')}`
  const plan = [
    `Shards that only ${group} has become LOST. Awaited from it now: ${ranges(shards) || 'none'}.`,
    `If one of its disks exists, run shardctl recover ${gids.length === 1 ? gids[0] : 'GID'} instead.`,
    `Switch off first: all replicas of ${group}.`,
    ...leaderlessFormerGroups(cluster)
      .filter(gid => !gids.includes(gid))
      .map(
        gid =>
          `Start first, unless it has handed over all its shards: group ${gid}. It has left and has no leader, so any shard it still holds may be declared LOST.`,
      ),
  ]
  if (!isConfirmed(session, flags, { gid: gids[0], gids, shards }, plan)) return CODE.usage
  for (const gid of gids) {
    const reason = flags.reason ?? ''
    const { num } = await session.shardmasters.change({ op: 'abandon', gid }, { reason })
    session.hasChanged = true
    if (!session.isJson)
      say(`configuration ${num}: shardctl status shows the lost shards in a few seconds`)
  }
  return CODE.ok
}

/** Prints the plan, and returns whether --yes was given. */
function isConfirmed(
  session: Session,
  { yes = false }: RecoverFlags,
  json: unknown,
  lines: readonly string[],
): boolean {
  const how = yes ? [] : ['To proceed, run the same command with --yes']
  show(session, json, [...lines, ...how].join('\n'))
  return yes
}
