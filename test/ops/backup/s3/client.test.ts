// What S3 needs besides a cluster: URLs, variables, credentials, TLS and uploads.

import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { suite } from 'uvu'
import { S3Client } from '../../../../ops/backup/s3/client.ts'
import { endpointOf, requestUrl } from '../../../../ops/backup/s3/endpoint.ts'
import { readObject } from '../../../../ops/backup/s3/reads.ts'
import { Upload } from '../../../../ops/backup/s3/upload.ts'
import { putObject } from '../../../../ops/backup/s3/writes.ts'
import { storageOf } from '../../../../ops/backup/storage/location.ts'
import { declareCommands } from '../../../../ops/shardctl/commands.ts'
import { put, writeBackup } from '../../../support/backup-files.ts'
import { runShardctl } from '../../../support/cluster/shardctl.ts'
import { selfSigned } from '../../../support/network/tls-files.ts'
import { fakeS3 } from '../../../support/s3/fake.ts'
import { KEYS, refusal, startFront, useEndpoint } from '../../../support/s3/front.ts'

const test = suite('the S3 client')
const FILE = 's3://backups/one.backup'
const NO_KEYS = { AWS_ACCESS_KEY_ID: '', AWS_SECRET_ACCESS_KEY: '' }
const backend = fakeS3()
const front = await startFront(backend)
const dir = mkdtempSync(join(tmpdir(), 's3-client-'))
useEndpoint(front.url)

test.before(() => writeBackup(FILE, [put('k', 'v')]))
test.before.each(() => Object.assign(front, { fault: null, log: [] }))
test.after(() => {
  front.stop()
  rmSync(dir, { recursive: true })
})

/** The exit code and the messages of `backup check`. */
async function checked(env = {}, url = FILE) {
  const { code, err } = await runShardctl(['backup', 'check', url], env)
  assert.doesNotMatch(err, /hush|first-secret/)
  return `${code} ${err}`
}

function saved(name, content) {
  writeFileSync(join(dir, 'draft'), content)
  renameSync(join(dir, 'draft'), join(dir, name))
  return join(dir, name)
}

/** The words before each argument or flag value that is a backup's path. */
function placesIn(command, words = []) {
  const isPath = name =>
    name === 'backup' || (/^(backup|restore)$/.test(words[0]) && /file|dir|path/.test(name))
  const flags = command.options.filter(
    ({ flags, long }) =>
      isPath(/<(.*)>/.exec(flags)?.[1]) && !['--identity', '--dir'].includes(long),
  )
  return [
    ...command.registeredArguments.filter(one => isPath(one.name())).map(() => words),
    ...flags.map(({ long }) => [...words, long]),
    ...command.commands.flatMap(inner => placesIn(inner, [...words, inner.name()])),
  ]
}

test("every place for a backup's path takes s3://, and shows no secret of a wrong URL", async () => {
  const places = placesIn(declareCommands(() => assert.fail))
  assert.deepEqual(
    places.map(words => words.join(' ')),
    ['backup', 'backup --follow', 'backup check', 'restore'],
  )
  const cwd = mkdtempSync(join(dir, 'cwd-'))
  for (const words of places) {
    const run = url =>
      runShardctl(['--token', 't', '--shardmasters', front.url, ...words, url], {}, null, { cwd })
    assert.match((await run('s3://missing/prod')).err, /NoSuchBucket/)
    for (const url of 's3:// s3:/backups/x S3://backups/x s3:///x s3://Backups/x s3://backups//x s3://backups/a/../x s3://id:hush/hush@backups/x s3://backups/x?key=hush s3://host:9000/backups'.split(
      ' ',
    )) {
      const { code, err } = await run(url)
      assert.deepEqual(
        [code, err.includes('s3://BUCKET'), err.includes('hush')],
        [2, true, false],
        `${words} ${url}: ${err}`,
      )
    }
  }
  assert.deepEqual(readdirSync(cwd), [])
})

test('only the storage of folders and the reader of keys use the file system', () => {
  const users = readdirSync('ops/backup', { recursive: true }).filter(
    path => path.endsWith('.ts') && readFileSync(`ops/backup/${path}`, 'utf8').includes("'node:fs"),
  )
  const allowed = ['encryption/keys.ts', 's3/credentials.ts', 'sink.ts', 'storage/file-system.ts']
  assert.deepEqual(
    users.filter(path => !allowed.includes(path)),
    [],
  )
})

