// Planted bugs of taking a backup. The history checker catches the first four.

import type { Mutant } from './mutant.ts'

const CUT = 'ops/backup/capture/cut.ts'
const FENCES = 'server/shardkv/backup/fences.ts'
const EACH_CUT = 'each cut beside writes'

function planted(
  name: string,
  file: string,
  [find, replace]: readonly [string, string],
  test: string,
): Mutant {
  const by = { file: 'test/ops/backup/capture.test.ts', test }
  return { name: `capture-${name}`, file, find, replace, by }
}

export const CAPTURE_MUTANTS: readonly Mutant[] = [
  planted(
    'groups-one-by-one',
    CUT,
    [
      `const fences = await Promise.all(groups.map(fence))
  const at = port.wallMs()
  const localAt = port.localWallMs?.() ?? at
  const releases = await Promise.all(fences.map(release))`,
      `const releases = []
  let at = 0
  const localAt = 0
  for (const group of groups) {
    const fenced = await fence(group)
    at = port.wallMs()
    releases.push(await release(fenced))
  }`,
    ],
    EACH_CUT,
  ),
  planted(
    'expired-fence-unnoticed',
    'server/shardkv/backup/backups.ts',
    ['this.changedAt > fenceSlot', 'false'],
    'whose fence has expired',
  ),
  planted('committed-transaction-left-out', CUT, ['!committed.has(transaction)', 'true'], EACH_CUT),
  planted(
    'undecided-transaction-included',
    CUT,
    ['!committed.has(transaction)', 'false'],
    EACH_CUT,
  ),
  planted(
    'touch-left-out',
    'server/shardkv/kv/value.ts',
    ['target.recent?.journal?.onTouch(target.shard, key, next)', ''],
    'later cuts have touches',
  ),
  planted(
    'gap-unnoticed',
    'server/shardkv/backup/journal.ts',
    ['this.start = oldest.end', ''],
    'the journal has discarded',
  ),
  planted(
    'destination-read-before-source',
    'ops/backup/capture/shard-copies.ts',
    ['copy.gid !== source || copy.frozenFor !== config || ', ''],
    'moves back and forth',
  ),
  planted(
    'frozen-shard-trusted',
    'ops/backup/capture/holders.ts',
    ['reports.has(row.peer)', 'true'],
    'a frozen shard counts only',
  ),
  planted(
    'fence-extended',
    FENCES,
    ['if (this.open.size === 0) this.endsAt', 'this.endsAt'],
    'the longest fence',
  ),
  planted(
    'fence-after-release',
    FENCES,
    ['this.ended.includes(cut)', 'false'],
    'a fence pauses nobody',
  ),
]
