// The Grafana overview's row on machines and the controller.

import type { Panel, Query, Row } from '../board.ts'
import { inCluster, maxBy } from '../query.ts'

function panelOf(
  {
    emptyWhile = 'no controller reports, as without agents',
    ...panel
  }: Pick<Query, 'emptyWhile'> &
    Pick<Panel, 'title' | 'question' | 'description' | 'unit' | 'alerts' | 'keepsZeros'>,
  ...queries: readonly (readonly [expr: string, legend: string])[]
): Panel {
  return {
    ...{ kind: 'lines', width: 8, page: '/machines', ...panel },
    queries: queries.map(([expr, legend]) => ({ expr, legend, emptyWhile })),
  }
}

export const MACHINES: Row = {
  title: 'Machines and the controller',
  panels: [
    panelOf(
      {
        title: 'Unreachable machines',
        emptyWhile: 'every agent reports',
        question: 'Which machine is unreachable, and when does its repair begin?',
        alerts: ['ShardglassMachineSilent', 'ShardglassUnusedMachineSilent'],
        description: 'Time since their last report, and until their repair is due.',
        unit: 'seconds',
      },
      [
        `${maxBy('machine', inCluster('machine_silence_seconds'))} > 5`,
        '{{machine}} unreachable for',
      ],
      [maxBy('machine', inCluster('machine_repair_delay_seconds')), '{{machine}} repair in'],
    ),
    panelOf(
      {
        title: 'Obstacles to repair',
        emptyWhile: 'nothing holds up a repair',
        question: 'Why is an unreachable machine not replaced?',
        description: 'A drain puts off the repair. Stranded replicas need another machine.',
        unit: 'count',
      },
      [maxBy('machine', inCluster('machine_is_drained')), '{{machine}} drained'],
      [maxBy('machine', inCluster('machine_stranded_replicas')), '{{machine}} stranded replicas'],
    ),
    panelOf(
      {
        title: 'Machines that are not admitted',
        emptyWhile: 'every agent is admitted',
        question: 'Which agent cannot join?',
        alerts: [
          'ShardglassMachineWaiting',
          'ShardglassMachineRefused',
          'ShardglassRetiredMachineRuns',
        ],
        description: 'Agents without their data, stray copies of a folder, and retired machines.',
        unit: 'count',
      },
      [maxBy('machine, state', inCluster('machine_applicants')), '{{machine}} {{state}}'],
    ),
    panelOf(
      {
        title: 'Work of the controller',
        question: 'Is a repair running or blocked?',
        alerts: ['ShardglassControllerBlocked'],
        description: 'All zero at rest. Blocked work needs an operator.',
        unit: 'count',
      },
      [maxBy('purpose, state', inCluster('controller_work')), '{{purpose}} {{state}}'],
    ),
    panelOf(
      {
        title: 'State of the controller',
        question: 'Would the controller repair a failure?',
        alerts: ['ShardglassControllerPaused', 'ShardglassControllerStandstill'],
        description: '1 while it repairs nothing.',
        unit: 'count',
      },
      [maxBy('', inCluster('controller_is_paused')), 'paused'],
      [maxBy('', inCluster('controller_is_at_standstill')), 'standing still'],
    ),
    panelOf(
      {
        title: 'Unclean exits',
        emptyWhile: 'no agent reports a fault',
        question: 'Which process keeps crashing?',
        alerts: [
          'ShardglassProcessCrashing',
          'ShardglassDiskFailed',
          'ShardglassPortTaken',
          'ShardglassApiPortClosed',
          'ShardglassFrontDown',
          'ShardglassRolloutBlocked',
          'ShardglassReadinessOverridden',
          'ShardglassCredentialsStale',
        ],
        description: 'Exits in the last five minutes, and processes that should run and do not.',
        unit: 'count',
      },
      [
        `${maxBy('machine, process', `increase(${inCluster('machine_unclean_exits_total')}[5m])`)} > 0`,
        '{{program}}-{{machine}} exits',
      ],
      [maxBy('machine', inCluster('machine_api_port_is_closed')), '{{machine}} API port closed'],
      [`count by (machine) (${inCluster('machine_unready_seconds')})`, '{{machine}} not ready'],
      [maxBy('machine', inCluster('machine_readiness_is_overridden')), '{{machine}} overridden'],
      [
        maxBy('machine', inCluster('machine_credentials_are_stale')),
        '{{machine}} stale credentials',
      ],
      [
        `count by (machine) (${inCluster('machine_process_is_up')} == 0)`,
        '{{machine}} processes down',
      ],
      [
        maxBy('machine, process, obstacle', inCluster('machine_process_is_blocked')),
        '{{program}}-{{machine}}: {{obstacle}}',
      ],
    ),
    panelOf(
      {
        title: 'Services',
        question: 'Are the archive and the dashboard running?',
        alerts: ['ShardglassNoArchive', 'ShardglassServiceCopyMissing'],
        description: 'The running copies of each service that have its history.',
        unit: 'count',
        keepsZeros: true,
      },
      [
        `${maxBy('service', inCluster('service_copies'))} or ${maxBy('service', inCluster('service_is_running'))}`,
        '{{service}}',
      ],
    ),
    panelOf(
      {
        title: 'Groups at risk',
        emptyWhile: 'no group is known to be at risk',
        question: 'Would the failure of one zone stop a group?',
        alerts: [
          'ShardglassMajorityInOneZone',
          'ShardglassTooFewZones',
          'ShardglassGroupUnmanaged',
          'ShardglassGroupNotGrown',
        ],
        description:
          'Groups that depend on one zone, have a replica without an agent, or could grow.',
        unit: 'count',
      },
      [maxBy('risk, zone', inCluster('groups_at_risk')), '{{risk}} {{zone}}'],
    ),
    panelOf(
      {
        title: 'Kept directories',
        emptyWhile: 'no directory is kept',
        question: 'Which machine keeps data that only an operator deletes?',
        alerts: ['ShardglassDataKept'],
        description: 'Directories in data/kept.',
        unit: 'count',
      },
      [maxBy('machine', inCluster('machine_kept_directories')), '{{machine}}'],
    ),
  ],
}
