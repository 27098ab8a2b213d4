// Cases of the alerts on machines and the controller.

import { afterRepair } from './alert-cases-groups.ts'
import { type AlertCase, of } from './alert-series.ts'

const leader = (name: string, labels = '') => of(name, { role: 'shardmaster', group: 0 }, labels)
const SILENCE = leader('machine_silence_seconds', 'machine="m2"')
const DELAY = leader('machine_repair_delay_seconds', 'machine="m2"')
const PROCESS = 'machine="m2", process="shardkv-1-2"'
const EXITS = leader('machine_unclean_exits_total', PROCESS)
const IS_UP = leader('machine_process_is_up', PROCESS)
const FRONT = leader('machine_process_is_up', 'machine="m2", process="front-0-0"')
const COPIES = leader('service_copies', 'service="archive"')
const ARCHIVE = leader('service_is_running', 'service="archive"')
const CLOSED = leader('machine_api_port_is_closed', 'machine="m2"')
const STALE = leader('machine_credentials_are_stale', 'machine="m2"')
const UNREADY = leader('machine_unready_seconds', 'machine="m2"')
const OVERRIDDEN = leader('machine_readiness_is_overridden', 'machine="m2"')
const KEPT = leader('machine_kept_directories', 'machine="m2"')
const PAUSED = leader('controller_is_paused')
const STANDSTILL = leader('controller_is_at_standstill')

const applicant = (state: string, values = '1x100') => ({
  [leader('machine_applicants', `machine="m2", state="${state}"`)]: values,
})
const blocked = (obstacle: string) => ({
  [leader('machine_process_is_blocked', `${PROCESS}, obstacle="${obstacle}"`)]: '1x100',
})
const notGrown = (version: number) => ({
  [leader('groups_at_risk', 'risk="not-grown"')]: '2x20',
  [leader('rules_current')]: `${version}x20`,
})
const work = (state: string) => ({
  [leader('controller_work', `purpose="repair", state="${state}"`)]: '2x100',
})

/** Replicas of groups 1 and 2 on each host, which are up as given. */
function hosts(states: Record<string, readonly number[]>): Record<string, string> {
  const series = Object.entries(states).flatMap(([host, ups], replica) =>
    ups.map((up, at) => [
      of('up', { group: at + 1, replica }, `instance="${host}:420${at}"`),
      `${up}x100`,
    ]),
  )
  return Object.fromEntries(series)
}

const firstStart = (config: number) => ({
  [leader('process_start_time_seconds')]: '0x200',
  [leader('master_config_number')]: `${config}x200`,
})

