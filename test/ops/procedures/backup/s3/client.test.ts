// What S3 needs besides a cluster: URLs, variables, credentials, TLS and uploads.

import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { text } from 'node:stream/consumers'
import { suite } from 'uvu'
import { S3Client } from '../../../../../ops/procedures/backup/s3/client.ts'
import { Connection } from '../../../../../ops/procedures/backup/s3/connection.ts'
import { readObject, statObject } from '../../../../../ops/procedures/backup/s3/reads.ts'
import { Upload } from '../../../../../ops/procedures/backup/s3/upload.ts'
import { beginMultipart, putObject } from '../../../../../ops/procedures/backup/s3/writes.ts'
import { storageOf } from '../../../../../ops/procedures/backup/storage/location.ts'
import { declareCommands } from '../../../../../ops/shardctl/commands.ts'
import { put, writeBackup } from '../../../../support/backup-files.ts'
import { runShardctl } from '../../../../support/cluster/shardctl.ts'
import { ShardctlProcess } from '../../../../support/cluster/shardctl-process.ts'
import { selfSigned } from '../../../../support/network/tls-files.ts'
import { fakeS3 } from '../../../../support/s3/fake.ts'
import {
  accessKeyOf,
  KEYS,
  refusal,
  startFront,
  useEndpoint,
} from '../../../../support/s3/front.ts'

const test = suite('the S3 client')
const FILE = 's3://backups/one.backup'
const NO_KEYS = { AWS_ACCESS_KEY_ID: '', AWS_SECRET_ACCESS_KEY: '' }
const backend = fakeS3()
const front = await startFront(backend)
const dir = mkdtempSync(join(tmpdir(), 's3-client-'))
useEndpoint(front.url)
for (const name of Object.keys(process.env)) if (/_proxy$/i.test(name)) delete process.env[name]

test.before(() => writeBackup(FILE, [put('k', 'v')]))
test.before.each(() => {
  useEndpoint(front.url)
  Object.assign(front, { fault: null, log: [] })
})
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

/** The same from the built program, for what the SDK loads on demand or reads from the process. */
async function checkedByProcess(env) {
  const job = new ShardctlProcess(['backup', 'check', FILE], env)
  return `${await job.code} ${job.err}`
}

function saved(name, content) {
  writeFileSync(join(dir, 'draft'), content)
  renameSync(join(dir, 'draft'), join(dir, name))
  return join(dir, name)
}

/** The response of STS that grants the key `first` for an hour. */
function granted(token, action = 'AssumeRoleWithWebIdentity') {
  const expiry = new Date(Date.now() + 3_600_000).toISOString()
  const fields = `<AccessKeyId>first</AccessKeyId><SecretAccessKey>${KEYS.first}</SecretAccessKey><SessionToken>${token}</SessionToken><Expiration>${expiry}</Expiration>`
  const result = `<${action}Result><Credentials>${fields}</Credentials></${action}Result>`
  return { status: 200, body: `<${action}Response>${result}</${action}Response>` }
}

function refusedBySts(status, code, message?) {
  return { status, body: `<ErrorResponse>${refusal(status, code, message).body}</ErrorResponse>` }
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
  const users = readdirSync('ops/procedures/backup', { recursive: true }).filter(
    path =>
      path.endsWith('.ts') &&
      readFileSync(`ops/procedures/backup/${path}`, 'utf8').includes("'node:fs"),
  )
  const allowed = ['encryption/keys.ts', 'sink.ts', 'storage/file-system.ts']
  assert.deepEqual(
    users.filter(path => !allowed.includes(path)),
    [],
  )
})

