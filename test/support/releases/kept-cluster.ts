// The cluster whose directories are kept as earlier releases wrote them: one shardmaster, groups of
// three and of one, an archive and a dashboard. Its configurations name its nodes' addresses, so it
// always has the same ones; nobody else uses that part of the loopback network.

import { reservePort } from '../../../ops/machine/local/ports.ts'
import { type Child, ROOT } from '../cluster/child.ts'
import { TestCluster, TOKEN, until } from '../cluster/cluster.ts'

const HOST = '127.77.0.1'
const NODES_PORT = 4200
const ARCHIVE = `${HOST}:4210`
const DASHBOARD = `${HOST}:4211`
/** Spans of any age are shown. */
const KEEP = ['--keep-days', '36500']

/** Lasts until this process ends. */
let reservation: Promise<void> | undefined

export class KeptCluster {
  readonly cluster: TestCluster
  readonly archiveUrl = `http://${ARCHIVE}`
  readonly dashboardUrl = `http://${DASHBOARD}`
  private readonly services: Child[] = []

  private constructor(cluster: TestCluster) {
    this.cluster = cluster
  }

  /** Waits while another test on this machine has it. `root`: the folder of a build, default this one. */
  static async start(folder: string, root = ROOT): Promise<KeptCluster> {
    reservation ??= until('the addresses free', () => reservePort(NODES_PORT, HOST), 240_000)
    await reservation
    const cluster = await TestCluster.start({
      ...{
        groups: [3, 1],
        shardmasters: 1,
        root,
        processes: false,
        shardmasterFlags: ['--shards', '8'],
      },
      ...{ place: { folder, host: HOST, port: NODES_PORT } },
      flags: ['--archive', `http://${ARCHIVE}`],
    })
    const kept = new KeptCluster(cluster)
    await kept.startServices(root)
    return kept
  }

  /** All of it ends in order, and goes on with another build. */
  async changeBuild(root?: string): Promise<void> {
    await this.end()
    for (const { name } of this.cluster.nodes) this.cluster.restartFrom(name, root)
    await this.cluster.ready()
    await this.startServices(root ?? ROOT)
  }

  async end(): Promise<void> {
    await Promise.all(this.cluster.nodes.map(({ name }) => this.cluster.kill(name, 'SIGTERM')))
    await Promise.all(this.services.splice(0).map(service => service.kill('SIGTERM')))
  }

  /** The folder goes, too. */
  async stop(): Promise<void> {
    await this.cluster.stop()
  }

  /** The JSON of a dashboard's page. */
  async page(path: string): Promise<unknown> {
    const body = new URLSearchParams({ token: TOKEN })
    const init = { method: 'POST', body, headers: { origin: this.dashboardUrl } }
    const login = await fetch(`${this.dashboardUrl}/login`, { ...init, redirect: 'manual' })
    const cookie = login.headers.get('set-cookie')?.split(';')[0] ?? ''
    const answer = await fetch(`${this.dashboardUrl}${path}`, { headers: { cookie } })
    return answer.json()
  }

  private async startServices(root: string): Promise<void> {
    const starting = [
      this.cluster.startArchive(ARCHIVE, KEEP, root),
      this.cluster.startDashboard(DASHBOARD, ['--archive', this.archiveUrl], root),
    ]
    this.services.push(...(await Promise.all(starting)))
  }
}