export const MACHINE_CASES: readonly AlertCase[] = [
  {
    alert: 'ShardglassMachineSilent',
    fires: {
      what: 'the repair of one is overdue, and one without an agent is dead',
      series: {
        [SILENCE]: '400+5x100',
        [DELAY]: '0x100',
        ...hosts({ m1: [1, 1], m2: [0, 0], '[fd00::3]': [0, 0] }),
      },
      firing: 2,
      at: '1m',
    },
    spares: {
      what: 'it reboots in half a minute',
      series: { [SILENCE]: '5+5x6 0x100', [DELAY]: '295-5x6 stale' },
      at: '1m',
    },
    sparesToo: [
      { what: 'it was repaired', series: { [SILENCE]: '400+5x100' }, at: '2m' },
      {
        what: 'it was repaired, and an old list of targets names its replica and its archive',
        series: afterRepair({
          [SILENCE]: '400+5x100',
          ...hosts({ m0: [1], m1: [1], m2: [0], m3: [1] }),
          [of('up', { role: 'archive', group: 0 }, 'instance="m2:4300"')]: '0x100',
          [of('up', { role: 'archive', group: 0 }, 'instance="m3:4300"')]: '1x100',
        }),
        at: '2m',
      },
      { what: 'single processes are down', series: hosts({ m1: [0, 0, 1], m2: [0] }), at: '2m' },
      {
        what: 'its agent reports',
        series: { ...hosts({ m1: [1, 1], m2: [0, 0] }), [IS_UP]: '0x100' },
        at: '2m',
      },
    ],
  },
  {
    alert: 'ShardglassStarting',
    fires: { what: 'no group joins', series: firstStart(0), at: '6m' },
    spares: { what: 'a reboot', series: firstStart(2), at: '6m' },
    sparesToo: [
      { what: 'it has taken too long', series: firstStart(0), at: '11m' },
      {
        what: 'the shardmasters have lost their data',
        series: { ...firstStart(0), [of('config_number')]: '2x200' },
        at: '6m',
      },
    ],
  },
  {
    alert: 'ShardglassUnusedMachineSilent',
    stepSeconds: 60,
    fires: { what: 'it was repaired', series: { [SILENCE]: '400+60x70' }, at: '65m' },
    spares: {
      what: 'it has replicas',
      series: { [SILENCE]: '400+60x70', [DELAY]: '0x70' },
      at: '65m',
    },
  },
  {
    alert: 'ShardglassMachineWaiting',
    fires: { what: 'its disk is not mounted', series: applicant('waiting'), at: '1m' },
    spares: { what: 'it is admitted soon', series: applicant('waiting', '1x3 stale'), at: '1m' },
  },
  {
    alert: 'ShardglassMachineRefused',
    fires: { what: 'a copy of its folder runs', series: applicant('refused'), at: '2m' },
    spares: { what: 'it was decommissioned', series: applicant('retired'), at: '2m' },
  },
  ...Object.entries({
    ShardglassMajorityInOneZone: leader('groups_at_risk', 'risk="one-zone", zone="a"'),
    ShardglassTooFewZones: leader('groups_at_risk', 'risk="few-zones", zone="a"'),
    ShardglassGroupUnmanaged: leader('groups_at_risk', 'risk="no-agent"'),
  }).map(([alert, series]) => ({
    alert,
    stepSeconds: 60,
    fires: { what: 'it lasts', series: { [series]: '2x20' }, at: '17m' },
    spares: { what: 'replicas have moved', series: { [series]: '2x5 stale' }, at: '17m' },
  })),
  {
    alert: 'ShardglassGroupNotGrown',
    stepSeconds: 60,
    fires: { what: 'it was upgraded', series: notGrown(7), at: '17m' },
    spares: { what: 'the upgrade is not finished', series: notGrown(6), at: '17m' },
  },
  {
    alert: 'ShardglassGroupTooSmall',
    stepSeconds: 60,
    fires: {
      what: 'it has one replica',
      series: { [of('up')]: '1x20', [of('paxos_members')]: '1x20' },
      at: '17m',
    },
    spares: {
      what: 'one of three is scraped',
      series: { [of('up')]: '1x20', [of('paxos_members')]: '3x20' },
      at: '17m',
    },
  },
  {
    alert: 'ShardglassDataKept',
    fires: { what: 'it was forgotten', series: { [KEPT]: '1x100' }, at: '2m' },
    spares: { what: 'it was deleted', series: { [KEPT]: '1x15 stale' }, at: '2m' },
  },
  {
    alert: 'ShardglassRetiredMachineRuns',
    stepSeconds: 60,
    fires: { what: 'it was left running', series: applicant('retired'), at: '65m' },
    spares: { what: 'it was just retired', series: applicant('retired'), at: '10m' },
  },
  {
    alert: 'ShardglassDiskFailed',
    fires: { what: 'it was remounted read-only', series: blocked('read-only'), at: '1m' },
    spares: { what: 'a port is in use', series: blocked('port'), at: '1m' },
  },
  {
    alert: 'ShardglassPortTaken',
    fires: { what: 'another program listens', series: blocked('port'), at: '1m' },
    spares: { what: 'the disk fails', series: blocked('io'), at: '1m' },
  },
  {
    alert: 'ShardglassApiPortClosed',
    fires: { what: 'another program has it', series: { [CLOSED]: '1x100' }, at: '2m' },
    spares: { what: 'that program has ended', series: { [CLOSED]: '1x15 stale' }, at: '2m' },
  },
  {
    alert: 'ShardglassFrontDown',
    fires: { what: 'it is frozen', series: { [FRONT]: '0x100' }, at: '2m' },
    spares: { what: 'it responds', series: { [FRONT]: '1x100', [IS_UP]: '0x100' }, at: '2m' },
  },
  {
    alert: 'ShardglassRolloutBlocked',
    fires: { what: 'a group stays dead', series: { [UNREADY]: '200x300' }, at: '14m' },
    spares: { what: 'each restart is short', series: { [UNREADY]: '20x300' }, at: '14m' },
  },
  {
    alert: 'ShardglassReadinessOverridden',
    fires: { what: 'its cause lasts', series: { [OVERRIDDEN]: '1x100' }, at: '2m' },
    spares: { what: 'its cause has ended', series: { [OVERRIDDEN]: '1x15 stale' }, at: '2m' },
  },
  {
    alert: 'ShardglassCredentialsStale',
    fires: { what: 'the file stays faulty', series: { [STALE]: '1x100' }, at: '2m' },
    spares: { what: 'the file is corrected', series: { [STALE]: '1x15 stale' }, at: '2m' },
  },
  {
    alert: 'ShardglassProcessCrashing',
    fires: {
      what: 'it has crashed since before the first scrape',
      series: { [EXITS]: '40x100', [IS_UP]: '0x100' },
      at: '1m',
    },
    spares: {
      what: 'it crashed long ago',
      series: { [EXITS]: '40x5 0x100', [IS_UP]: '1x100' },
      at: '2m',
    },
    sparesToo: {
      what: 'it crashes once',
      series: { [EXITS]: '0x5 1x100', [IS_UP]: '1x5 0 1x100' },
      at: '2m',
    },
  },
  {
    alert: 'ShardglassNoArchive',
    fires: { what: 'no machine runs it', series: { [ARCHIVE]: '0x100' }, at: '2m' },
    spares: {
      what: 'it runs on a machine that is not converted yet',
      series: { [ARCHIVE]: '0x100', [of('up', { role: 'archive', group: 0 })]: '1x100' },
      at: '2m',
    },
  },
  {
    alert: 'ShardglassServiceCopyMissing',
    fires: { what: 'one archive stays down', series: { [COPIES]: '1x100' }, at: '3m' },
    spares: { what: 'a successor is filled', series: { [COPIES]: '1x3 2x100' }, at: '3m' },
  },
  {
    alert: 'ShardglassControllerBlocked',
    fires: { what: 'no machine has room', series: work('blocked'), at: '2m' },
    spares: { what: 'repair is not due yet', series: work('waiting'), at: '2m' },
  },
  {
    alert: 'ShardglassControllerPaused',
    stepSeconds: 60,
    fires: { what: 'it was forgotten', series: { [PAUSED]: '1x70' }, at: '65m' },
    spares: { what: 'it was resumed', series: { [PAUSED]: '1x30 0x40' }, at: '65m' },
  },
  {
    alert: 'ShardglassControllerStandstill',
    stepSeconds: 60,
    fires: {
      what: 'half of the machines are silent',
      series: { [STANDSTILL]: '1x20', [PAUSED]: '0x20' },
      at: '11m',
    },
    spares: {
      what: 'it is paused',
      series: { [STANDSTILL]: '1x20', [PAUSED]: '1x20' },
      at: '11m',
    },
  },
]
