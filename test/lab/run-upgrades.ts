// Upgrades a cluster of the last release under load, with a part of it taken back on the way, again and
// again:
//   npm run lab -- upgrades --times 20 [--from SEED]
// A line for each, and a summary. Exit code 1 if a request failed, a write is missing or replicas differ.

import { parseArgs } from 'node:util'
import { LAST_RELEASE } from '../support/releases/releases.ts'
import { type Upgrade, upgradeUnderLoad } from '../support/releases/rolling-upgrade.ts'

const { values } = parseArgs({
  options: { times: { type: 'string', default: '1' }, from: { type: 'string', default: '1' } },
})
const [times, from] = [Number(values.times), Number(values.from)]
const done: Upgrade[] = []
const total = (count: (upgrade: Upgrade) => number): number =>
  done.reduce((sum, upgrade) => sum + count(upgrade), 0)

for (let seed = from; seed < from + times; seed++) {
  const startedAt = performance.now()
  try {
    const upgrade = await upgradeUnderLoad(LAST_RELEASE, seed)
    done.push(upgrade)
    const { upgraded, takenBack, rules, acknowledged, failed, moves, entries } = upgrade
    const seconds = Math.round((performance.now() - startedAt) / 1000)
    console.log(
      `seed ${seed}: ${upgraded} upgraded, ${takenBack} taken back, ${acknowledged} requests, ` +
        `${failed} failed, ${moves} moves, longest gap ${Math.round(upgrade.longestGapMs)} ms, ` +
        `${entries} entries equal, rules ${rules} (${seconds} s)`,
    )
  } catch (error) {
    console.log(`seed ${seed}: FAILED: ${error}`)
  }
}
const failed = total(upgrade => upgrade.failed)
console.log(
  `${times} upgrades, ${times - done.length} broken; ${total(({ acknowledged }) => acknowledged)} ` +
    `requests, ${failed} failed; ${total(({ moves }) => moves)} moves`,
)
process.exitCode = failed === 0 && done.length === times && times > 0 ? 0 : 1
