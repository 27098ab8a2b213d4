// The planted bugs that CI runs: some of each subject, with catchers that take a few seconds.
// `npm test -- --long mutants` runs all.

import type { Mutant } from './mutant.ts'

export const SAMPLE: readonly string[] = [
  // Paxos, reads and membership
  'claim-before-durable',
  'lower-ballot-accepted',
  'lowest-ballot-adopted',
  'leader-below-its-promise',
  'accept-forgotten-as-promise',
  'read-without-confirmation',
  'lease-without-drift',
  'snapshot-damaged-on-the-way',
  'members-with-a-state-that-a-power-cut-takes',
  'seat-learner-bootstraps',
  'rules-before-their-slot',
  'old-copy-votes',
  'prelude-skipped-with-its-batch',
  // Storage
  'log-not-synced',
  'damage-in-the-middle-cut',
  'half-a-slot-made-durable',
  'copy-let-in',
  // Sessions, moves and transactions
  'session-skipped',
  'forgotten-request-runs-again',
  'part-taken-twice',
  'copy-forgets-deletes',
  'config-delta-unverified',
  'gid-again-with-its-past',
  'atomic-put-past-hold',
  'atomic-decision-forgotten-early',
  'prepare-decides-before-all-locks',
  'list-ignores-locks',
  'expiry-leader-behind-its-log',
  'disk-refuses-committed-transaction',
  // Recovery, machines and clients
  'recovery-of-a-living-group',
  'rebuild-resumes-a-shard-in-doubt',
  'registry-admits-a-copied-folder',
  'agent-deletes-lost-writes',
  'restore-loads-live-shard',
  'lost-call-called-definite',
  // Access
  'readers-may-write',
  'monitor-reads-keys',
  'replaced-token-goes-on',
  'old-copy-undoes-a-revocation',
  'channel-outlives-its-peer-token',
  'tls-resumed-session-trusted',
]

export function sampleOf(mutants: readonly Mutant[]): Mutant[] {
  return mutants.filter(({ name }) => SAMPLE.includes(name))
}
