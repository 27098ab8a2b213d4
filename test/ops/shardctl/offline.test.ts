// What shardctl does without a cluster.

import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Job } from '../../../ops/shardctl/keys/job.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'

const test = suite('shardctl without a cluster')

test('a dry run of an import needs no token', async () => {
  const flags = ['--dry-run', '--json', '--token-file', join(import.meta.dirname, 'absent.token')]
  const input = Buffer.from('key,value\na,1\n')
  const { code, out, err } = await runShardctl(['import', '-', ...flags], {}, input)
  assert.is(code, 0, err)
  assert.is(JSON.parse(out).wouldImport, 1)
})

test('a key with an etcd lease is imported only with the TTL that is given for it', async () => {
  const kvs = [
    { key: 'YQ==', value: 'MQ==' },
    { key: 'Yg==', value: 'MQ==', lease: 7587 },
  ]
  const ttlsWith = async (...flags) => {
    const dump = Buffer.from(JSON.stringify({ header: {}, kvs }))
    const { out, err } = await runShardctl(
      ['import', '-', '--dry-run', '--json', ...flags],
      {},
      dump,
    )
    return err || JSON.parse(out).sample.map(({ ttl }) => ttl ?? null)
  }
  assert.match(await ttlsWith(), /entry 2 has an etcd lease.*--lease-ttl/)
  assert.equal(await ttlsWith('--lease-ttl', '2min'), [null, 120])
  assert.equal(await ttlsWith('--lease-ttl', 'never'), [null, null])
  assert.match(await ttlsWith('--lease-ttl', 'soon'), /--lease-ttl.*not .*soon/)
})

test('a command that Node refuses to spawn exits with 127, like one that is missing', async () => {
  const job = new Job(join(import.meta.filename, 'below-a-file'), [], {})
  job.disown()
  assert.is(await job.exited, 127)
})

test.run()
