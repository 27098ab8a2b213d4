// The dashboard in this process over simulated nodes, and a browser's part of talking to it.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import {
  type AssembledDashboard,
  type AssemblyOptions,
  createDashboard,
} from '../../../dashboard/assembly.ts'
import { LoginLink } from '../../../dashboard/auth/login-link.ts'
import type { KnownNode } from '../../../dashboard/model/cluster-reader.ts'
import type { TokenRecord } from '../../../server/base/tokens.ts'
import { ShardglassError } from '../../../server/client/clerk.ts'
import { type Auth, createAuth, hashToken } from '../../../server/http/gate/auth.ts'
import { MASTERS, type Simulated, simulated } from './simulated-nodes.ts'

export const TOKEN = {
  admin: 'admin-token-0123456789',
  writer: 'writer-token-0123456789',
  reader: 'reader-token-0123456789',
  prefixed: 'prefixed-token-0123456789',
} as const

const URL_ = 'http://127.0.0.1:4400'
const HOST = '127.0.0.1:4400'

export class DashboardRig {
  readonly folder = mkdtempSync(join(tmpdir(), 'dashboard-'))
  /** The cluster's tokens, which the admin can list, create and revoke. */
  readonly tokens: TokenRecord[] = [
    { name: 'boss', role: 'admin', hash: hashToken(TOKEN.admin) },
    { name: 'w', role: 'writer', hash: hashToken(TOKEN.writer) },
    { name: 'r', role: 'reader', hash: hashToken(TOKEN.reader) },
    { name: 'p', role: 'writer', hash: hashToken(TOKEN.prefixed), prefix: 'tenant/' },
  ]
  readonly linkFile = join(this.folder, 'login.link')
  readonly auth: Auth
  readonly cluster: Simulated
  dashboard: AssembledDashboard
  ownToken: string | null = null
  /** Takes effect at a restart. */
  peerTokens: (() => readonly [string]) | null = null
  private readonly create: () => AssembledDashboard
  readonly faults: unknown[] = []
  nowMs = 1_700_000_000_000

  constructor(
    cluster: Simulated = simulated(16, 2),
    archive: string | null = null,
    nodes: readonly KnownNode[] = [],
    advertise: string = URL_,
    more: Partial<AssemblyOptions> = {},
  ) {
    this.cluster = cluster
    const tokenFile = join(this.folder, 'admin.token')
    writeFileSync(tokenFile, TOKEN.admin, { mode: 0o600 })
    this.auth = createAuth({ tokens: [...this.tokens], peerTokens: () => [] })
    this.create = () =>
      withoutSimulatedAddresses(
        createDashboard({
          ...{ auth: this.auth, advertise, shardmasters: MASTERS, nodes },
          ...{ archive, grafana: null, data: this.folder },
          nowMs: () => this.nowMs,
          peerTokens: this.peerTokens,
          ownToken: () => this.ownToken,
          onFault: error => void this.faults.push(error),
          loginLink: new LoginLink({ url: advertise, file: this.linkFile, tokenFile }),
          source: this.cluster.source,
          ...more,
        }),
      )
    this.dashboard = this.create()
    const { shardmasters } = this.dashboard.services.clients.of(TOKEN.admin)
    Object.assign(shardmasters, { tokens: simulatedTokens(this.tokens) })
  }

  /** A new dashboard on the same folder. */
  async restart(downMs = 0): Promise<void> {
    await this.dashboard.close()
    this.nowMs += downMs
    this.dashboard = this.create()
  }

  /**
   * Polls the cluster, and waits for the health check that the poll starts. A poll starts none
   * while an earlier one runs, and a page waits only briefly for it.
   */
  async poll(): Promise<void> {
    const { reader } = this.dashboard.services
    await reader.health.scraping
    await reader.refresh()
    await reader.health.scraping
  }

  /** As a browser that follows nothing by itself. */
  get(path: string, headers: Readonly<Record<string, string>> = {}): Promise<Response> {
    return this.send(new Request(URL_ + path, { headers: { host: HOST, ...headers } }))
  }

  post(
    path: string,
    fields: Readonly<Record<string, string>>,
    headers: Readonly<Record<string, string>> = {},
  ): Promise<Response> {
    const body = new URLSearchParams(fields).toString()
    const type = { 'content-type': 'application/x-www-form-urlencoded' }
    const own = { host: HOST, origin: URL_, 'sec-fetch-site': 'same-origin', ...type, ...headers }
    return this.send(new Request(URL_ + path, { method: 'POST', body, headers: own }))
  }

  /** Logs in; resolves to the headers of the session and the secret of its forms. */
  async login(token: string): Promise<{ readonly cookie: string; readonly csrf: string }> {
    const response = await this.post('/login', { token })
    const cookie = response.headers.get('set-cookie')?.split(';')[0] ?? ''
    const page = await (await this.get('/keys', { cookie })).text()
    return { cookie, csrf: /name="csrf" value="([^"]+)"/.exec(page)?.[1] ?? '' }
  }

  async stop(): Promise<void> {
    await this.dashboard.close()
    rmSync(this.folder, { recursive: true, force: true })
  }

  private async send(request: Request): Promise<Response> {
    return this.dashboard.app.hono.fetch(request)
  }
}

function simulatedTokens(tokens: TokenRecord[]) {
  const delivery = { confirmed: [], unconfirmed: [] }
  return {
    list: async () => tokens.map(({ hash: _, ...one }) => ({ ...one, state: 'valid' })),
    async create(wanted: Omit<TokenRecord, 'hash'>) {
      const refusal = { code: 'conflict', status: 409, outcome: 'not_applied' } as const
      if (tokens.some(({ name }) => name === wanted.name))
        throw new ShardglassError({ ...refusal, detail: 'the name is taken' })
      const token = `${wanted.name}-token-0123456789`
      tokens.push({ ...wanted, hash: hashToken(token) })
      return { token, ...delivery }
    },
    async revoke(name: string) {
      tokens.splice(0, tokens.length, ...tokens.filter(one => one.name !== name))
      return delivery
    },
  }
}

/** Pages that call nodes directly get no response from a simulated one, and open no connection. */
function withoutSimulatedAddresses(dashboard: AssembledDashboard): AssembledDashboard {
  const { connections } = dashboard.services
  const exchange = connections.exchange.bind(connections)
  connections.exchange = async (url, ...rest) =>
    MASTERS.includes(url) || url.endsWith(':4000') || url.includes('//127.9.0.')
      ? { type: 'failed', reason: 'unreachable', isDefinite: true, cause: new Error('simulated') }
      : exchange(url, ...rest)
  return dashboard
}
