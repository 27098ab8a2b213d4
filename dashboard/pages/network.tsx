// The links between the machines and their clocks: findings, then the faulty links, then a matrix.
// A large cluster shows the machines with problems, and each machine has a list of all its links.

import { naturally } from '../../ops/cluster-state/link-text.ts'
import { isFaulty, type Network } from '../../ops/cluster-state/network.ts'
import { FAULTS_MAX, MATRIX_MAX, summaryText } from '../../ops/cluster-state/network-text.ts'
import type { Finding } from '../../ops/monitoring/alerts/findings/verdict.ts'
import { Missing, page } from '../page.ts'
import { Findings } from '../views/findings.tsx'
import { visible } from '../views/html.ts'
import { Panel } from '../views/layout.tsx'
import { ClockTable, LinkMatrix, LinkTable } from '../views/network-tables.tsx'

type NetworkModel = Network & {
  readonly findings: readonly Finding[]
  /** The machine whose links are listed; null for the matrix. */
  readonly machine: string | null
}

const PATH = '/network'

export const networkPage = page<NetworkModel>({
  path: PATH,
  role: 'monitor',
  section: 'network',
  title: titleOf,
  isReloading: true,
  async load({ services: { reader }, session, query }) {
    const view = await reader.current()
    const network = await reader.network.current(view, reader.names, session.token)
    const machine = query.get('machine') || null
    if (machine !== null && !network.machines.some(({ name }) => name === machine))
      return new Missing(404, 'No machine of that name runs a replica.')
    const { findings } = await reader.health.current()
    const all = findings.flatMap(one => [one, ...one.symptoms])
    return { ...network, machine, findings: all.filter(({ href }) => href === PATH) }
  },
  view: (model, _context, part) => (
    <>
      <h1>{visible(titleOf(model))}</h1>
      {part('findings')}
      {(model.machine !== null || model.machines.length > MATRIX_MAX) && <Chooser {...model} />}
      {part('links')}
    </>
  ),
  parts: {
    findings: model => (
      <>
        <p>{visible(summaryText(model))}</p>
        <Findings findings={model.findings.map(one => ({ ...one, href: null }))} notes={[]} />
      </>
    ),
    links: model =>
      model.machine === null ? <AllMachines {...model} /> : <OneMachine {...model} />,
  },
})

function titleOf({ machine }: NetworkModel): string {
  return machine === null ? 'Network' : `Network: ${machine}`
}

function AllMachines(network: NetworkModel) {
  const { machines, links, unit } = network
  const shown = machines.slice(0, MATRIX_MAX)
  const some = `${shown.length} of ${machines.length} ${unit}s, problems first`
  const faulty = links.filter(isFaulty)
  const clocks = machines.toSorted((a, b) => Number(b.isClockOff) - Number(a.isClockOff))
  return (
    <>
      {faulty.length > 0 && (
        <Panel
          title="Faulty links"
          note={
            faulty.length > FAULTS_MAX
              ? `the worst ${FAULTS_MAX} of ${faulty.length}; open a ${unit} for all of its own`
              : 'as each end sees them'
          }
        >
          <LinkTable links={faulty.slice(0, FAULTS_MAX)} />
        </Panel>
      )}
      <div class="network">
        <Panel title="Round trips" note={shown.length < machines.length ? `ms; ${some}` : 'ms'}>
          <LinkMatrix network={network} machines={shown} />
        </Panel>
        <Panel
          title="Clocks"
          note={`against the median${shown.length < machines.length ? `; ${some}` : ''}`}
        >
          <ClockTable machines={clocks.slice(0, MATRIX_MAX)} unit={unit} />
        </Panel>
      </div>
    </>
  )
}

function OneMachine({ machine, machines, links, unit }: NetworkModel) {
  const own = links.filter(link => link.from === machine || (link.to === machine && isFaulty(link)))
  return (
    <div class="network">
      <Panel title="Links" note="worst first">
        <LinkTable links={own} />
      </Panel>
      <Panel title="Clock" note="against the median">
        <ClockTable machines={machines.filter(({ name }) => name === machine)} unit={unit} />
      </Panel>
    </div>
  )
}

function Chooser({ machine, machines, unit }: NetworkModel) {
  return (
    <form class="row" method="get" action={PATH}>
      <label>
        Links of
        <select name="machine">
          <option value="">{`all ${unit}s`}</option>
          {machines
            .map(({ name }) => name)
            .sort(naturally)
            .map(name => (
              <option value={name} selected={name === machine}>
                {visible(name)}
              </option>
            ))}
        </select>
      </label>
      <button type="submit">Show</button>
    </form>
  )
}
