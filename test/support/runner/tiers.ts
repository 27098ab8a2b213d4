// Assigns each test file to a tier (docs/internals/testing.md). A file that starts processes runs in CI and
// any other in the quick tier, unless it is listed here.

import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

export const TIERS = ['quick', 'ci', 'extended'] as const
export type Tier = (typeof TIERS)[number]

/** Parts of paths. The first tier with a match wins. */
export const LISTED: Readonly<Record<Tier, readonly string[]>> = {
  // One small real cluster, and files whose only child processes are short runs of Node.
  quick: [
    '/cluster/smoke.test',
    '/mutants/',
    '/runner/',
    '/tidy.test',
    '/lmdb-store.test',
    '/simulation/harness.test',
    '/machines/machines.test',
  ],
  // One chaos run, and the longest randomized tests.
  ci: [
    '-chance.test',
    '/hot-accounts.test',
    '/course/restarts.test',
    '/lmdb/stretches.test',
    '/chaos/kill-leader.test',
    '/machines/scale.test',
    '/growth-small.test',
    '/links/leader-links.test',
  ],
  // Long runs, downloads of other runtimes, and tests of the benchmark tools.
  extended: [
    '/chaos/',
    '/course-real/',
    '/incidents/long-',
    '/node-versions/',
    '/client/runtimes.test',
    '/client/runners.test',
    '/package-from-git.test',
    '/compare/',
    '/load/generator.test',
    '/archive-process.test',
    '/links/every-link.test',
    '/links/processes.test',
    '/both-moved.test',
    '/real-prometheus.test',
    '/real-job.test',
    '/cluster/idle.test',
    '/deploy/manual.test',
    // Drills of about a minute or more. CI has a shorter test of each subject.
    '/releases/upgrade.test',
    '/releases/years-ahead.test',
    '/releases/machines.test',
    '/recovery/refound.test',
    '/releases/conversion.test',
    '/machines/identity.test',
    '/machines/retired.test',
    '/deploy/credentials.test',
    '/local-machines.test',
    '/recovery/stuck-release.test',
    '/tls/migration.test',
    '/recovery/bad-disks.test',
    '/recovery/lost-disks.test',
    '/cluster/new-machines.test',
    '/cluster/old-machines.test',
    '/recovery/recover-shardmasters.test',
    '/simulation/', // .ci/run simulates 120 seeds itself
  ],
}

const STARTS_PROCESSES = /'node:child_process'|'playwright-core'|\bTestCluster\.start\b/
const VALUE_IMPORT = /^(?:import|export) (?!type\b)[^'=]*'(\.[^']+)'/gm
/** In-process tests import `until` and the tokens from it, so importing it says nothing. */
const CLUSTER_RIG = 'test/support/cluster/cluster.ts'

export function tierOf(root: string, file: string): Tier {
  const listed = TIERS.find(tier => LISTED[tier].some(part => file.includes(part)))
  return listed ?? (mentions(root, file, STARTS_PROCESSES) ? 'ci' : 'quick')
}

/** Whether the file may reach the npm registry. No other test leaves the machine. */
export function runsNpm(root: string, file: string): boolean {
  return mentions(root, file, /'npm'|\bnpm (?:ci|exec|install|pack|view)\b/)
}

export function hasBenchmarks(root: string, file: string): boolean {
  return mentions(root, file, /\/benchmark\.ts'/)
}

/** Looks at the file and at the test code that it imports, directly or not. */
function mentions(root: string, file: string, pattern: RegExp): boolean {
  const reached = new Set([file])
  for (const path of reached) {
    if (!path.startsWith('test/') || path === CLUSTER_RIG || !existsSync(join(root, path))) continue
    const source = readFileSync(join(root, path), 'utf8')
    if (pattern.test(source)) return true
    for (const [, target = ''] of source.matchAll(VALUE_IMPORT)) {
      reached.add(join(dirname(path), target))
    }
  }
  return false
}