test('the endpoint follows from the variables, and none is assumed', () => {
  const urlOf = (env, bucket = 'b') =>
    requestUrl(endpointOf(env, 's3'), { bucket, key: 'a b/c+' }).href
  const AWS_REGION = 'eu-west-1'
  assert.equal(urlOf({ AWS_REGION }), 'https://b.s3.eu-west-1.amazonaws.com/a%20b/c%2B')
  assert.equal(urlOf({ AWS_REGION }, 'b.c'), 'https://s3.eu-west-1.amazonaws.com/b.c/a%20b/c%2B')
  assert.equal(
    urlOf({ AWS_ENDPOINT_URL: 'http://all', AWS_ENDPOINT_URL_S3: 'http://own:1/\n' }),
    'http://own:1/b/a%20b/c%2B',
  )
  const styled = (AWS_S3_ADDRESSING_STYLE, AWS_ENDPOINT_URL?) =>
    urlOf({ AWS_REGION, AWS_S3_ADDRESSING_STYLE, AWS_ENDPOINT_URL })
  assert.equal(styled('virtual', 'http://own:1'), 'http://b.own:1/a%20b/c%2B')
  assert.equal(styled('path'), 'https://s3.eu-west-1.amazonaws.com/b/a%20b/c%2B')
  assert.throws(() => styled('virtual', 'http://[::1]:1'), /needs a host name/)
  assert.throws(() => styled('host'), /must be auto, path or virtual/)
  assert.throws(() => urlOf({}), /needs AWS_REGION/)
  for (const typo of ['eu-west1', 'eu-west-1a', 'EU-WEST-1'])
    assert.throws(() => urlOf({ AWS_REGION: typo }), /must be a region/)
  assert.throws(() => urlOf({ AWS_REGION, AWS_ENDPOINT: 'http://own' }), /instead of AWS_ENDPOINT/)
  for (const typo of ['own:9000', 'http://own/bucket', 'http://id:hush@own'])
    assert.throws(() => urlOf({ AWS_ENDPOINT_URL: typo }), /^(?!.*hush).*must be http/)
})

test('missing or malformed credentials are named without any request', async () => {
  for (const [env, expected] of [
    [{ ...NO_KEYS, AWS_SHARED_CREDENTIALS_FILE: '', HOME: dir }, /^2 .*needs credentials/],
    [{ AWS_SECRET_ACCESS_KEY: '' }, /^2 .*lacks AWS_SECRET_ACCESS_KEY/],
    [{ AWS_SESSION_TOKEN: 'hush\nhush' }, /^2 .*AWS_SESSION_TOKEN.*invalid characters/],
    [{ ...NO_KEYS, AWS_SHARED_CREDENTIALS_FILE: saved('ini', 'hush') }, /^2 .*\[default\] of/],
    [{ ...NO_KEYS, AWS_WEB_IDENTITY_TOKEN_FILE: saved('jwt', 'hush') }, /^2 .*AWS_ROLE_ARN/],
  ])
    assert.match(await checked(env), expected)
  assert.deepEqual(front.log, [])
})

test('a wrong region, a server that is no S3 and an echoed token are reported safely', async () => {
  for (const [answer, expected] of [
    [
      { ...refusal(301, 'PermanentRedirect'), headers: { 'x-amz-bucket-region': 'eu-north-1' } },
      /^4 .*set AWS_REGION=eu-north-1/,
    ],
    [{ status: 200, body: '<html></html>' }, /^4 .*does not respond like S3/],
    [{ status: 404, body: 'Not found' }, /^4 .*AWS_ENDPOINT_URL/],
    [refusal(400, 'InvalidToken', 'hush is bad'), /^4 .*… is bad/],
    [
      { status: 200, body: '<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>' },
      /^4 .*only a part/,
    ],
    ['lost', /^3 .*no response from/],
  ]) {
    front.fault = () => answer
    assert.match(await checked({ AWS_SESSION_TOKEN: 'hush' }), expected)
  }
  assert.match(
    await checked({ AWS_ENDPOINT_URL: front.url.replace('http', 'https') }),
    /^3 .*is it http:/,
  )
})

test('a private CA is trusted only through AWS_CA_BUNDLE', async () => {
  const { cert, key } = selfSigned()
  const { url: AWS_ENDPOINT_URL, stop } = await startFront(backend, { cert, key })
  try {
    assert.match(await checked({ AWS_ENDPOINT_URL }), /^4 .*not trusted.*AWS_CA_BUNDLE/)
    assert.match(
      await checked({ AWS_ENDPOINT_URL, AWS_CA_BUNDLE: saved('ca', 'text') }),
      /^2 .*AWS_CA_BUNDLE/,
    )
    assert.equal(await checked({ AWS_ENDPOINT_URL, AWS_CA_BUNDLE: saved('ca', cert) }), '0 ')
  } finally {
    stop()
  }
})

