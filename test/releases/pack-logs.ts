// Writes test/releases/COMMIT/logs.json.br: logs that the release and this checkout wrote by turns,
// with hashes of what the release's own code made of them.
// Run: node --import tsx test/releases/pack-logs.ts COMMIT

import { statSync, writeFileSync } from 'node:fs'
import { brotliCompressSync, constants } from 'node:zlib'
import { RULES } from '../../server/base/rules.ts'
import { releaseCore, today } from '../support/releases/core-build.ts'
import { type GroupLog, logsFile, replay, runTwins } from '../support/releases/kept-logs.ts'
import { CLUSTER_VERSION, RELEASES } from '../support/releases/releases.ts'

const SEEDS = 10

const release = RELEASES.find(commit => commit === process.argv[2])
if (release === undefined) throw new Error(`name a release: ${RELEASES.join(' or ')}`)
const build = await releaseCore(release)
const version = CLUSTER_VERSION[release]
const logs = new Map<string, GroupLog>()
for (let seed = 1; seed <= SEEDS; seed++) {
  const onCommand = (gid: number, command: Uint8Array, wallMs: number): void => {
    const name = `${seed}/${gid}`
    if (!logs.has(name)) logs.set(name, { version, seed, gid, slots: [] })
    logs.get(name)?.slots.push([wallMs, Buffer.from(command).toString('latin1')])
  }
  runTwins(seed, { builds: [build, today], rules: RULES[version], onCommand })
}
const json = JSON.stringify([...logs.values()].map(log => ({ ...log, hashes: replay(build, log) })))
const params = { [constants.BROTLI_PARAM_LGWIN]: 24, [constants.BROTLI_PARAM_QUALITY]: 9 }
writeFileSync(logsFile(release), brotliCompressSync(json, { params }))
console.log(`${logsFile(release)}: ${statSync(logsFile(release)).size} bytes`)
