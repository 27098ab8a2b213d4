// Machines at a glance: a card for each, or in a large cluster for those that need attention.

import { groupName } from '../model/groups.ts'
import type { HostedReplica, MachineSummary } from '../model/machine-summary.ts'
import { whole } from './format.ts'
import { visible } from './html.ts'
import { colourOf } from './layout.tsx'
import { machineHref } from './machine-table.tsx'
import { shortener } from './short-names.ts'

type MachinesProps = { readonly machines: readonly MachineSummary[] }

const CARDS_MAX = 10
const REPLICAS_SHOWN = 16
const PIPS_SHOWN = 8

export function MachineCards({ machines }: MachinesProps) {
  const isLarge = machines.length > CARDS_MAX
  const troubled = ['bad', 'warn', 'note'].flatMap(level =>
    machines.filter(one => one.level === level),
  )
  return (
    <>
      <ul class={isLarge ? 'machine-cards some' : 'machine-cards'}>
        {(isLarge ? troubled.slice(0, CARDS_MAX) : machines).map(machine => (
          <Card {...machine} />
        ))}
      </ul>
      {isLarge && <MachineGrid machines={machines} />}
    </>
  )
}

/** One small tile per machine, with its replicas, zone by zone. */
export function MachineGrid({ machines }: MachinesProps) {
  const zones = [...new Set(machines.map(({ zone }) => zone ?? ''))].sort()
  const shorten = shortener(machines.map(({ name }) => name))
  return (
    <div class="machine-grid">
      {zones.map(zone => (
        <div>
          {zones.length > 1 && (
            <span class="dim" title={visible(zone)}>
              {visible(zone || 'no zone')}
            </span>
          )}
          {machines
            .filter(one => (one.zone ?? '') === zone)
            .map(one => (
              // The tables offer the same links, so the keyboard skips these.
              <a
                class={one.level}
                href={machineHref(one.name)}
                tabindex={-1}
                title={visible(`${one.name}: ${one.state}`)}
              >
                <b>
                  {visible(shorten(one.name)) +
                    { ok: '', note: '', warn: ' !', bad: ' ✕' }[one.level]}
                </b>
                {one.replicas.slice(0, PIPS_SHOWN).map(replica => (
                  <Pip {...replica} />
                ))}
              </a>
            ))}
        </div>
      ))}
    </div>
  )
}

export function healthyText(machines: readonly MachineSummary[]): string {
  const healthy = machines.filter(({ isHealthy }) => isHealthy)
  return `${whole(healthy.length)} of ${whole(machines.length)} healthy`
}

function Card(machine: MachineSummary) {
  const { name, zone, level, state, replicas } = machine
  return (
    <li class={`is-${level}`}>
      <div>
        <a href={machineHref(name)}>{visible(name)}</a>{' '}
        <span class="dim">{visible(zone ?? '')}</span>
      </div>
      <p>{visible(state)}</p>
      <div class="hosted">
        {replicas.slice(0, REPLICAS_SHOWN).map(replica => (
          <Replica {...replica} />
        ))}
        {replicas.length > REPLICAS_SHOWN && `+${replicas.length - REPLICAS_SHOWN}`}
      </div>
    </li>
  )
}

function Replica(replica: HostedReplica) {
  const { name, gid, state } = replica
  return (
    <span title={visible(`${name}: ${state}`)}>
      <Pip {...replica} />
      {groupName(gid)}
    </span>
  )
}

function Pip({ gid, state }: HostedReplica) {
  return <i class={`pip ${state} hue${colourOf(gid)}`} />
}
