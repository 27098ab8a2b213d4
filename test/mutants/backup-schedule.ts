// Planted bugs of the scheduled backup, by the rule that each one breaks.

import type { Mutant } from './mutant.ts'

const FLEET = 'server/shardmaster/fleet'
const CONTROLLER = `${FLEET}/controller-backup.ts`
const file = 'test/server/shardmaster/fleet/backup.test.ts'

export const BACKUP_SCHEDULE_MUTANTS: readonly Mutant[] = [
  // The backup runs on one machine where it works.
  {
    name: 'backup-stays-on-dead-machine',
    file: CONTROLLER,
    find: 'Math.min(SILENT_MICROS_MAX, round.repairAfter / 2)',
    replace: 'Math.max(SILENT_MICROS_MAX, round.repairAfter / 2)',
    by: { file: 'test/simulation/machines/machines.test.ts', test: 'the backup leaves a dead' },
  },
  {
    name: 'backup-ignores-checks',
    file: CONTROLLER,
    find: "firstIn('running', 'starting', 'ready')",
    replace: "firstIn('running', 'starting', 'ready', 'failed')",
    by: { file, test: 'that reaches the bucket' },
  },
  {
    name: 'backup-circles-among-failures',
    file: CONTROLLER,
    find: '|| !isVacant ||',
    replace: '||',
    by: { file, test: 'if it works nowhere' },
  },
  {
    name: 'backup-stops-with-controller',
    file: `${FLEET}/controller.ts`,
    find: 'keepBackup(round, standstill !== null)',
    replace: 'if (standstill === null) keepBackup(round, false)',
    by: { file, test: 'a paused controller' },
  },
  // A restored cluster writes nothing until an operator resumes it.
  {
    name: 'backup-restored-running',
    file: `${FLEET}/action-effects.ts`,
    find: 'pausedBy: PAUSED_BY_RESTORE',
    replace: 'pausedBy: null',
    by: { file, test: 'a restored schedule' },
  },
  {
    name: 'backup-change-ends-pause',
    file: `${FLEET}/action-effects.ts`,
    find: 'pausedBy: before?.pausedBy ?? null',
    replace: 'pausedBy: null',
    by: { file, test: 'outlasts a change' },
  },
  {
    name: 'backup-from-saved-orders',
    file: 'ops/machine/agent/backup-runner.ts',
    find: '!isConfirmed || this.isStopping',
    replace: 'this.isStopping',
    by: { file: 'test/ops/machine/agent/backup-runner.test.ts', test: 'saved orders' },
  },
  // Its token has the least rights.
  {
    name: 'backup-token-is-admin',
    file: 'server/http/gate/auth.ts',
    find: "name: 'backup', role: 'backup'",
    replace: "name: 'backup', role: 'admin'",
    by: { file: 'test/server/http/gate/auth.test.ts', test: 'only makes backups' },
  },
  {
    name: 'backup-token-without-certificate',
    file: 'server/http/gate/gate.ts',
    find: ' || grant === BACKUP_GRANT',
    replace: '',
    by: { file: 'test/server/tls/listener.test.ts', test: 'the peer token counts only with a' },
  },
  // The setting survives the shardmasters, and stays out of the logs of released versions.
  {
    name: 'backup-removal-forgotten',
    file: `${FLEET}/preferences.ts`,
    find: '...(backup !== undefined && { backup })',
    replace: '...(backup && { backup })',
    by: { file: 'test/server/shardmaster/fleet/merge.test.ts', test: 'the schedule of backups' },
  },
  {
    name: 'backup-logged-below-version-7',
    file: `${FLEET}/fleet.ts`,
    find: 'isBackupAction(wanted) && !rules.current.schedulesBackups',
    replace: 'false',
    by: { file, test: 'below cluster version 7' },
  },
]
