// Machines and the controller. Only the shardmasters' leader exports series of these families, and
// only in a cluster with agents.

import { GROUP_PORTS } from '../../shardmaster/fleet/ports.ts'
import { SERVICES } from '../../shardmaster/fleet/registry.ts'
import { OBSTACLES, RELAY_RESULTS } from '../../shardmaster/fleet/report.ts'
import { PURPOSES } from '../../shardmaster/fleet/step.ts'
import { counter, gauge, type LabelValues, MASTERS } from './metric-family.ts'

/** The most machines that have series of their own. Silent machines come first. */
export const MACHINE_SERIES_MAX = 256

export const MACHINE_STATES = ['active', 'decommissioning', 'retired'] as const
export const WORK_STATES = ['running', 'waiting', 'blocked'] as const
export const PLACEMENT_RISKS = ['one-zone', 'few-zones', 'no-agent', 'not-grown'] as const
const STEP_OPS = [
  'place',
  'found',
  'join',
  'stop',
  'delete',
  'forget',
  'serve',
  'retire',
  'note',
  'move',
  'defrag',
]

const machine: LabelValues = { bound: 'name of a machine', max: MACHINE_SERIES_MAX }
/** A group has at most nine replica ids. */
const process: LabelValues = {
  bound: 'role, group and replica of a process',
  max: 9 * (GROUP_PORTS + 1) + [...SERVICES, 'front'].length,
}

export const FLEET_FAMILIES = {
  machines: gauge(MASTERS, 'Registered machines', { state: MACHINE_STATES }),
  machines_silent: gauge(MASTERS, 'Machines that are not retired and have not reported for 5 s'),
  machine_silence_seconds: gauge(
    MASTERS,
    "Time since the machine's last report, or since the leader's election if there was none",
    { machine },
  ),
  machine_repair_delay_seconds: gauge(
    MASTERS,
    'For a silent machine with replicas or services: time until their repair is due',
    { machine },
  ),
  machine_stranded_replicas: gauge(
    MASTERS,
    'For a silent machine: replicas that no other machine can take, if any',
    { machine },
  ),
  groups_at_risk: gauge(
    MASTERS,
    'Groups that would not survive the zone (few-zones: no placement would), lack an agent, or have not grown',
    { risk: PLACEMENT_RISKS, zone: { bound: 'name of a zone', max: MACHINE_SERIES_MAX } },
  ),
  machine_is_drained: gauge(MASTERS, '1 for a machine that is drained', { machine }),
  machine_is_leaving: gauge(MASTERS, '1 for a machine that is being decommissioned', { machine }),
  machine_applicants: gauge(
    MASTERS,
    'Agents that report and are not admitted; refused: a copy of a folder in another place',
    { machine, state: ['waiting', 'refused', 'retired'] },
  ),
  machine_free_bytes: gauge(MASTERS, "Free space in the machine's data folder", { machine }),
  machine_kept_directories: gauge(MASTERS, 'Directories in data/kept, for a machine that has any', {
    machine,
  }),
  machine_api_port_is_closed: gauge(MASTERS, '1 for a machine that does not serve its API port', {
    machine,
  }),
  machine_unready_seconds: gauge(
    MASTERS,
    "For how long an admitted machine's /readyz/rollout has failed",
    { machine },
  ),
  machine_readiness_is_overridden: gauge(
    MASTERS,
    '1 for a machine on which shardctl machine override is in effect',
    { machine },
  ),
  machine_credentials_are_stale: gauge(
    MASTERS,
    '1 for a served machine that does not use its secret or certificate, which is faulty or outdated',
    { machine },
  ),
  machine_relayed_requests_total: counter(
    MASTERS,
    "Finished requests for /v1/relay on the machine's API port; failed: it could not connect",
    { machine, result: RELAY_RESULTS },
  ),
  machine_certificate_expiry_timestamp_seconds: gauge(
    MASTERS,
    "When the certificate of the machine's agent expires",
    { machine },
  ),
  machine_process_is_up: gauge(
    MASTERS,
    '1 if a process that a responding machine should run is up; process: ROLE-GROUP-REPLICA',
    { machine, process },
  ),
  machine_unclean_exits_total: counter(
    MASTERS,
    'Unclean exits of such a process; resets after 15 minutes without one',
    { machine, process },
  ),
  machine_process_is_blocked: gauge(
    MASTERS,
    "1 while a port in use, I/O errors or a read-only file system stop such a process, or the agent's disk is stalled",
    { machine, process, obstacle: [...OBSTACLES, 'stalled'] },
  ),
  service_copies: gauge(
    MASTERS,
    'Running copies of the service that have its history; absent on one machine',
    { service: SERVICES },
  ),
  service_is_running: gauge(MASTERS, '1 if a responding machine runs the service', {
    service: SERVICES,
  }),
  controller_work: gauge(MASTERS, 'Work that the controller has begun, waits for, or cannot do', {
    purpose: PURPOSES,
    state: WORK_STATES,
  }),
  controller_is_at_standstill: gauge(MASTERS, '1 while the controller moves nothing at all'),
  controller_is_paused: gauge(MASTERS, '1 while the controller is paused'),
  controller_steps_total: counter(MASTERS, 'Steps that the controller took on this replica', {
    op: STEP_OPS,
    purpose: PURPOSES,
  }),
} as const
