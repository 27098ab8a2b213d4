import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { isAllowedHost } from '../../../server/http/routes/shardmaster-routes.ts'
import { followHosts } from '../../../server/runtime/discovery/join-hosts.ts'
import { initialConfig } from '../../../server/shardmaster/config/config.ts'

const test = suite('hosts of new replicas')
const folder = mkdtempSync(join(tmpdir(), 'shardglass-'))
test.after(() => rmSync(folder, { recursive: true }))

/** With one shardmaster at m, and a group's replica at k. */
function following(...given: readonly string[]) {
  const readers: (() => void)[] = []
  const config = { ...initialConfig(1, 'hash'), groups: { 1: ['http://k:1'] } }
  const sources = { given, masters: () => ['http://m:1', ''], config: () => config }
  const logged: string[] = []
  const lifecycle = {
    log: (_: string, text: string) => void logged.push(text),
    onReload: (read: () => void) => void readers.push(read),
  }
  return {
    hosts: followHosts(sources, lifecycle),
    reread: () => {
      for (const read of readers) read()
    },
    logged,
  }
}

test('allowed hosts are those of the flag and those that already have replicas', () => {
  const { hosts } = following('10.0.0.1', '.example.org')
  for (const host of ['10.0.0.1', 'a.example.org', 'm', 'k', 'localhost']) {
    assert.ok(isAllowedHost(host, hosts()), host)
  }
  assert.not.ok(isAllowedHost('10.0.0.2', hosts()))
})

test('a file of allowed hosts is reloaded, however it is formatted', () => {
  const file = join(folder, 'hosts')
  writeFileSync(file, '\uFEFF10.0.0.1\r\n\r\nKV9.example.org, 10.0.0.2\r\n')
  const { hosts, reread, logged } = following(`@${file}`)
  assert.equal(hosts().slice(0, 3), ['10.0.0.1', 'kv9.example.org', '10.0.0.2'])
  writeFileSync(file, '10.0.0.3\n')
  reread()
  assert.is(hosts()[0], '10.0.0.3')
  rmSync(file)
  reread()
  assert.equal([hosts()[0], logged.length], ['10.0.0.3', 1])
  assert.throws(() => following(`@${file}`), /--join-hosts: its file cannot be read/)
})

test('a host that is commented out is not allowed, and an entry that cannot match is reported', () => {
  const file = join(folder, 'commented')
  writeFileSync(file, '\uFEFF# 10.0.0.1\r\n10.0.0.2 # rack\r\nfd00::1\r\n10.0.0.0/8', 'utf16le')
  const { hosts, logged } = following(`@${file}`, 'KV9')
  const asked = ['10.0.0.1', '10.0.0.2', 'rack', '[fd00::1]', 'kv9']
  assert.equal(
    asked.filter(host => isAllowedHost(host, hosts())),
    ['10.0.0.2', '[fd00::1]', 'kv9'],
  )
  assert.is(logged.length, 1)
})

test.run()
