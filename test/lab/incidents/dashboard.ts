// A dashboard's pages as an operator reads them after logging in, and a dashboard process.

import { request as httpRequest, type IncomingMessage } from 'node:http'
import { request as httpsRequest } from 'node:https'
import { text as textOf } from 'node:stream/consumers'
import type { TimelineEvent } from '../../../dashboard/recorder/event-log.ts'
import { built, Child } from '../../support/cluster/child.ts'
import { until } from '../../support/cluster/cluster.ts'

const ENTITIES = { amp: '&', lt: '<', gt: '>', quot: '"', '#39': "'" }
const TIMEOUT_MS = 60_000

export class Pages {
  readonly url: string
  private readonly token: string
  private cookie = ''

  constructor({ url, token }: { readonly url: string; readonly token: string }) {
    this.url = url
    this.token = token
  }

  async json(path: string) {
    return JSON.parse(await this.get(path))
  }

  /** What is visible of the page, or of an element that has none of its own kind inside. */
  async text(path: string, id?: string): Promise<string> {
    const page = await this.get(path)
    const html = page.replace(/<details>\s*<summary>(.*?)<\/summary>.*?<\/details>/gs, ' [$1]')
    const element = new RegExp(`<(\\w+)[^>]* id="${id}"[^>]*>(.*?)</\\1>`, 's')
    const part = id === undefined ? html : element.exec(html)?.[2]
    if (part === undefined) throw new Error(`${path} has no #${id}`)
    return part
      .replace(/<\/?(?:a|code|strong|time)\b[^>]*>/g, '')
      .replace(/<[^>]+>/g, ' ')
      .replace(/&(\w+|#39);/g, (whole, name) => ENTITIES[name] ?? whole)
      .replace(/\s+/g, ' ')
      .trim()
  }

  /** The events on the timeline that began at `since` or later, oldest first. */
  async events(since = 0): Promise<readonly TimelineEvent[]> {
    const { events } = await this.json('/timeline.json?from=24h')
    return events.filter(({ at }) => at >= since).sort((one, other) => one.at - other.at)
  }

  /** Opens a confirmation page, and submits its form. */
  async submit(path: string) {
    return (await this.open(path))()
  }

  /** Opens a confirmation page. Returns a function that submits its form. */
  async open(path: string) {
    const main = (await this.get(path)).split('<main')[1]
    const fields = [...main.matchAll(/type="hidden" name="(\w+)" value="(.*?)"/g)]
    const form = new URLSearchParams(fields.map(([, name, value]) => [name, value]))
    return () => this.send(/action="(.*?)"/.exec(main)[1], form)
  }

  /** Logs in when asked to, as after a restart of the dashboard. */
  private async get(path: string): Promise<string> {
    let response = await this.send(path)
    if ([302, 303, 401].includes(response.status)) {
      const login = await this.send('/login', new URLSearchParams({ token: this.token }))
      this.cookie = login.headers['set-cookie']?.[0].split(';')[0] ?? ''
      response = await this.send(path)
    }
    if (response.status !== 200) throw new Error(`GET ${path}: ${response.status}`)
    return response.body
  }

  private async send(path: string, form?: URLSearchParams) {
    const posted = form && { origin: this.url, 'content-type': 'application/x-www-form-urlencoded' }
    const options = {
      method: form ? 'POST' : 'GET',
      headers: { cookie: this.cookie, ...posted },
      agent: false,
      signal: AbortSignal.timeout(TIMEOUT_MS),
      // An operator clicks through the browser's warning about an expired certificate.
      rejectUnauthorized: false,
    }
    const request = this.url.startsWith('https:') ? httpsRequest : httpRequest
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request(this.url + path, options, resolve)
        .on('error', reject)
        .end(form?.toString())
    })
    return { status: response.statusCode, headers: response.headers, body: await textOf(response) }
  }
}

export type DashboardPlan = {
  readonly url: string
  readonly token: string
  readonly flags: readonly string[]
  readonly env?: NodeJS.ProcessEnv
}

export class Dashboard extends Pages {
  readonly child = new Child('dashboard')
  private readonly plan: DashboardPlan

  constructor(plan: DashboardPlan) {
    super(plan)
    this.plan = plan
  }

  /** Kills the process first if it runs. */
  async start(): Promise<void> {
    const { url, flags, env } = this.plan
    await this.child.kill()
    this.child.run(built('dashboard/start.js', flags), env)
    await until('the dashboard responds', async () => {
      if (!this.child.isRunning) throw new Error(`the dashboard exited:\n${this.child.output}`)
      return (await fetch(`${url}/healthz`).catch(() => null))?.ok === true
    })
  }
}

export function timelineText(events: readonly TimelineEvent[]): string {
  const lines = events.map(({ at, endedAt, level, text }) => {
    const ongoing = endedAt === null ? ' (ongoing)' : ''
    const lasted = endedAt ? ` (${Math.round((endedAt - at) / 1000)} s)` : ongoing
    return `${new Date(at).toISOString().slice(11, 19)} ${level.padEnd(4)} ${text}${lasted}`
  })
  return lines.join('\n') || 'no events'
}
