// Cases of the alerts on clients, processes and disks.

import { type AlertCase, histogram, of } from './alert-series.ts'

/** Requests answered each step, right and with an error of that code. */
function requests(right: string, wrong: string, code = 'timeout'): Record<string, string> {
  return {
    [of('requests_total', {}, 'op="put", code="ok"')]: right,
    [of('requests_total', {}, `op="put", code="${code}"`)]: wrong,
  }
}

function keyspace(name: string, bytes: string): Record<string, string> {
  return {
    [of('keyspace_bytes', {}, `keyspace="${name}"`)]: bytes,
    [of('keyspace_quota_bytes', {}, `keyspace="${name}"`)]: '1000x60',
  }
}

const REFUSALS = of('host_admission_refusals_total', { group: 2 }, 'reason="predicted"')

export const SERVICE_CASES: readonly AlertCase[] = [
  {
    alert: 'ShardglassArchiveFull',
    fires: {
      what: 'it stays full',
      series: { [of('archive_is_full', { role: 'archive', group: 0 })]: '1x30' },
      at: '2m',
    },
    spares: {
      what: 'space was freed',
      series: { [of('archive_is_full', { role: 'archive', group: 0 })]: '1x5 0x30' },
      at: '2m',
    },
  },
  {
    alert: 'ShardglassNotRecording',
    fires: {
      what: 'it has no token',
      series: { [of('recorder_is_recording', { role: 'dashboard', group: 0 })]: '0x200' },
      at: '16m',
    },
    spares: {
      what: 'it resumed',
      series: { [of('recorder_is_recording', { role: 'dashboard', group: 0 })]: '0x99 1x99' },
      at: '16m',
    },
  },
  {
    alert: 'ShardglassProbeFailing',
    fires: {
      what: 'they keep failing',
      series: {
        [of('probe_failing_seconds', { role: 'dashboard', group: 0 }, 'probed_group="2"')]:
          '0+5x30',
      },
      at: '2m',
    },
    spares: {
      what: 'two failed',
      series: {
        [of('probe_failing_seconds', { role: 'dashboard', group: 0 }, 'probed_group="2"')]:
          '0x22 5 10',
      },
      at: '2m',
    },
  },
  {
    alert: 'ShardglassAuditViolation',
    fires: {
      what: 'one is open',
      series: {
        [of('audit_open_violations', { role: 'archive', group: 0 }, 'check="quorum"')]: '1x30',
      },
      at: '2m',
    },
    spares: {
      what: 'it was acknowledged',
      series: {
        [of('audit_open_violations', { role: 'archive', group: 0 }, 'check="quorum"')]: '1x5 0x30',
      },
      at: '2m',
    },
  },
  {
    alert: 'ShardglassContendedKey',
    fires: {
      what: 'a queue',
      series: { [of('contended_key_shard')]: '0x99', [of('contended_key_waiters')]: '15x99' },
      at: '6m',
    },
    spares: {
      what: 'an occasional wait',
      series: { [of('contended_key_shard')]: '0x99', [of('contended_key_waiters')]: '0.3x99' },
      at: '6m',
    },
  },
  {
    alert: 'ShardglassKeyspaceFilling',
    stepSeconds: 60,
    fires: {
      what: 'one is full, and one is at 70 % and gains 1 % a minute',
      series: { ...keyspace('full', '1000x60'), ...keyspace('growing', '300+10x60') },
      at: '40m',
      firing: 2,
    },
    spares: {
      what: 'one stays at 80 %, and one is at 40 % and gains 1 % a minute',
      series: { ...keyspace('level', '800x60'), ...keyspace('new', '0+10x60') },
      at: '40m',
    },
  },
  {
    alert: 'ShardglassTenantOverShare',
    fires: {
      what: 'a keyspace whose unfinished scans keep its leader busy, while another is in use',
      series: {
        [of('tenant_over_share_seconds', {}, 'kind="keyspace",tenant="a",resource="leader"')]:
          '15x99',
        [of('keyspace_requests_per_second', {}, 'keyspace="b"')]: '20x99',
      },
      at: '6m',
    },
    spares: {
      what: 'the only keyspace in use, which keeps its leader busy',
      series: {
        [of('tenant_over_share_seconds', {}, 'kind="keyspace",tenant="a",resource="leader"')]:
          '15x99',
        [of('keyspace_requests_per_second', {}, 'keyspace="a"')]: '900x99',
      },
      at: '6m',
    },
  },
  {
    alert: 'ShardglassKeyspaceClosed',
    stepSeconds: 60,
    fires: {
      what: 'an interrupted restore',
      series: { [of('keyspace_closed', {}, 'keyspace="a"')]: '1x60' },
      at: '40m',
    },
    spares: {
      what: 'an import of 20 minutes',
      series: { [of('keyspace_closed', {}, 'keyspace="a"')]: '0x20 1x20 0x20' },
      at: '40m',
    },
  },
  {
    alert: 'ShardglassHotKey',
    fires: {
      what: 'nine tenths of the load',
      series: {
        [of('hot_key_shard')]: '17x99',
        [of('hot_key_operations_per_second')]: '900x99',
        [of('hot_key_load_ratio')]: '0.9x99',
      },
      at: '6m',
    },
    spares: {
      what: 'one tenth',
      series: {
        [of('hot_key_shard')]: '17x99',
        [of('hot_key_operations_per_second')]: '900x99',
        [of('hot_key_load_ratio')]: '0.1x99',
      },
      at: '6m',
    },
  },
  {
    alert: 'ShardglassProcessFrozen',
    fires: {
      what: 'mostly stopped',
      series: { [of('event_loop_frozen_ratio')]: '0.8x20' },
      at: '1m',
    },
    spares: {
      what: 'one pause',
      series: { [of('event_loop_frozen_ratio')]: '0x9 0.5x2 0x9' },
      at: '1m',
    },
  },
  {
    alert: 'ShardglassDiskSlow',
    fires: { what: '200 ms each', series: { [of('wal_sync_median_seconds')]: '0.2x20' }, at: '1m' },
    spares: {
      what: 'a spinning disk',
      series: { [of('wal_sync_median_seconds')]: '0.02x20' },
      at: '1m',
    },
  },
  {
    alert: 'ShardglassErrorBudgetBurnsFast',
    stepSeconds: 60,
    fires: { what: '2 % fail', series: requests('0+980x120', '0+20x120'), at: '90m' },
    spares: {
      what: '2 % failed, and none in the last ten minutes',
      series: requests('0+980x120', '0+20x80 1600x40'),
      at: '90m',
    },
  },
  {
    alert: 'ShardglassErrorBudgetBurns',
    stepSeconds: 60,
    fires: { what: '0.7 % fail', series: requests('0+993x420', '0+7x420'), at: '6h' },
    spares: { what: '0.5 % fail', series: requests('0+995x420', '0+5x420'), at: '6h' },
  },
  {
    alert: 'ShardglassErrorBudgetLeaks',
    stepSeconds: 60,
    fires: { what: '0.2 % fail', series: requests('0+998x500', '0+2x500'), at: '8h' },
    spares: {
      what: 'clients send what is wrong',
      series: requests('0+998x500', '0+20x500', 'condition-failed'),
      at: '8h',
    },
  },
  {
    alert: 'ShardglassSlowRequests',
    fires: {
      what: 'five of 100 take seconds',
      series: histogram('request_duration_seconds', '0.2', 5, 'op="put"'),
      at: '12m',
    },
    spares: {
      what: 'big batches take a second',
      series: histogram('request_duration_seconds', '1', 0, 'op="batch"'),
      at: '12m',
    },
  },
  {
    alert: 'ShardglassOverloaded',
    fires: {
      what: '10 refused a second, in the responses of group 1 and by the admission of group 2',
      series: { ...requests('0+99x60', '0+50x60', 'overloaded'), [REFUSALS]: '0+50x60' },
      firing: 2,
      at: '3m',
    },
    spares: {
      what: 'one every 10 s',
      series: { ...requests('0+99x60', '0 0+1x60', 'overloaded'), [REFUSALS]: '0 0+1x60' },
      at: '3m',
    },
  },
  {
    alert: 'ShardglassEventLoopSaturated',
    fires: {
      what: 'always busy',
      series: { [of('event_loop_utilization_ratio')]: '0.99x100' },
      at: '3m',
    },
    spares: { what: 'busy', series: { [of('event_loop_utilization_ratio')]: '0.9x100' }, at: '3m' },
  },
  {
    alert: 'ShardglassProcessorStarved',
    fires: {
      what: 'one timer in five is late',
      series: histogram('event_loop_lag_seconds', '0.064', 20),
      at: '8m',
    },
    spares: {
      what: 'one in twenty is: a slow disk stops the process at times',
      series: histogram('event_loop_lag_seconds', '0.064', 5),
      at: '8m',
    },
  },
  {
    alert: 'ShardglassRestarting',
    fires: {
      what: 'one node crashed before the first scrape, and a process that records no crashes keeps restarting',
      series: {
        [of('recent_crashes')]: '6x100',
        [of('process_start_time_seconds', { replica: 1 })]: '0+5x100',
      },
      firing: 2,
      at: '1m',
    },
    spares: {
      what: 'two crashes and many clean restarts',
      series: { [of('recent_crashes')]: '2x100', [of('process_start_time_seconds')]: '0+5x100' },
      at: '6m',
    },
  },
  {
    alert: 'ShardglassCertificateExpired',
    fires: {
      what: 'it expired ten seconds ago',
      series: { [of('tls_expiry_timestamp_seconds', {}, 'certificate="own"')]: '50x100' },
      at: '1m',
    },
    spares: {
      what: 'a minute is left',
      series: { [of('tls_expiry_timestamp_seconds', {}, 'certificate="own"')]: '120x100' },
      at: '1m',
    },
  },
  {
    alert: 'ShardglassCertificateExpiring',
    fires: {
      what: '13 days are left',
      series: { [of('tls_expiry_timestamp_seconds', {}, 'certificate="own"')]: '1123200x100' },
      at: '6m',
    },
    spares: {
      what: '15 days are left',
      series: { [of('tls_expiry_timestamp_seconds', {}, 'certificate="own"')]: '1296000x100' },
      at: '6m',
    },
  },
  {
    alert: 'ShardglassWatchesExhausted',
    fires: { what: 'a client leaks', series: { [of('watch_usage_ratio')]: '1x100' }, at: '1m' },
    spares: { what: 'half are free', series: { [of('watch_usage_ratio')]: '0.5x100' }, at: '1m' },
  },
  {
    alert: 'ShardglassFileDescriptors',
    fires: {
      what: '900 of 1,024',
      series: { [of('process_open_fds')]: '900x100', [of('process_max_fds')]: '1024x100' },
      at: '6m',
    },
    spares: {
      what: '800 of 1,024',
      series: { [of('process_open_fds')]: '800x100', [of('process_max_fds')]: '1024x100' },
      at: '6m',
    },
  },
  {
    alert: 'ShardglassFsyncSlow',
    fires: {
      what: 'five of 100 stand still',
      series: histogram('wal_sync_duration_seconds', '0.064', 5),
      at: '6m',
    },
    spares: {
      what: 'one of 200 does',
      series: histogram('wal_sync_duration_seconds', '0.064', 0.4),
      at: '6m',
    },
    sparesToo: {
      what: 'the process does not get its turn',
      series: {
        ...histogram('wal_sync_duration_seconds', '0.064', 20),
        ...histogram('event_loop_lag_seconds', '0.064', 20),
      },
      at: '10m',
    },
  },
  {
    alert: 'ShardglassDiskFull',
    fires: {
      what: 'the log of one, the reserve of another',
      series: {
        [of('wal_is_full')]: '1x20',
        [of('disk_is_full', { replica: 2 })]: '1x20',
      },
      at: '1m',
      firing: 2,
    },
    spares: {
      what: 'there is room again',
      series: { [of('wal_is_full')]: '1x3 0x20' },
      at: '1m',
    },
  },
  {
    alert: 'ShardglassWritesMayBeLost',
    fires: {
      what: 'a directory is quarantined',
      series: { [of('disk_lost_writes_directories')]: '1x20' },
      at: '1m',
    },
    spares: {
      what: 'it was removed',
      series: { [of('disk_lost_writes_directories')]: '1x3 0x20' },
      at: '1m',
    },
  },
  {
    alert: 'ShardglassDiskFilling',
    stepSeconds: 60,
    fires: {
      what: 'a fifth is free, and it goes by 1 % in two minutes; a twentieth is free elsewhere',
      series: {
        [of('disk_free_bytes')]: '500-5x90',
        [of('disk_size_bytes')]: '1000x90',
        [of('disk_free_bytes', { replica: 1 })]: '50x90',
        [of('disk_size_bytes', { replica: 1 })]: '1000x90',
      },
      at: '60m',
      firing: 2,
    },
    spares: {
      what: 'a fifth is free and stays, half is free and goes',
      series: {
        [of('disk_free_bytes')]: '200x90',
        [of('disk_size_bytes')]: '1000x90',
        [of('disk_free_bytes', { replica: 1 })]: '800-5x90',
        [of('disk_size_bytes', { replica: 1 })]: '1000x90',
      },
      at: '60m',
    },
  },
  {
    alert: 'ShardglassStoreBehind',
    fires: {
      what: '200,000 slots are not durable',
      series: { [of('paxos_applied_slot')]: '200000x100', [of('paxos_durable_slot')]: '0x100' },
      at: '6m',
    },
    spares: {
      what: 'a round each second keeps up',
      series: {
        [of('paxos_applied_slot')]: '5000+25000x100',
        [of('paxos_durable_slot')]: '0+25000x100',
      },
      at: '6m',
    },
  },
]