test('the endpoint follows from the variables and the profile, and none is assumed', async () => {
  delete process.env.AWS_ENDPOINT_URL
  const urlOf = async (env, bucket = 'b') => {
    const connection = await Connection.open({ ...process.env, ...env })
    // Nothing is sent.
    connection.transport.handle = ({ protocol, headers, path }) =>
      Promise.reject({ url: `${protocol}//${headers.host}${path}` })
    const request = { operation: 'GetObject', path: `s3://${bucket}/a b/c+`, correctionMs: 0 }
    return (await connection.send(request).catch(error => error)).url
  }
  const AWS_REGION = 'eu-west-1'
  const styled = (AWS_S3_ADDRESSING_STYLE, AWS_ENDPOINT_URL?, bucket?) =>
    urlOf({ AWS_REGION, AWS_S3_ADDRESSING_STYLE, AWS_ENDPOINT_URL }, bucket)
  const AWS_CONFIG_FILE = saved(
    'config',
    '[default]\nregion = eu-north-1\n[profile own]\nendpoint_url = http://own:1',
  )
  for (const [url, expected] of [
    [urlOf({ AWS_REGION }, 'acme'), 'https://acme.s3.eu-west-1.amazonaws.com'],
    [urlOf({ AWS_REGION }, 'b.c'), 'https://s3.eu-west-1.amazonaws.com/b.c'],
    [urlOf({ AWS_CONFIG_FILE }, 'acme'), 'https://acme.s3.eu-north-1.amazonaws.com'],
    [urlOf({ AWS_CONFIG_FILE, AWS_PROFILE: 'own' }, 'acme'), 'http://own:1/acme'],
    [
      urlOf({ AWS_ENDPOINT_URL: 'http://all', AWS_ENDPOINT_URL_S3: 'http://own:1/\n' }),
      'http://own:1/b',
    ],
    [styled('virtual', 'http://own:1', 'acme'), 'http://acme.own:1'],
    [styled('virtual', 'http://own:1', 'acme.org'), 'http://own:1/acme.org'],
    [styled('path', '', 'acme'), 'https://s3.eu-west-1.amazonaws.com/acme'],
  ])
    assert.equal(await url, `${expected}/a%20b/c%2B`)
  await assert.rejects(styled('virtual', 'http://[::1]:1'), /needs a host name/)
  await assert.rejects(styled('host'), /must be auto, path or virtual/)
  await assert.rejects(urlOf({}), /needs AWS_REGION/)
  for (const typo of ['eu-west1', 'eu-west-1a', 'EU-WEST-1'])
    await assert.rejects(urlOf({ AWS_REGION: typo }), /must be a region/)
  await assert.rejects(urlOf({ AWS_REGION, AWS_ENDPOINT: 'http://own' }), /instead of AWS_ENDPOINT/)
  for (const typo of ['own:9000', 'http://own/bucket', 'http://id:hush@own'])
    await assert.rejects(urlOf({ AWS_ENDPOINT_URL: typo }), /^(?!.*hush).*must be http/)
})

test('missing or malformed credentials are named without any request', async () => {
  for (const [env, expected] of [
    [{ ...NO_KEYS, AWS_SHARED_CREDENTIALS_FILE: '', HOME: dir }, /^2 .*needs credentials/],
    [{ AWS_SECRET_ACCESS_KEY: '' }, /^2 .*lacks AWS_SECRET_ACCESS_KEY/],
    [{ AWS_SESSION_TOKEN: 'hush\nhush' }, /^2 .*AWS_SESSION_TOKEN.*invalid characters/],
    [
      { ...NO_KEYS, AWS_SHARED_CREDENTIALS_FILE: saved('ini', 'hush') },
      /^2 .*profile: \[default\]/,
    ],
    [{ ...NO_KEYS, AWS_WEB_IDENTITY_TOKEN_FILE: saved('jwt', 'hush') }, /^2 .*AWS_ROLE_ARN/],
  ])
    assert.match(await checked(env), expected)
  assert.deepEqual(front.log, [])
})

test('keys in the variables come before a profile, which may assume a role', async () => {
  const AWS_CONFIG_FILE = saved(
    'roles',
    `[profile job]\nrole_arn = role\nsource_profile = own\n[profile own]\naws_access_key_id = second\naws_secret_access_key = ${KEYS.second}`,
  )
  const seen = new Set()
  front.fault = call => {
    seen.add(`${call.method} ${accessKeyOf(call)} ${call.headers['x-amz-security-token']}`)
    return call.url.pathname === '/' && granted('of-role', 'AssumeRole')
  }
  for (const keys of [{ AWS_USE_DUALSTACK_ENDPOINT: 'true' }, NO_KEYS])
    assert.equal(await checkedByProcess({ AWS_CONFIG_FILE, AWS_PROFILE: 'job', ...keys }), '0 ')
  assert.deepEqual([...seen], ['GET first undefined', 'POST second undefined', 'GET first of-role'])
})

