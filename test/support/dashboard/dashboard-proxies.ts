// nginx and Caddy in front of the dashboard, each with the minimal proxy configuration of its
// manual. The rest of their files only confines them to their own folder and port.

import { type ChildProcess, spawn } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Browser } from 'playwright-core'
import * as assert from 'uvu/assert'
import { freePorts } from '../../../ops/machine/local/ports.ts'
import { until } from '../cluster/cluster.ts'
import { watchedPage } from './browser.ts'
import type { DashboardSite } from './dashboard-site.ts'

const PROGRAMS = {
  nginx: ['/usr/sbin/nginx', '/usr/bin/nginx'],
  caddy: ['/usr/bin/caddy', '/usr/local/bin/caddy'],
} as const

export type ProxyName = keyof typeof PROGRAMS
type Target = string | readonly string[]

/** Null: it is not installed. */
export function programOf(name: ProxyName): string | null {
  return PROGRAMS[name].find(path => existsSync(path)) ?? null
}

export class DashboardProxy {
  readonly url: string
  private readonly folder: string
  private readonly child: ChildProcess
  private output = ''

  /**
   * `target`: the dashboard's own address, or for nginx the addresses of several machines.
   * nginx serves only below `path`, and strips it for a single target.
   */
  static async start(
    name: ProxyName,
    target: Target,
    givenPort?: number,
    path = '',
  ): Promise<DashboardProxy> {
    const port = givenPort ?? (await freePorts(1, { from: 13_000 }))[0]
    const proxy = new DashboardProxy(name, target, port, path)
    try {
      await until(`${name} serves`, () => proxy.isUp())
      return proxy
    } catch (error) {
      await proxy.stop()
      throw new Error(proxy.output, { cause: error })
    }
  }

  private constructor(name: ProxyName, target: Target, port: number, path: string) {
    this.url = `http://127.0.0.1:${port}${path}`
    this.folder = mkdtempSync(join(tmpdir(), `${name}-`))
    const file = join(this.folder, 'config')
    writeFileSync(
      file,
      name === 'nginx' ? nginx(this.folder, port, target, path) : caddy(port, `${target}`),
    )
    const args =
      name === 'nginx'
        ? ['-p', this.folder, '-c', file, '-e', 'stderr']
        : ['run', '--adapter', 'caddyfile', '--config', file]
    const env = { ...process.env, HOME: this.folder, XDG_DATA_HOME: this.folder }
    this.child = spawn(programOf(name) ?? name, args, { env, stdio: ['ignore', 'pipe', 'pipe'] })
    for (const stream of [this.child.stdout, this.child.stderr])
      stream?.on('data', (chunk: Buffer) => {
        this.output += chunk.toString()
      })
  }

  async stop(): Promise<void> {
    const { child } = this
    if (child.exitCode === null && child.signalCode === null) {
      await new Promise<void>(done => {
        child.once('close', () => done())
        child.kill('SIGTERM')
      })
    }
    rmSync(this.folder, { recursive: true, force: true })
  }

  private async isUp(): Promise<boolean> {
    if (this.child.exitCode !== null) throw new Error('it ended')
    const response = await fetch(`${this.url}/healthz`).catch(() => null)
    return response?.status === 200
  }
}

/** Logs in, looks, and changes something in a browser that knows the proxy alone. */
export async function useThrough(
  name: ProxyName,
  { browser, site }: { readonly browser: Browser; readonly site: DashboardSite },
): Promise<void> {
  const proxy = await DashboardProxy.start(name, site.url)
  const { page, context, faults } = await watchedPage(browser, proxy.url)
  const sees = (hasText: RegExp) => page.locator('main').filter({ hasText }).waitFor()
  try {
    await page.goto(`${proxy.url}/groups/2`)
    await page.fill('[name=token]', site.token)
    await page.click('button')
    await page.waitForURL(`${proxy.url}/groups/2`)
    await page.locator('#pulse[data-state=live]').waitFor()
    await page.goto(`${proxy.url}/keys?key=${name}`)
    await page.locator('textarea').fill('through a proxy')
    await page.getByRole('button', { name: /^Put$/ }).click()
    await sees(/Written\./)
    await page.goto(proxy.url)
    await page.locator('#pulse[data-state=live]').waitFor()
    const masters = site.cluster.shardmasters()
    const { num } = await masters.move(3, (await masters.query()).shards[3] === 2 ? 3 : 2)
    await sees(new RegExp(`Configuration ${num}: shard 3 moved`))
    assert.equal(faults, [])
  } finally {
    await context.close()
    await proxy.stop()
  }
}

function nginx(folder: string, port: number, target: Target, path: string): string {
  const isOne = typeof target === 'string'
  const servers = [target].flat().map(url => `server ${new URL(url).host};`)
  const balanced = 'https://shardglass; proxy_set_header Host $http_host; proxy_connect_timeout 3s'
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi']
  return `daemon off;
pid ${folder}/pid;
events {}
http {
  access_log off;
  ${temporary.map(name => `${name}_temp_path ${folder}/${name};`).join('\n  ')}
  upstream shardglass { ${servers.join(' ')} }
  server {
    listen 127.0.0.1:${port};
    location ${path}/ {
      proxy_pass ${isOne ? target + (path && '/') : balanced};
    }
  }
}
`
}

function caddy(port: number, target: string): string {
  return `{
  admin off
}
http://127.0.0.1:${port} {
  reverse_proxy ${target.replace('http://', '')}
}
`
}
