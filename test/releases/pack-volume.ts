// Has a release's `shardglass serve` write test/releases/COMMIT/volume.tar.br: the volume of one
// machine after a crash, with keys of both kinds and their tokens.
// Run: node --import tsx test/releases/pack-volume.ts COMMIT

import { readdirSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { ServedCluster } from '../support/cluster/served.ts'
import { fillVolume, keptHosting, secretIn } from '../support/releases/kept-volume.ts'
import { pack } from '../support/releases/packed.ts'
import { releaseFile, releaseRoot, releasesSince } from '../support/releases/releases.ts'

const releases = releasesSince(6)
const release = releases.find(commit => commit === process.argv[2])
if (release === undefined) throw new Error(`name a release: ${releases.join(' or ')}`)
const file = releaseFile(release, 'volume')
const hosting = await keptHosting()
const cluster = await ServedCluster.start({ machines: 1, root: releaseRoot(release), hosting })
try {
  const facts = await fillVolume(cluster)
  await cluster.kill(1)
  const { cas: _, ...secret } = secretIn(cluster.admin)
  const json = JSON.stringify({ ...facts, secret, adminToken: cluster.token })
  writeFileSync(join(cluster.folder, 'facts.json'), json)
  const volume = join(cluster.folder, 'volume')
  renameSync(cluster.home(1), volume)
  // Random bytes that do not compress, and the key of the CA's certificate. Both are written again.
  for (const name of readdirSync(volume, { recursive: true, encoding: 'utf8' }))
    if (['reserve', 'node.key'].includes(basename(name))) rmSync(join(volume, name))
  pack(file, cluster.folder, ['facts.json', 'volume'])
  console.log(`${file}: ${statSync(file).size} bytes`)
} finally {
  await cluster.stop()
}
