// A dashboard process, and its pages as an operator reads them after logging in.

import { built, Child } from '../../support/cluster/child.ts'
import { until } from '../../support/cluster/cluster.ts'

const ENTITIES = { amp: '&', lt: '<', gt: '>', quot: '"', '#39': "'" }

export type DashboardPlan = {
  readonly url: string
  readonly token: string
  readonly flags: readonly string[]
  readonly env?: NodeJS.ProcessEnv
}

export class Dashboard {
  readonly child = new Child('dashboard')
  private readonly plan: DashboardPlan
  private cookie: string | null = null

  constructor(plan: DashboardPlan) {
    this.plan = plan
  }

  /** Kills the process first if it runs. */
  async start(): Promise<void> {
    const { url, flags, env } = this.plan
    await this.child.kill()
    this.cookie = null
    this.child.run(built('dashboard/start.js', flags), env)
    await until('the dashboard responds', async () => {
      if (!this.child.isRunning) throw new Error(`the dashboard exited:\n${this.child.output}`)
      return (await fetch(`${url}/healthz`).catch(() => null))?.ok === true
    })
  }

  async json(path: string) {
    return (await this.get(path)).json()
  }

  /** What is visible of the page, or of an element that has none of its own kind inside. */
  async text(path: string, id?: string): Promise<string> {
    const page = await (await this.get(path)).text()
    const html = page.replace(/<details>\s*<summary>(.*?)<\/summary>.*?<\/details>/gs, ' [$1]')
    const element = new RegExp(`<(\\w+)[^>]* id="${id}"[^>]*>(.*?)</\\1>`, 's')
    const part = id === undefined ? html : element.exec(html)?.[2]
    if (part === undefined) throw new Error(`${path} has no #${id}`)
    return part
      .replace(/<\/?(?:a|code|strong)\b[^>]*>/g, '')
      .replace(/<[^>]+>/g, ' ')
      .replace(/&(\w+|#39);/g, (whole, name) => ENTITIES[name] ?? whole)
      .replace(/\s+/g, ' ')
      .trim()
  }

  /** The findings on the timeline. */
  async recordedFindings() {
    const { events } = await this.json('/timeline.json?from=24h')
    return events.filter(({ kind }) => kind === 'finding')
  }

  private async get(path: string): Promise<Response> {
    this.cookie ??= await this.login()
    const headers = { cookie: this.cookie, connection: 'close' }
    const response = await fetch(this.plan.url + path, { headers, redirect: 'manual' })
    if (!response.ok) throw new Error(`GET ${path}: ${response.status}\n${this.child.output}`)
    return response
  }

  private async login(): Promise<string> {
    const { url, token } = this.plan
    const form = { body: new URLSearchParams({ token }), headers: { origin: url } }
    const response = await fetch(`${url}/login`, { method: 'POST', redirect: 'manual', ...form })
    return response.headers.get('set-cookie')?.split(';')[0] ?? ''
  }
}
