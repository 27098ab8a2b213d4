// The tables of the Network page. A faulty link is always named in words, and not by colour alone.

import { lossText, roundTripText, STATE_WORDS } from '../../ops/cluster-state/link-text.ts'
import {
  isFaulty,
  type MachineLink,
  type Network,
  type NetworkMachine,
} from '../../ops/cluster-state/network.ts'
import {
  cellText,
  clockText,
  faultsText,
  linkFinder,
} from '../../ops/cluster-state/network-text.ts'
import { visible } from './html.ts'
import { Empty, Table } from './layout.tsx'

type Machines = { readonly machines: readonly NetworkMachine[] }

export function LinkMatrix({ network, machines }: Machines & { readonly network: Network }) {
  const find = linkFinder(network)
  return (
    <div class="link-matrix">
      <Table
        label="Round trips"
        head={['From ↓ to →', ...machines.map(({ name }) => visible(name))]}
      >
        {machines.map(from => (
          <tr>
            <th scope="row">
              <MachineName name={from.name} />
            </th>
            {from.isReporting ? (
              machines.map(to => {
                const link = find(from.name, to.name)
                if (from === to && !(link && isFaulty(link))) return <td />
                return <td class={toneOf(link)}>{cellText(link)}</td>
              })
            ) : (
              <td colspan={machines.length} class="link-unknown">
                no report
              </td>
            )}
          </tr>
        ))}
      </Table>
      <p class="dim">A dash: not measured. Relayed: cut, but another node carries the traffic.</p>
    </div>
  )
}

export function LinkTable({ links }: { readonly links: readonly MachineLink[] }) {
  if (links.length === 0) return <Empty>No link has been measured.</Empty>
  const head = [
    'Link',
    'State',
    ['Round trip, ms', 'num'],
    ['Resent', 'num'],
    'Affected nodes',
  ] as const
  return (
    <div class="link-list">
      <Table label="Links" head={head}>
        {links.map(link => (
          <tr>
            <th scope="row">
              <MachineName name={link.from} /> → <MachineName name={link.to} />
            </th>
            <td>
              <span class={toneOf(link)}>{STATE_WORDS[link.state]}</span>
            </td>
            <td class="num">{roundTripText(link.roundTripMicros)}</td>
            <td class="num">{lossText(link.lossRatio)}</td>
            <td>{visible(faultsText(link))}</td>
          </tr>
        ))}
      </Table>
    </div>
  )
}

export function ClockTable({ machines, unit }: Machines & Pick<Network, 'unit'>) {
  return (
    <div class="link-list">
      <Table label="Clocks" head={[unit === 'node' ? 'Node' : 'Machine', 'Offset']}>
        {machines.map(machine => (
          <tr>
            <th scope="row">{visible(machine.name)}</th>
            <td>
              <span class={machine.isClockOff ? 'link-warn' : 'dim'}>{clockText(machine)}</span>
            </td>
          </tr>
        ))}
      </Table>
    </div>
  )
}

function MachineName({ name }: { readonly name: string }) {
  return <a href={`/network?machine=${encodeURIComponent(name)}`}>{visible(name)}</a>
}

function toneOf(link: MachineLink | undefined): string {
  if (link?.state === 'ok') return 'link-ok'
  if (link === undefined || !isFaulty(link)) return 'link-unknown'
  return link.state === 'lossy' || link.state === 'slow' ? 'link-warn' : 'link-bad'
}
