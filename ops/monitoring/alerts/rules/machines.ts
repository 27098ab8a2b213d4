// Alerts on machines and the controller. Their metrics come from the shardmasters' leader, and do
// not exist in a cluster without agents. Only MachineSilent also works without them.

import type { Alert } from '../alert.ts'
import { controllerBlocked } from '../findings/explanations.ts'
import { machineSilent, unusedMachineSilent } from '../findings/machines.ts'
import { diskFailed, portTaken } from '../findings/obstacles.ts'
import { REPLICA_LABELS, REPLICAS_DOWN, UNLESS_STARTING, withMachine } from '../recording-rules.ts'

const MACHINE = 'cluster, machine'
const SILENCE = `max by (${MACHINE}) (shardglass_machine_silence_seconds)`
const REPAIR_DELAY = `max by (${MACHINE}) (shardglass_machine_repair_delay_seconds)`
const PAUSED = 'max by (cluster) (shardglass_controller_is_paused) == 1'
const BLOCKED = 'shardglass_machine_process_is_blocked'
const FRONT = 'process="front-0-0"'
const EXITS = 'shardglass_machine_unclean_exits_total'
const DOWN_PROCESSES = `count by (${MACHINE}) (count by (${MACHINE}, role, group) (${withMachine(`(${REPLICAS_DOWN}) or (up{role="archive"} == 0 unless on (cluster) up{role="archive"} == 1)`)}))`
/** Machines that have not reported to this leader, whose election has reset their silence. */
const UNHEARD = `(${SILENCE} unless on (${MACHINE}) shardglass_machine_free_bytes)`
/**
 * Hosts with processes of several groups or services, of which none responds while other hosts do.
 * One process is enough if the agent is unheard too.
 * An agent that reports a process as down proves that its machine is reachable.
 */
const DEAD_HOSTS = [
  `(${DOWN_PROCESSES} > 1 or (${DOWN_PROCESSES} and ${UNHEARD}))`,
  `unless on (${MACHINE}) (${withMachine('up == 1')} or shardglass_machine_process_is_up == 0)`,
  'and on (cluster) up{role=~"shardmaster|shardkv"} == 1',
].join('\n')
const page = '/machines'

function applicants(state: string): string {
  return `max by (${MACHINE}) (shardglass_machine_applicants{state="${state}"}) > 0`
}

/** Replaces the leader's target labels with those of the process that a series is about. */
function asProcess(expr: string): string {
  const relabelled = ['role', 'group', 'replica'].reduce(
    (inner, label, at) =>
      `label_replace(${inner}, "${label}", "$${at + 1}", "process", "(.+)-(.+)-(.+)")`,
    `max by (${MACHINE}, process) (${expr})`,
  )
  return `max by (${REPLICA_LABELS}, machine) (${relabelled})`
}

