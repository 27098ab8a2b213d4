// The sources of the metrics on machines and the controller, read from the leader's fleet view.

import type { Config } from '../../shardmaster/config/config.ts'
import { SERVICES } from '../../shardmaster/fleet/registry.ts'
import type { Obstacle } from '../../shardmaster/fleet/report.ts'
import { PURPOSES } from '../../shardmaster/fleet/step.ts'
import {
  type FleetView,
  isSilent,
  type MachineView,
  repairDelayMs,
  strandedReplicas,
} from '../../shardmaster/fleet/view.ts'
import {
  type FLEET_FAMILIES,
  MACHINE_SERIES_MAX,
  MACHINE_STATES,
  WORK_STATES,
} from './families-fleet.ts'
import { by, cachedFor, type Sample, type SampleSource, type SourcesOf } from './metric-sources.ts'
import { type NamedCounts, named } from './named-counts.ts'
import { placementRisks } from './placement-risks.ts'

/** Long enough for all families of a scrape to show the same view. */
const VIEW_CACHE_MS = 50

/** `view` returns null unless this replica leads. `steps` counts by op and purpose. */
export function fleetSources(
  view: () => FleetView | null,
  steps: NamedCounts,
  config: () => Config | null = () => null,
): SourcesOf<keyof typeof FLEET_FAMILIES> {
  const cached = cachedFor(VIEW_CACHE_MS, view)
  const of =
    (read: (fleet: FleetView) => number | Iterable<Sample>): SampleSource =>
    () => {
      const fleet = cached()
      return fleet === null || fleet.machines.length + fleet.applicants.length === 0
        ? []
        : read(fleet)
    }
  const byMachine = (read: (machine: MachineView, fleet: FleetView) => number | null) =>
    of(fleet =>
      listed(fleet).flatMap(machine => {
        const value = read(machine, fleet)
        return value === null ? [] : { labels: { machine: machine.name }, value }
      }),
    )
  const byProcess = (read: (process: Process) => number) =>
    of(fleet =>
      listed(fleet).flatMap(machine =>
        processesOf(machine).map(process => ({
          labels: { machine: machine.name, process: process.name },
          value: read(process),
        })),
      ),
    )
  return {
    machines: of(({ machines }) =>
      by(
        'state',
        MACHINE_STATES.map(state => [state, machines.filter(one => one.state === state).length]),
      ),
    ),
    machines_silent: of(fleet => present(fleet).filter(isSilent).length),
    machine_silence_seconds: byMachine(({ silentMs }) => silentMs / 1000),
    machine_repair_delay_seconds: byMachine((machine, fleet) => {
      const delayMs = repairDelayMs(machine, fleet, Date.now())
      return delayMs === null ? null : delayMs / 1000
    }),
    machine_stranded_replicas: byMachine((machine, fleet) =>
      isSilent(machine) ? strandedReplicas(machine, fleet, Date.now()) || null : null,
    ),
    groups_at_risk: of(fleet => {
      const latest = config()
      return latest === null ? [] : placementRisks(latest, fleet).slice(0, MACHINE_SERIES_MAX)
    }),
    machine_is_drained: byMachine(({ drainedUntil }) => (drainedUntil > Date.now() ? 1 : null)),
    machine_is_leaving: byMachine(({ state }) => (state === 'decommissioning' ? 1 : null)),
    machine_applicants: of(applicantsOf),
    machine_free_bytes: byMachine(({ last }) => last?.freeBytes ?? null),
    machine_kept_directories: byMachine(({ last }) => last?.keptDirectories || null),
    machine_api_port_is_closed: byMachine(one =>
      one.last?.isApiPortClosed && !isSilent(one) ? 1 : null,
    ),
    machine_unready_seconds: byMachine(one =>
      one.last?.unreadyMs && !isSilent(one) ? one.last.unreadyMs / 1000 : null,
    ),
    machine_readiness_is_overridden: byMachine(one =>
      one.last?.isOverridden && !isSilent(one) ? 1 : null,
    ),
    machine_credentials_are_stale: byMachine(one =>
      one.last?.hasStaleCredentials && !isSilent(one) ? 1 : null,
    ),
    machine_relayed_requests_total: of(fleet =>
      listed(fleet).flatMap(({ name, last }) =>
        Object.entries(last?.relayed ?? {}).map(([result, value]) => ({
          labels: { machine: name, result },
          value,
        })),
      ),
    ),
    machine_certificate_expiry_timestamp_seconds: byMachine(({ last }) =>
      last?.certificateEnd ? last.certificateEnd / 1000 : null,
    ),
    machine_process_is_up: byProcess(({ isUp }) => Number(isUp)),
    machine_unclean_exits_total: byProcess(({ uncleanExits }) => uncleanExits),
    machine_process_is_blocked: of(fleet =>
      listed(fleet).flatMap(machine =>
        [...processesOf(machine), ...stalledAgentOf(machine)].flatMap(
          ({ name: process, obstacle }) =>
            obstacle ? { labels: { machine: machine.name, process, obstacle }, value: 1 } : [],
        ),
      ),
    ),
    service_copies: of(fleet => by('service', copiesOf(fleet))),
    service_is_running: of(fleet => {
      const running = present(fleet)
        .flatMap(processesOf)
        .flatMap(({ name, isUp }) => (isUp ? name : []))
      return by(
        'service',
        SERVICES.map(service => [service, Number(running.includes(`${service}-0-0`))]),
      )
    }),
    controller_work: of(({ work }) =>
      PURPOSES.flatMap(purpose =>
        WORK_STATES.map(state => ({
          labels: { purpose, state },
          value: work.filter(one => one.purpose === purpose && one.state === state).length,
        })),
      ),
    ),
    controller_is_at_standstill: of(({ standstill }) => Number(standstill !== null)),
    controller_is_paused: of(({ pausedBy }) => Number(pausedBy !== null)),
    controller_steps_total: () => named(steps, ['op', 'purpose']),
  }
}

