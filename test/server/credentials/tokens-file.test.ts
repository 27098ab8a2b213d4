import { chmodSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { changeTokens, followTokens, readTokens } from '../../../server/credentials/tokens-file.ts'
import { createAuth, hashToken } from '../../../server/http/gate/auth.ts'
import { until } from '../../support/until.ts'

const test = suite('tokens file')
const OLD = 'old-token-0123456789'
const NEW = 'new-token-0123456789'
let folder = ''
let path = ''

test.before.each(() => {
  folder = mkdtempSync(join(tmpdir(), 'tokens-'))
  path = join(folder, 'tokens.json')
  const tokens = [{ name: 'old', role: 'admin', hash: hashToken(OLD) }]
  writeFileSync(path, JSON.stringify(tokens), { mode: 0o600 })
})

test.after.each(() => rmSync(folder, { recursive: true, force: true }))

function following() {
  const auth = createAuth({ tokens: readTokens(path), peerTokens: () => [] })
  const lines: string[] = []
  const log = (_level: string, text: string) => void lines.push(text)
  const { stop } = followTokens(path, auth, { log, onReload: () => undefined })
  const connection = {}
  const isKnown = (token: string): boolean => {
    const authorization = `Bearer ${token}`
    return 'role' in auth.authenticate({ authorization, remoteAddress: 'a', connection })
  }
  return { isKnown, lines, stop }
}

test('a change of the file takes effect on connections that are open', async () => {
  const { isKnown, stop } = following()
  assert.ok(isKnown(OLD))
  assert.not(isKnown(NEW))
  changeTokens(path, known => [...known, { name: 'new', role: 'reader', hash: hashToken(NEW) }])
  await until('the new token', () => isKnown(NEW))
  assert.ok(isKnown(OLD))
  changeTokens(path, known => known.filter(({ name }) => name !== 'old'))
  await until('the old one to be gone', () => !isKnown(OLD))
  stop()
})

test('a change between the first read and the start of watching is not lost', () => {
  const auth = createAuth({ tokens: readTokens(path), peerTokens: () => [] })
  changeTokens(path, () => [{ name: 'new', role: 'reader', hash: hashToken(NEW) }])
  const lines: string[] = []
  const log = (_level: string, text: string) => void lines.push(text)
  followTokens(path, auth, { log, onReload: () => undefined }).stop()
  const knows = (token: string): boolean =>
    'role' in
    auth.authenticate({ authorization: `Bearer ${token}`, remoteAddress: 'a', connection: {} })
  assert.equal([knows(OLD), knows(NEW)], [false, true])
  assert.equal(lines, [], 'no change is told of a file that is followed for the first time')
})

test('a file that is wrong, or open to others, changes nothing and is reported', async () => {
  const { isKnown, lines, stop } = following()
  writeFileSync(path, '[{"name":"x"}]')
  await until('the complaint', () => lines.length === 1)
  assert.ok(isKnown(OLD))
  chmodSync(path, 0o644)
  writeFileSync(path, '[]  ')
  await until('another complaint', () => lines.length === 2)
  assert.ok(isKnown(OLD))
  stop()
})

test('the file is written whole, for its owner only, and leaves no temporary file', () => {
  changeTokens(path, known => [
    ...known,
    { name: 'b', role: 'writer', hash: hashToken(NEW), prefix: 'p/' },
  ])
  assert.equal(
    readTokens(path).map(({ name }) => name),
    ['old', 'b'],
  )
  assert.is(statSync(path).mode & 0o777, 0o600)
  assert.equal(readdirSync(folder), ['tokens.json'])
  const bad = { name: 'no spaces, please', role: 'reader', hash: hashToken(NEW) } as const
  assert.throws(() => changeTokens(path, known => [...known, bad]), /token file/)
  assert.equal(
    readTokens(path).map(({ name }) => name),
    ['old', 'b'],
  )
})

test('a broken file is refused with its name, its fault and what it is to hold', () => {
  for (const [text, fault] of [
    ['', /tokens\.json is empty/],
    ["{name: 'a'}", /tokens\.json is not a list of tokens: Expected.*expected \[\{"name"/],
    ['{}', /tokens\.json is not a list of tokens: .*expected array/],
    ['[{"name": "a", "role": "boss", "hash": "0"}]', /not a list of tokens: .*"reader"/],
  ] as const) {
    writeFileSync(path, text)
    assert.throws(() => readTokens(path), fault)
  }
})

const RECORD = { name: 'a', role: 'reader', hash: hashToken(OLD), prefix: 'größe:"/' }

test('a byte-order mark, CRLF and UTF-16 are read without a warning', () => {
  const text = `\uFEFF${JSON.stringify([RECORD], null, 2)}\n`.replaceAll('\n', '\r\n')
  for (const bytes of [text, Buffer.from(text, 'utf16le'), Buffer.from(text, 'utf16le').swap16()]) {
    writeFileSync(path, bytes)
    assert.equal(readTokens(path, assert.unreachable), [RECORD])
  }
  writeFileSync(path, text.slice(1), 'utf16le')
  assert.throws(() => readTokens(path), /save it as UTF-8/)
})

test('an unknown member is refused by name, and a secret given by mistake is not quoted', () => {
  writeFileSync(path, JSON.stringify([{ ...RECORD, prefx: 'a/' }]))
  assert.throws(() => readTokens(path), /prefx/)
  writeFileSync(path, OLD)
  assert.throws(
    () => readTokens(path),
    ({ message }) => !message.includes(OLD.slice(0, 6)),
  )
})

test('an ambiguous file is read as before, with a warning in the log', () => {
  const text = JSON.stringify([RECORD])
  for (const [content, warning] of [
    [JSON.stringify([RECORD, { ...RECORD, name: 'b' }]), /a and b have the same hash/],
    [text.replace('{', '{"role":"admin",'), /same member twice/],
    [Buffer.from(text, 'latin1'), /not valid UTF-8/],
  ]) {
    writeFileSync(path, content)
    const { isKnown, lines, stop } = following()
    stop()
    assert.ok(isKnown(OLD))
    assert.match(lines.join(), warning)
  }
})

test.run()
