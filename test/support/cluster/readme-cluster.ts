// A cluster that is deployed by the commands of the README, read from there. Only the addresses and
// ports differ. `folder` is the workstation's working directory.

import { cpSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { Child, ROOT } from './child.ts'
import { loopbackHosting, ServedCluster, SHARDGLASS } from './served.ts'

const SECTION = /^## Deploy it\n.*?^```sh\n(.*?)\n```/ms
const LINES = SECTION.exec(readFileSync(join(ROOT, 'README.md'), 'utf8'))[1].split('\n')
/** The lines before it unpack the archive, which test/ops/dist.test.ts builds and runs. */
const FIRST = LINES.findIndex(line => line.startsWith('shardglass '))
const SERVE = LINES.findIndex(line => line.startsWith('shardglass serve '))

export class ReadmeCluster extends ServedCluster {
  readonly admin = join(this.folder, 'prod')
  founders = [1, 2, 3]

  /** Resolves once every command has succeeded, and group 1 has settled. */
  static async deploy(): Promise<ReadmeCluster> {
    const cluster = new ReadmeCluster(await loopbackHosting())
    try {
      mkdirSync(cluster.bin)
      symlinkSync(SHARDGLASS, join(cluster.bin, 'shardglass'))
      symlinkSync(join(ROOT, 'dist/ops/shardctl.js'), join(cluster.bin, 'shardctl'))
      await cluster.onWorkstation(LINES.slice(FIRST, SERVE))
      await cluster.startAll()
      await cluster.onWorkstation(LINES.slice(SERVE + 1))
      await cluster.settled()
      return cluster
    } catch (error) {
      const report = cluster.report()
      await cluster.stop()
      throw new Error(`${error}\n${report}`, { cause: error })
    }
  }

  /** The `data` in the machine's working directory. */
  home(number: number): string {
    return join(super.home(number), 'data')
  }

  /** Boots any machine. They share one host, so each is told its address. */
  start(number: number): Child {
    const place = { SHARDGLASS_HOST: this.host(number), SHARDGLASS_BASE_PORT: `${this.basePort}` }
    return this.boot(number, this.shell([`exec ${LINES[SERVE]}`]), place)
  }

  /** Boots a machine with exactly this command line, in a folder that has only the secret. */
  startWith(number: number, line: string): Child {
    return this.boot(number, ['sh', '-ec', `exec ${line}`], {})
  }

  private boot(number: number, command: readonly string[], variables: NodeJS.ProcessEnv): Child {
    const cwd = dirname(this.home(number))
    mkdirSync(cwd, { recursive: true })
    cpSync(this.secretFile, join(cwd, 'cluster.secret'))
    const env = { ...this.env, ...variables, SHARDGLASS_HOSTS: '1' }
    return this.agent(number).run(command, env, { detached: true, cwd })
  }

  private get bin(): string {
    return join(this.folder, 'bin')
  }

  private get env(): NodeJS.ProcessEnv {
    return { PATH: `${this.bin}:${dirname(process.execPath)}:${process.env.PATH}` }
  }

  private shell(lines: readonly string[]): readonly string[] {
    const script = lines
      .join('\n')
      .replaceAll(':4200', `:${new URL(this.url(1, 'api')).port}`)
      .replace(/10\.0\.0\.(\d)/g, (_, number) => this.host(number))
    return ['sh', '-ec', script]
  }

  private async onWorkstation(lines: readonly string[]): Promise<void> {
    const env = { ...this.env, SHARDGLASS_TIMEOUT: '180' }
    const child = new Child('workstation').run(this.shell(lines), env, { cwd: this.folder })
    if ((await child.gone()) !== 0) throw new Error([...lines, child.output].join('\n'))
  }
}
