// Planted bugs of encrypted backups, of the deadlines of backup jobs, and of the output of commands.

import type { Mutant } from './mutant.ts'

const READER = 'ops/backup/file-reader.ts'
const JOBS = 'server/shardmaster/last-backup.ts'
const ENCRYPTION_TEST = 'test/ops/backup/encryption.test.ts'
const JOBS_TEST = 'test/server/shardmaster/backup-jobs.test.ts'

export const OUTPUT_MUTANTS: readonly Mutant[] = [
  {
    name: 'encrypted-backup-read-as-empty',
    file: READER,
    find: 'summary === null || reading.acceptsSummary !== true',
    replace: 'summary === null',
    by: { file: ENCRYPTION_TEST, test: 'never read as an empty one' },
  },
  {
    name: 'encrypted-backup-summary-trusted',
    file: READER,
    find: '!isDeepStrictEqual({ ...summary, ...found }, summary)',
    replace: 'false',
    by: { file: ENCRYPTION_TEST, test: 'does not describe the content' },
  },
  {
    name: 'encrypted-backup-payload-unchecked',
    file: 'ops/backup/encryption/decrypt.ts',
    find: "hash.digest('hex') === summary.payloadSha256",
    replace: 'true',
    by: { file: ENCRYPTION_TEST, test: 'found without the key' },
  },
  {
    name: 'encrypted-backup-discloses-id',
    file: 'ops/backup/encryption/envelope.ts',
    find: 'header: { ...header, id }',
    replace: 'header',
    by: { file: ENCRYPTION_TEST, test: 'lacks the random id' },
  },
  {
    name: 'appended-backup-ignored',
    file: READER,
    find: 'isAnother || trailing.length',
    replace: 'trailing.length',
    by: { file: ENCRYPTION_TEST, test: 'bytes after a backup' },
  },
  {
    name: 'backup-job-replaces-others',
    file: JOBS,
    find: 'before.filter(job => job.name !== name)',
    replace: 'before.slice(0, 0)',
    by: { file: JOBS_TEST, test: 'does not move the deadline' },
  },
  {
    name: 'backup-job-logged-at-version-3',
    file: 'server/shardmaster/machine.ts',
    find: 'isUnnamed ? !restores : backupJobsMax === 0',
    replace: '!restores',
    by: { file: JOBS_TEST, test: 'version 3 logs and stores nothing' },
  },
  {
    name: 'backup-extent-outlives-its-backup',
    file: JOBS,
    find: 'transaction.delete(EXTENT_PREFIX + name)',
    replace: 'transaction.delete(EXTENT_PREFIX)',
    by: { file: JOBS_TEST, test: 'extent survives a restart' },
  },
  {
    name: 'directory-sync-failure-ignored',
    file: 'ops/backup/sink.ts',
    find: '!SYNC_UNSUPPORTED.some(code => isCode(error, code))',
    replace: 'false',
    by: { file: 'test/ops/backup/destinations.test.ts', test: 'cannot be synced' },
  },
]
