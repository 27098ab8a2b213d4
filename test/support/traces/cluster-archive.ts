// A real archive as a process of its own, for a test cluster: its port is known before the nodes start,
// and it is started once their secrets are there.

import { ArchiveClient } from '../../../ops/archive/client.ts'
import { freePorts } from '../../../ops/machine/local/ports.ts'
import { built, Child, SAME_PRIORITY } from '../cluster/child.ts'
import { TOKEN } from '../cluster/cluster.ts'
import { archiveFlags } from '../cluster/topology.ts'

export class ClusterArchive {
  readonly url: string
  readonly client: ArchiveClient
  private readonly port: number
  private readonly child = new Child('archive')

  private constructor(port: number) {
    this.port = port
    this.url = `http://127.0.0.1:${port}`
    this.client = new ArchiveClient({ url: this.url, token: TOKEN })
  }

  /** Nothing runs yet. */
  static async plan(): Promise<ClusterArchive> {
    const [port = 0] = await freePorts(1)
    return new ClusterArchive(port)
  }

  /** `folder`: of the cluster, whose secrets are in it. */
  start(folder: string): void {
    const flags = archiveFlags(folder, `127.0.0.1:${this.port}`)
    this.child.run(built('ops/start-archive.js', flags), SAME_PRIORITY)
  }

  /** Gone at once; it can be started again. */
  async kill(): Promise<void> {
    await this.child.kill()
  }

  async stop(): Promise<void> {
    await this.client.close()
    await this.child.kill('SIGTERM')
  }
}