export const MACHINE_ALERTS: readonly Alert[] = [
  {
    name: 'ShardglassMachineSilent',
    // The value is the time until repair, or -1 if no controller has planned one.
    expr: `((${REPAIR_DELAY} and ${SILENCE} > 5)\nor 0 * (${DEAD_HOSTS}) - 1) ${UNLESS_STARTING}`,
    // It fires before ReplicaDown, its symptom.
    forSeconds: 45,
    findingSeconds: 0,
    kind: 'fault',
    severity: 'warning',
    summary: 'Machine {{ $labels.machine }} is unreachable',
    description:
      'Its agent does not report, or none of its processes responds. With agents, the controller moves its replicas and services to other machines once repair is due.',
    action:
      'Start it again if you can, unless a recovery has given it up; shardctl machine list shows what the controller does.',
    explain: machineSilent,
    page,
    panel: ['overview', 'Unreachable machines'],
  },
  {
    name: 'ShardglassUnusedMachineSilent',
    expr: `${SILENCE} > 10 unless ${REPAIR_DELAY}`,
    forSeconds: 3_600,
    findingSeconds: 0,
    kind: 'maintenance',
    severity: 'info',
    summary: 'Machine {{ $labels.machine }} is unreachable, and no group or service depends on it',
    description: 'It is a spare, or its replicas were repaired elsewhere. Repair cannot use it.',
    action:
      'Start it again unless a recovery has given it up, or run shardctl machine decommission {{ $labels.machine }}.',
    explain: unusedMachineSilent,
    page,
    panel: ['overview', 'Unreachable machines'],
  },
  {
    name: 'ShardglassMachineWaiting',
    expr: applicants('waiting'),
    forSeconds: 30,
    findingSeconds: 4,
    kind: 'fault',
    severity: 'warning',
    summary: 'Machine {{ $labels.machine }} waits to be admitted',
    description:
      'It has started without its data, replaces a machine that still responds, or was retired. Unless it was retired, lost replicas are rebuilt once repair is due.',
    action: 'Check the mount of its data folder; shardctl machine list says what it waits for.',
    page,
    panel: ['overview', 'Machines that are not admitted'],
  },
  {
    name: 'ShardglassMachineRefused',
    expr: applicants('refused'),
    forSeconds: 60,
    findingSeconds: 4,
    kind: 'fault',
    severity: 'warning',
    summary: 'An agent that claims to be machine {{ $labels.machine }} is refused',
    description:
      "The machine's address does not lead to this agent, so it is probably a stray copy of the folder. It is given no replicas.",
    action: 'Stop the stray copy of its folder; shardctl machine list gives the reason.',
    page,
    panel: ['overview', 'Machines that are not admitted'],
  },
  {
    name: 'ShardglassDataKept',
    expr: `max by (${MACHINE}) (shardglass_machine_kept_directories) > 0`,
    forSeconds: 60,
    findingSeconds: 0,
    kind: 'maintenance',
    severity: 'info',
    summary: 'Machine {{ $labels.machine }} has data of former replicas in data/kept',
    description: 'It may be the only copy of some writes, so its agent never deletes it.',
    action: 'Save each directory with shardctl backup FILE --dir PATH, then delete it.',
    page,
    panel: ['overview', 'Kept directories'],
  },
  {
    name: 'ShardglassRetiredMachineRuns',
    expr: applicants('retired'),
    forSeconds: 3_600,
    findingSeconds: 0,
    kind: 'maintenance',
    severity: 'info',
    summary: 'Machine {{ $labels.machine }} is retired, but its agent still runs',
    description: 'It is given no replicas, but still has the credentials of the cluster.',
    action: 'Switch it off.',
    page,
    panel: ['overview', 'Machines that are not admitted'],
  },
  {
    name: 'ShardglassDiskFailed',
    expr: `max by (${MACHINE}) (${BLOCKED}{obstacle!="port"})`,
    forSeconds: 0,
    kind: 'fault',
    severity: 'critical',
    summary: 'The data disk of machine {{ $labels.machine }} fails, stalls or has turned read-only',
    description:
      'Its processes exit with errors or wait for it, and restarts do not help. Their groups serve while a majority is up.',
    action:
      'Read dmesg there, then repair and remount the disk, or run shardctl machine decommission {{ $labels.machine }}.',
    explain: diskFailed,
    page,
    panel: ['overview', 'Unclean exits'],
  },
  {
    name: 'ShardglassPortTaken',
    expr: asProcess(`${BLOCKED}{obstacle="port"}`),
    forSeconds: 30,
    // The child of a killed agent holds its port for a moment.
    findingSeconds: 4,
    kind: 'fault',
    severity: 'warning',
    summary:
      '{{ $labels.role }} {{ $labels.group }}-{{ $labels.replica }} cannot start: another program has its port',
    description: 'Its agent tries again at least once a minute, and at once on SIGHUP.',
    action: 'Find that program with ss -ltnp on machine {{ $labels.machine }}, and stop it.',
    explain: portTaken,
    page,
    panel: ['overview', 'Unclean exits'],
  },
  {
    name: 'ShardglassApiPortClosed',
    expr: `max by (${MACHINE}) (shardglass_machine_api_port_is_closed) > 0`,
    forSeconds: 30,
    findingSeconds: 4,
    kind: 'fault',
    severity: 'warning',
    summary: 'Machine {{ $labels.machine }} does not serve its API port',
    description: 'Another program has the port, or the process host0 is frozen or cannot start.',
    action: 'Read its log, and stop the program that ss -ltnp shows on the base port + 100.',
    page,
    panel: ['overview', 'Unclean exits'],
  },
  {
    name: 'ShardglassFrontDown',
    expr: `max by (${MACHINE}) (shardglass_machine_process_is_up{${FRONT}}) == 0 unless on (${MACHINE}) ${BLOCKED}{${FRONT}}`,
    forSeconds: 30,
    // A start takes a moment.
    findingSeconds: 4,
    kind: 'fault',
    severity: 'warning',
    summary: 'The front of machine {{ $labels.machine }} does not respond to etcd clients',
    description: 'It is frozen, overloaded or cannot start. Its agent restarts a frozen one.',
    action: "If it lasts, read the log of that machine's agent.",
    page,
    panel: ['overview', 'Unclean exits'],
  },
  {
    name: 'ShardglassRolloutBlocked',
    expr: `max by (${MACHINE}) (shardglass_machine_unready_seconds) > 120`,
    // The copies to a new disk take minutes.
    forSeconds: 780,
    findingSeconds: 0,
    kind: 'maintenance',
    severity: 'warning',
    summary: 'Machine {{ $labels.machine }} is not ready, so a rollout stops there',
    description: 'It is copying data, a process cannot start, or one of its groups is down.',
    action:
      'Read /readyz/rollout on its base port. To go on despite a dead group, run shardctl machine override.',
    page,
    panel: ['overview', 'Unclean exits'],
  },
  {
    name: 'ShardglassReadinessOverridden',
    expr: `max by (${MACHINE}) (shardglass_machine_readiness_is_overridden) > 0`,
    forSeconds: 60,
    findingSeconds: 0,
    kind: 'maintenance',
    severity: 'warning',
    summary: 'An operator has overridden the readiness of machine {{ $labels.machine }}',
    description: 'A rollout does not protect the groups that the override names.',
    action: 'Repair what /readyz/rollout on its base port lists, and replace no disk until then.',
    page,
    panel: ['overview', 'Unclean exits'],
  },
  {
    name: 'ShardglassCredentialsStale',
    expr: `max by (${MACHINE}) (shardglass_machine_credentials_are_stale) > 0`,
    forSeconds: 60,
    // A key and its certificate may be replaced a moment apart.
    findingSeconds: 4,
    kind: 'maintenance',
    severity: 'warning',
    summary:
      "Machine {{ $labels.machine }} does not use its secret or certificate, which is faulty or older than the cluster's",
    description:
      'It keeps its credentials. It restarts with older files, but not with faulty ones.',
    action: 'Give it the newest secret, or correct the file that its log names.',
    page,
    panel: ['overview', 'Unclean exits'],
  },
  {
    name: 'ShardglassProcessCrashing',
    expr: asProcess(`${EXITS} >= 3`),
    forSeconds: 0,
    kind: 'fault',
    severity: 'critical',
    summary:
      '{{ $labels.role }} {{ $labels.group }}-{{ $labels.replica }} keeps crashing on machine {{ $labels.machine }}',
    description:
      'Its agent has restarted it after at least three unclean exits, less than 15 minutes apart. It may exit too early to be scraped.',
    action: "Read the log of that machine's agent for the reason.",
    isMergedByMachine: true,
    page,
    panel: ['overview', 'Unclean exits'],
  },
  {
    name: 'ShardglassNoArchive',
    // An archive may also run without an agent.
    expr: `max by (cluster) (shardglass_service_is_running{service="archive"}) == 0 unless on (cluster) up{role="archive"} == 1 ${UNLESS_STARTING}`,
    forSeconds: 55,
    findingSeconds: 10,
    kind: 'telemetry',
    severity: 'warning',
    summary: 'No machine runs the trace archive, so nothing is traced or audited',
    description:
      'Client requests are not affected. Nodes queue spans up to a limit and then drop them.',
    action: 'Run shardctl machine list to see which machine should run it, and why it does not.',
    page,
    panel: ['overview', 'Services'],
  },
  {
    name: 'ShardglassServiceCopyMissing',
    expr: `max by (cluster, service) (shardglass_service_copies) < 2 ${UNLESS_STARTING}`,
    forSeconds: 120,
    findingSeconds: 20,
    pendingLevel: 'note',
    kind: 'telemetry',
    severity: 'warning',
    summary: 'The {{ $labels.service }} has {{ $value }} of its 2 copies',
    description:
      'Client requests are not affected. A copy is down, is still being filled, or has no machine, so another failure may lose its history.',
    action: 'Run shardctl machine list to see which machines should run it.',
    page,
    panel: ['overview', 'Services'],
  },
  {
    name: 'ShardglassControllerBlocked',
    expr: 'max by (cluster, purpose) (shardglass_controller_work{state="blocked"}) > 0',
    forSeconds: 60,
    findingSeconds: 4,
    kind: 'degraded',
    severity: 'warning',
    summary: 'The controller cannot finish its work ({{ $labels.purpose }})',
    description:
      'It needs an operator, usually because no machine has room. A group that awaits repair stays a replica short.',
    action: 'Run shardctl machine list for the reason; usually, add a machine.',
    explain: controllerBlocked,
    isMerged: true,
    page,
    panel: ['overview', 'Work of the controller'],
  },
  {
    name: 'ShardglassControllerPaused',
    expr: PAUSED,
    forSeconds: 3_600,
    findingSeconds: 0,
    pendingLevel: 'note',
    kind: 'maintenance',
    severity: 'warning',
    summary: 'The controller is paused, so nothing is repaired',
    description: 'An operator or a recovery of the shardmasters paused it over an hour ago.',
    action: 'Run shardctl repair resume once the maintenance or the recovery is over.',
    page,
    panel: ['overview', 'State of the controller'],
  },
  {
    name: 'ShardglassControllerStandstill',
    expr: `max by (cluster) (shardglass_controller_is_at_standstill) == 1 unless ${PAUSED}`,
    forSeconds: 600,
    findingSeconds: 10,
    pendingLevel: 'note',
    kind: 'degraded',
    severity: 'warning',
    summary: 'The controller stands still, so nothing is repaired',
    description:
      'Half or more of the machines with voters are unreachable, a restore is unfinished, or the shardmasters have lost data.',
    action: 'Run shardctl repair status for the reason, and the command that ends it.',
    page,
    panel: ['overview', 'State of the controller'],
  },
]
