// A real Alertmanager with the shipped configuration, on a free port, talking to nobody.

import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { freePorts } from '../../../ops/machine/local/ports.ts'
import { until } from '../cluster/cluster.ts'

export type Labels = Readonly<Record<string, string>>

const PROGRAM = 'prometheus-alertmanager'
const CONFIG = resolve(fileURLToPath(import.meta.url), '../../../../ops/alertmanager.yml')

export const hasAlertmanager = spawnSync(PROGRAM, ['--version']).status === 0

export class Alertmanager {
  readonly address: string
  private readonly child: ChildProcess

  private constructor(address: string, child: ChildProcess) {
    this.address = address
    this.child = child
  }

  static async start(folder: string): Promise<Alertmanager> {
    const [port] = await freePorts(1, { from: 27_400 })
    const address = `127.0.0.1:${port}`
    const args = [`--config.file=${CONFIG}`, `--storage.path=${join(folder, 'alertmanager')}`]
    const places = [`--web.listen-address=${address}`, '--cluster.listen-address=']
    const child = spawn(PROGRAM, [...args, ...places], { stdio: 'ignore' })
    const isReady = async (): Promise<boolean> =>
      (await fetch(`http://${address}/-/ready`).catch(() => null))?.status === 200
    await until('Alertmanager ready', isReady)
    return new Alertmanager(address, child)
  }

  async tell(alerts: readonly Labels[]): Promise<void> {
    const sent = await fetch(`http://${this.address}/api/v2/alerts`, {
      method: 'POST',
      headers: { 'Content-Type': 'application/json' },
      body: JSON.stringify(alerts.map(labels => ({ labels }))),
    })
    if (sent.status !== 200) throw new Error(await sent.text())
  }

  /** Labels of those that people would hear of. */
  async heard(): Promise<readonly Labels[]> {
    const answer = await fetch(`http://${this.address}/api/v2/alerts?inhibited=false`)
    return ((await answer.json()) as { readonly labels: Labels }[]).map(({ labels }) => labels)
  }

  stop(): void {
    this.child.kill('SIGKILL')
  }
}