/**
 * The machines that are not retired, the longest silent first. A machine with a new disk has two
 * records for a while; the one that reported last stands for it.
 */
function present({ machines }: FleetView): readonly MachineView[] {
  const bySilence = (one: MachineView, other: MachineView): number => other.silentMs - one.silentMs
  const records = machines.filter(({ state }) => state !== 'retired').sort(bySilence)
  return [...new Map(records.map(one => [one.name, one])).values()].sort(bySilence)
}

function listed(fleet: FleetView): readonly MachineView[] {
  return present(fleet).slice(0, MACHINE_SERIES_MAX)
}

/** `name` holds the labels of the process's own scrape target: `shardkv-1-2`, `archive-0-0`. */
type Process = {
  readonly name: string
  readonly isUp: boolean
  readonly uncleanExits: number
  readonly obstacle: Obstacle | undefined
}

/** A second copy counts once the two have copied each other. */
function copiesOf(fleet: FleetView): readonly (readonly [string, number])[] {
  const machines = present(fleet)
  // A view has a balancer from cluster version 5 on.
  if (fleet.balancer === undefined || machines.length < 2) return []
  return SERVICES.flatMap(service => {
    const hosts = machines.filter(({ services }) => services.includes(service))
    const running = hosts
      .flatMap(host => (isSilent(host) ? [] : (host.last?.services ?? [])))
      .filter(one => one.service === service && one.isRunning)
    const filled = running.filter(({ copiedFrom }) => copiedFrom?.length).length
    return hosts.length === 0 ? [] : [[service, filled || Math.min(1, running.length)] as const]
  })
}

/** The processes that a machine should run. Empty if it is silent, since its report is stale. */
function processesOf(machine: MachineView): readonly Process[] {
  const { last } = machine
  if (last === null || isSilent(machine)) return []
  const replicas = machine.replicas
    .filter(({ order }) => order === 'run')
    .map(({ gid, replica, since }) => {
      const reported = last.replicas.find(one => one.gid === gid && one.since === since)
      return {
        name: `${gid === 0 ? 'shardmaster' : 'shardkv'}-${gid}-${replica}`,
        isUp: reported?.state === 'running' && reported.observed !== null,
        uncleanExits: reported?.uncleanExits ?? 0,
        obstacle: reported?.observed ? undefined : reported?.obstacle,
      }
    })
  const services = machine.services.map(service => {
    const {
      isRunning = false,
      uncleanExits = 0,
      obstacle,
    } = last.services.find(one => one.service === service) ?? {}
    return { name: `${service}-0-0`, isUp: isRunning, uncleanExits, obstacle }
  })
  if (last.front === undefined) return [...replicas, ...services]
  const { isServing: isUp, uncleanExits, obstacle } = last.front
  return [...replicas, ...services, { name: 'front-0-0', isUp, uncleanExits, obstacle }]
}

function stalledAgentOf(machine: MachineView): readonly { name: string; obstacle: 'stalled' }[] {
  if (!machine.last?.isDiskStalled || isSilent(machine)) return []
  return [{ name: 'agent-0-0', obstacle: 'stalled' }]
}

function applicantsOf({ applicants, machines }: FleetView): Iterable<Sample> {
  const retired = new Set(machines.filter(({ state }) => state === 'retired').map(({ id }) => id))
  const samples = new Map<string, Sample>()
  for (const applicant of applicants.slice(0, MACHINE_SERIES_MAX)) {
    const state = retired.has(applicant.id) ? 'retired' : applicant.state
    const key = `${state} ${applicant.name}`
    const value = (samples.get(key)?.value ?? 0) + 1
    samples.set(key, { labels: { machine: applicant.name, state }, value })
  }
  return samples.values()
}