test("an instance's role is used, but not in the place of a mistyped profile", async () => {
  const role = { AccessKeyId: 'second', SecretAccessKey: KEYS.second, Token: 'hush' }
  const metadata = await startFront(({ url }) => ({
    status: 200,
    body: url.pathname.endsWith('/name')
      ? JSON.stringify({ ...role, Expiration: new Date(Date.now() + 3_600_000) })
      : 'name',
  }))
  const run = AWS_PROFILE =>
    checkedByProcess({
      ...NO_KEYS,
      AWS_PROFILE,
      HOME: dir,
      AWS_SHARED_CREDENTIALS_FILE: '',
      AWS_EC2_METADATA_SERVICE_ENDPOINT: metadata.url,
      AWS_EC2_METADATA_DISABLED: 'false',
    })
  try {
    assert.match(await run('tpyo'), /^2 .*\[tpyo\]/)
    assert.deepEqual(metadata.log, [])
    assert.equal(await run(''), '0 ')
  } finally {
    metadata.stop()
  }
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

test('HTTPS_PROXY tunnels the requests, unless NO_PROXY names the server', async () => {
  const { cert, key } = selfSigned()
  const server = await startFront(backend, { cert, key })
  const env = { AWS_ENDPOINT_URL: server.url, AWS_CA_BUNDLE: saved('ca', cert) }
  let isOpen = true
  const proxy = createServer().on('connect', (_request, socket) => {
    socket.on('error', () => undefined)
    if (!isOpen) return socket.end('HTTP/1.1 407 No\r\ncontent-length: 0\r\n\r\n')
    socket.write('HTTP/1.1 200 OK\r\n\r\n')
    pipeline(socket, connect(new URL(server.url).port, '127.0.0.1'), socket, () => undefined)
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  try {
    process.env.HTTPS_PROXY = `http://id:hush@127.0.0.1:${proxy.address().port}`
    assert.equal(await checked(env), '0 ')
    isOpen = false
    assert.match(await checked(env), /^4 .*through the proxy .* responds 407/)
    process.env.NO_PROXY = '127.0.0.1'
    assert.equal(await checked(env), '0 ')
  } finally {
    for (const name of ['HTTPS_PROXY', 'NO_PROXY']) delete process.env[name]
    server.stop()
    proxy.close()
  }
})

test('every body has an MD5 and a signed SHA-256, and nothing that only AWS knows', async () => {
  const calls = []
  front.fault = call => void calls.push(call)
  const storage = storageOf(FILE)
  const paths = [' a ', '007', 'b&<'].map(name => `s3://backups/ odd/${name}`)
  for (const path of paths)
    await putObject(new S3Client(process.env), { path, replaces: null }, Buffer.from('x'))
  const listed = await storage.list('s3://backups/ odd')
  assert.deepEqual(
    listed.map(({ name }) => `s3://backups/ odd/${name}`),
    paths,
  )
  await storage.remove(paths)
  assert.deepEqual(await storage.list('s3://backups/ odd'), [])
  for (const { headers, body } of calls.filter(call => call.body.length > 0)) {
    assert.equal(headers['content-md5'], createHash('md5').update(body).digest('base64'))
    assert.equal(headers['x-amz-content-sha256'], createHash('sha256').update(body).digest('hex'))
    assert.doesNotMatch(Object.keys(headers).join(), /checksum|expect|trailer/)
  }
})

test('a role is assumed again with the rotated token when its credentials expire', async () => {
  let valid = 'hush-1'
  front.fault = ({ url, headers, body }) => {
    if (url.pathname !== '/')
      return headers['x-amz-security-token'] !== `of-${valid}` && refusal(400, 'ExpiredToken')
    const token = new URLSearchParams(`${body}`).get('WebIdentityToken')
    if (token !== valid) return refusedBySts(400, 'ExpiredTokenException', token)
    return granted(`of-${token}`)
  }
  const env = { ...NO_KEYS, AWS_ROLE_ARN: 'role', AWS_WEB_IDENTITY_TOKEN_FILE: saved('jwt', valid) }
  const client = new S3Client({ ...process.env, ...env })
  for (valid of ['hush-1', 'hush-1', 'hush-22']) {
    saved('jwt', `${valid}\n`)
    await statObject(client, FILE)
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
      refusedBySts(400, 'InvalidIdentityToken'),
      refusedBySts(503, 'ServiceUnavailable'),
      'lost',
      { status: 200 },
    ]) {
      const client = new S3Client({ ...process.env, ...env, AWS_MAX_ATTEMPTS: '1' })
      const warnings = []
      client.supervision = { onWarning: text => warnings.push(text) }
      const getAt = (minute, sts) => {
        minutes = minute
        front.fault = ({ url, method }) =>
          url.pathname === '/' ? sts : method === 'DELETE' && refusal(403, 'AccessDenied')
        return statObject(client, FILE)
      }
      await getAt(0, granted('t'))
      await getAt(11, failure)
      await assert.rejects(client.send('DeleteObject', FILE, {}), /AccessDenied/)
      await getAt(50, failure)
      assert.equal(warnings.filter(text => text.includes('previous credentials')).length, 1)
      await assert.rejects(getAt(61, failure), error => client.mayPass(error))
      await getAt(61, granted('t'))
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

test("an empty response to an upload's completion is an outage", async () => {
  const upload = await beginMultipart(new S3Client(process.env), {
    path: `${FILE}.parts`,
    replaces: null,
  })
  await upload.send(1, Buffer.from('part'))
  front.fault = () => {
    front.fault = null
    return { status: 200 }
  }
  await upload.complete()
  assert.equal(await text(storageOf(FILE).read(`${FILE}.parts`)), 'part')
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
  const body = `<DeleteResult>${refusal(200, 'AccessDenied').body}</DeleteResult>`
  front.fault = ({ method }) => method === 'POST' && { status: 200, body }
  await assert.rejects(storageOf(FILE).remove([`${FILE}.1`, FILE]), /delete in.*AccessDenied/)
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
