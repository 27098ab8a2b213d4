// A real cluster with its archive and its dashboard, each a process of its own, for browsers.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../../ops/machine/local/ports.ts'
import type { Child } from '../cluster/child.ts'
import { TestCluster, TOKEN } from '../cluster/cluster.ts'

export class DashboardSite {
  readonly cluster: TestCluster
  readonly url: string
  readonly archiveUrl: string
  private readonly folder: string
  private readonly children = new Map<string, Child>()

  /** Groups 1 and 2 have joined, group 3 runs as a spare. */
  static async start(): Promise<DashboardSite> {
    const [archive = 0, dashboard = 0] = await freePorts(2, { from: 12_000 })
    const cluster = await TestCluster.start({
      processes: true,
      groups: [3, 3, 3],
      joining: [1, 2],
      // Spans wait in the nodes until it is up.
      flags: ['--archive', `http://127.0.0.1:${archive}`],
    })
    const site = new DashboardSite(cluster, archive, dashboard)
    try {
      const nodes = cluster.nodes.map(({ name, url }) => `${name}=${url}`)
      const flags = ['--nodes', nodes.join(), '--archive', site.archiveUrl]
      site.children.set('archive', await cluster.startArchive(`127.0.0.1:${archive}`))
      site.children.set('dashboard', await cluster.startDashboard(`127.0.0.1:${dashboard}`, flags))
      return site
    } catch (error) {
      await site.stop()
      throw error
    }
  }

  private constructor(cluster: TestCluster, archive: number, dashboard: number) {
    this.cluster = cluster
    this.folder = cluster.folder
    this.archiveUrl = `http://127.0.0.1:${archive}`
    this.url = `http://127.0.0.1:${dashboard}`
  }

  /** The link that logs in once. */
  get loginLink(): string {
    return readFileSync(join(this.folder, 'dashboard', 'login.link'), 'utf8').trim()
  }

  get token(): string {
    return TOKEN
  }

  /** Of the process of that name. */
  pidOf(name: 'archive' | 'dashboard'): number {
    return this.children.get(name)?.pid ?? 0
  }

  /** The cookie of a new session. */
  async login(): Promise<string> {
    const body = new URLSearchParams({ token: this.token })
    const headers = { origin: this.url }
    const init = { method: 'POST', body, headers, redirect: 'manual' } as const
    const response = await fetch(`${this.url}/login`, init)
    return response.headers.get('set-cookie')?.split(';')[0] ?? ''
  }

  async endArchive(): Promise<void> {
    await this.children.get('archive')?.kill()
  }

  stop(): Promise<void> {
    return this.cluster.stop()
  }
}