test('a role is assumed again with the rotated token when its credentials expire', async () => {
  let valid = 'hush-1'
  front.fault = ({ url, headers, body }) => {
    if (url.pathname !== '/')
      return headers['x-amz-security-token'] !== `of-${valid}` && refusal(400, 'ExpiredToken')
    const token = new URLSearchParams(`${body}`).get('WebIdentityToken')
    if (token !== valid) return refusal(400, 'ExpiredTokenException', token)
    return {
      status: 200,
      body: `<AccessKeyId>first</AccessKeyId><SecretAccessKey>${KEYS.first}</SecretAccessKey><SessionToken>of-${token}</SessionToken>`,
    }
  }
  const env = { ...NO_KEYS, AWS_ROLE_ARN: 'role', AWS_WEB_IDENTITY_TOKEN_FILE: saved('jwt', valid) }
  const client = new S3Client({ ...process.env, ...env })
  for (valid of ['hush-1', 'hush-1', 'hush-22']) {
    saved('jwt', `${valid}\n`)
    await client.send({ method: 'GET', path: FILE })
  }
  assert.equal(front.log.filter(line => line === 'POST /').length, 2)
  valid = 'another'
  assert.match(await checked(env), /^4 .*ExpiredTokenException/)
})

test("a role's credentials are used until they expire, however its renewal fails", async () => {
  const env = {
    ...NO_KEYS,
    AWS_ROLE_ARN: 'role',
    AWS_WEB_IDENTITY_TOKEN_FILE: saved('jwt', 'hush'),
  }
  const now = performance.now
  let minutes = 0
  performance.now = () => now.call(performance) + minutes * 60_000
  try {
    for (const failure of [
      refusal(400, 'InvalidIdentityToken'),
      refusal(503, 'ServiceUnavailable'),
      'lost',
      { status: 200 },
    ]) {
      const client = new S3Client({ ...process.env, ...env, AWS_MAX_ATTEMPTS: '1' })
      const warnings = []
      client.supervision = { onWarning: text => warnings.push(text) }
      const body = `<AccessKeyId>first</AccessKeyId><SecretAccessKey>${KEYS.first}</SecretAccessKey><SessionToken>t</SessionToken><Expiration>${new Date(Date.now() + 3_600_000).toISOString()}</Expiration>`
      const getAt = (minute, sts) => {
        minutes = minute
        front.fault = ({ url, method }) =>
          url.pathname === '/' ? sts : method === 'DELETE' && refusal(403, 'AccessDenied')
        return client.send({ method: 'GET', path: FILE })
      }
      await getAt(0, { status: 200, body })
      await getAt(11, failure)
      await assert.rejects(client.send({ method: 'DELETE', path: FILE }), /AccessDenied/)
      await getAt(50, failure)
      assert.equal(warnings.filter(text => text.includes('previous credentials')).length, 1)
      await assert.rejects(getAt(61, failure), error => client.mayPass(error))
      await getAt(61, { status: 200, body })
    }
  } finally {
    performance.now = now
  }
})

test("a writer whose request is lost does not take a rival's object for its own", async () => {
  const client = new S3Client(process.env)
  const target = { path: 's3://backups/contested', replaces: null }
  front.fault = () => {
    front.fault = null
    return putObject(client, target, Buffer.from('rival')).then(() => 'lost')
  }
  await assert.rejects(putObject(client, target, Buffer.from('own')), /another process/)
  assert.equal(await text(readObject(client, target.path)), 'rival')
})

test('a download that resumes on another version fails, as does a refused bulk deletion', async () => {
  front.fault = async call => ({
    ...(await backend(call)),
    headers: { etag: `${front.log.length}` },
    cutAt: 9,
  })
  await assert.rejects(text(storageOf(FILE).read(FILE)), /was replaced/)
  front.fault = () => refusal(200, 'AccessDenied')
  await assert.rejects(storageOf(FILE).remove([FILE]), { code: 'bucket-refused' })
})

test('an upload has three buffers at any size, and refuses part 10,001', async () => {
  const [parts, buffers] = [[], new Set()]
  const send = async (number, body) => {
    await new Promise(setImmediate)
    parts[number] = `${body}`
    buffers.add(body)
  }
  const open = () => new Upload(async () => ({ send, complete: async () => undefined }), 4)
  for (const size of [3, 4, 5, 8, 9, 40_000]) {
    const [upload, content] = [open(), Buffer.alloc(size, 'abcdefg')]
    buffers.clear()
    await upload.write(content)
    await upload.rewriteStart(Buffer.from('AB'))
    assert.ok(buffers.size <= 2, 'two take turns beside the first')
    await upload.finish(body => send(1, body))
    assert.equal(parts.join(''), `AB${content.subarray(2)}`)
  }
  await assert.rejects(open().write(Buffer.alloc(40_001)), /limited to 10000 parts/)
})

test.run()
