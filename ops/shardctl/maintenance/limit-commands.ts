// `shardctl limit`: set and list the limits of tokens, keyspaces and prefixes.

import { Argument, type Command } from 'commander'
import {
  LIMIT_NAMES,
  LIMITED_KINDS,
  type LimitName,
  type TenantLimits,
} from '../../../server/base/tenant-limits.ts'
import { escaped } from '../../../server/process/log.ts'
import { columns } from '../../cluster-state/cluster-view.ts'
import { limitsOf, limitText, NO_LIMIT, type Texts } from '../../cluster-state/tenant-settings.ts'
import { warn } from '../confirmation.ts'
import { catalogOf } from '../keyspaces/catalog.ts'
import { CODE, flagOf, type Run, type Session, say, show, UsageError } from '../session.ts'

const HEAD = ['KIND', 'NAME', 'CALLS/S', 'BYTES/S', 'CONNECTIONS', 'WATCHERS', 'QUOTA']

export function addLimitCommands(program: Command, run: Run): void {
  const group = program.command('limit').description('limit a token, a keyspace or a prefix')
  group
    .command('set')
    .addArgument(new Argument('<kind>').choices(LIMITED_KINDS))
    .argument('<name>')
    .description(`change the given limits; ${NO_LIMIT} removes one`)
    .option('--calls-per-second <count>', 'for a token or a keyspace, at each front or host')
    .option('--bytes-per-second <size>', 'likewise, of requests and responses together')
    .option('--connections <count>', 'likewise')
    .option('--watchers <count>', 'likewise')
    .option('--quota <size>', 'for a prefix of native keys: the size of its keys and values')
    .action(run(set))
  group.command('list').description('list the limits').action(run(list))
}

async function set(
  session: Session,
  kind: TenantLimits['kind'],
  name: string,
  flags: Texts<LimitName>,
): Promise<number> {
  const amounts = limitsOf(flags, flagOf)
  if (Object.keys(amounts).length === 0)
    throw new UsageError(`give one of ${LIMIT_NAMES.map(flagOf).join(', ')}`)
  if (name === '') throw new UsageError(`the ${kind} is empty`)
  const isLimited = Object.values(amounts).some(Boolean)
  if (kind === 'keyspace' && isLimited) await catalogOf(session).resolve(name)
  if (kind === 'prefix' && isLimited && name === '*')
    throw new UsageError('a prefix is no pattern, and all keys together cannot have a quota')
  if (kind === 'prefix' && isLimited && name.endsWith('*'))
    warn(session, 'a prefix is no pattern: these keys must contain the *')
  const { tokens } = session.shardmasters
  const delivery = await tokens.limit({ kind, name, ...amounts })
  session.hasChanged = true
  const own = (await tokens.limits()).find(one => one.kind === kind && one.name === name)
  show(session, { kind, name, ...own, ...delivery }, tableOf([own ?? { kind, name }]))
  if (delivery.unconfirmed.length > 0 && !session.isJson)
    say(`not yet known to: ${escaped(delivery.unconfirmed.join(', '))}`)
  return CODE.ok
}

async function list(session: Session): Promise<number> {
  const limits = (await session.shardmasters.tokens.limits()).toSorted((one, other) =>
    `${one.kind} ${one.name}` < `${other.kind} ${other.name}` ? -1 : 1,
  )
  show(session, { limits }, limits.length === 0 ? 'no limits are set' : tableOf(limits))
  return CODE.ok
}

function tableOf(all: readonly TenantLimits[]): string {
  const cellOf = (limits: TenantLimits, name: LimitName): string =>
    limits[name] === undefined ? '-' : limitText(limits, name)
  const rows = all.map(one => [
    one.kind,
    escaped(one.name),
    ...LIMIT_NAMES.map(name => cellOf(one, name)),
  ])
  return columns([HEAD, ...rows])
}
