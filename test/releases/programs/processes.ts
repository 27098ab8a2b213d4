// The processes as the first release's README starts them on several machines: its own shell lines for
// the secrets, then one of each, with every flag that there was: two by flags, two by variables.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { freePorts } from '../../../ops/local/ports.ts'
import { Child } from '../../support/cluster/child.ts'
import { until } from '../../support/cluster/cluster.ts'
import { asked } from './http-requests.ts'

const SECRETS = `
openssl rand -hex 32 > peer.token && chmod 600 peer.token
openssl rand -hex 32 > admin.token && chmod 600 admin.token
printf '[{"name":"admin","role":"admin","hash":"%s"}]' "$(tr -d '\\n' < admin.token | sha256sum | cut -d' ' -f1)" > tokens.json
chmod 600 tokens.json`

type Flags = Readonly<Record<string, string | true>>

export class Processes {
  private readonly folder = mkdtempSync(join(tmpdir(), 'several-'))
  private readonly children: Child[] = []
  private readonly root: string
  private collector: Server | null = null
  private collected = 0

  constructor(root: string) {
    this.root = root
  }

  /** Starts all, and resolves when each has done what its flags ask of it. */
  async serve(): Promise<void> {
    execFileSync('sh', ['-c', SECRETS], { cwd: this.folder })
    const ports = await freePorts(5)
    const [master, group, archive, dashboard, metrics] = ports.map(port => `127.0.0.1:${port}`)
    const url = (host = ''): string => `http://${host}`
    const secrets = { 'tokens-file': 'tokens.json', 'peer-token-file': 'peer.token' }
    const common = { cluster: 'prod', replica: '0', archive: url(archive), ...secrets }
    this.byFlags('ops/start-shardmaster.js', {
      ...{ ...common, listen: master ?? '', advertise: url(master), peers: `0=${url(master)}` },
      ...{ data: 'master', storage: 'disk', reads: 'lease', 'peer-transport': 'post' },
      ...{ traces: 'on', 'trace-sample': '1', 'trace-slow-ms': '100', 'deep-trace': true },
      ...{ 'join-hosts': '127.0.0.1,localhost', 'metrics-listen': metrics ?? '', name: 'one' },
      ...{ shards: '8', partitioner: 'first-byte' },
    })
    this.byVariables('ops/start-shardkv.js', {
      ...{ ...common, listen: group ?? '', advertise: url(group), peers: `0=${url(group)}` },
      ...{ data: 'kv1', storage: 'memory', reads: 'quorum', 'peer-transport': 'channel' },
      ...{ traces: 'on', 'trace-sample': '1', 'trace-slow-ms': '100', 'deep-trace': 'true' },
      ...{ 'join-hosts': '127.0.0.1', name: 'two', log: 'json' },
      ...{ gid: '1', shardmasters: url(master), 'auto-join': 'true' },
      ...{ otel: await this.collect() },
    })
    this.byVariables('ops/start-archive.js', {
      ...{ ...secrets, listen: archive ?? '', data: 'archive', name: 'three' },
      ...{ 'keep-days': '7', 'keep-bytes': '2GB', sync: 'full' },
    })
    this.byFlags('dashboard/start.js', {
      ...{ listen: dashboard ?? '', advertise: url(dashboard), shardmasters: url(master) },
      ...{ nodes: `two=${url(group)}`, archive: url(archive), grafana: url(dashboard) },
      ...{ data: 'dashboard', 'tokens-file': 'tokens.json', 'link-token-file': 'admin.token' },
    })
    const token = readFileSync(join(this.folder, 'admin.token'), 'utf8').trim()
    const says = (host: string | undefined, path: string, status = 200) =>
      until(`${path} of ${host}`, async () => {
        const got = await asked({ url: url(host), token }, path).catch(() => null)
        return got?.status === status
      }).catch(cause => {
        throw new Error(this.output.slice(-3_000), { cause })
      })
    for (const host of [master, group, archive]) await says(host, '/readyz')
    await says(dashboard, '/healthz')
    await says(metrics, '/metrics')
    await says(group, '/v1/kv/none', 404) // the group has joined
    const config = await asked({ url: url(master), token }, '/v1/config')
    const { shards, partitioner } = JSON.parse(config.body.toString())
    assert.deepEqual([shards, partitioner], [Array.from({ length: 8 }, () => 1), 'first-byte'])
    assert.match(readFileSync(join(this.folder, 'dashboard/login.link'), 'utf8'), /\/login\?once=/)
    assert.match(this.output, /"name":"[\w.-]+","level":"info"/)
    await until('spans at the collector', () => this.collected > 0)
  }

  async stop(): Promise<void> {
    await Promise.all(this.children.map(child => child.kill()))
    this.collector?.closeAllConnections()
    this.collector?.close()
    rmSync(this.folder, { recursive: true, force: true })
  }

  private get output(): string {
    return this.children.map(({ output }) => output).join('')
  }

  private async collect(): Promise<string> {
    const server = createServer((request, response) => {
      if (request.url === '/v1/traces') this.collected += 1
      request.resume().on('end', () => response.end())
    })
    this.collector = server
    await new Promise<void>(done => server.listen(0, '127.0.0.1', done))
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  }

  private byFlags(script: string, flags: Flags): void {
    const words = Object.entries(flags).flatMap(([name, value]) =>
      value === true ? [`--${name}`] : [`--${name}`, value],
    )
    this.run(script, words, {})
  }

  private byVariables(script: string, { otel, ...flags }: Flags): void {
    const named = Object.entries(flags).map(([name, value]) => {
      return [`SHARDGLASS_${name.replaceAll('-', '_').toUpperCase()}`, String(value)]
    })
    const receiver = typeof otel === 'string' ? { OTEL_EXPORTER_OTLP_ENDPOINT: otel } : {}
    this.run(script, [], { ...Object.fromEntries(named), ...receiver })
  }

  private run(script: string, flags: readonly string[], env: NodeJS.ProcessEnv): void {
    const words = [join(this.root, 'ops/node.sh'), join(this.root, 'dist', script), ...flags]
    this.children.push(new Child(script).run(['sh', ...words], env, { cwd: this.folder }))
  }
}
