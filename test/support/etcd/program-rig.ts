// Runs programs that were written for etcd against three machines of `serve`, with TLS and a
// keyspace for each program.

import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import { Child, ROOT } from '../cluster/child.ts'
import { loopbackHosting, numbersTo, ServedCluster } from '../cluster/served.ts'
import { shell } from '../languages.ts'
import { prepare } from '../prepare.ts'
import { until } from '../until.ts'

export const MACHINES = numbersTo(3)
const MANUAL = join(ROOT, 'docs/develop/etcd-programs.md')
const RETRY_MS = 250

/** Shows that a program still works, while this machine is dead. */
export type Probe = (killed: number) => Promise<unknown>

export type Program = {
  /** Its row in the manual. */
  readonly name: string
  readonly isPresent: () => boolean
  /** Resolves to a text whose first dotted number is the version. */
  readonly version: (rig: ProgramRig) => Promise<string>
  /** Starts and uses it. One that keeps running returns its probe. */
  readonly use: (rig: ProgramRig) => Promise<Probe | undefined>
}

export class ProgramRig {
  readonly cluster: ServedCluster
  readonly folder: string
  readonly endpoints: readonly string[]
  /** The endpoints without `https://`. */
  readonly hosts: readonly string[]
  /** The file of the CA's certificate. */
  readonly ca: string
  private readonly gids: readonly number[]
  private readonly children: Child[] = []

  private constructor(cluster: ServedCluster, groups: number) {
    this.cluster = cluster
    this.gids = numbersTo(groups)
    this.folder = join(cluster.folder, 'programs')
    this.endpoints = MACHINES.map(number => cluster.url(number, 'front'))
    this.hosts = this.endpoints.map(url => new URL(url).host)
    this.ca = this.write('ca.crt', cluster.ca)
  }

  /** Machine 1 is `localhost`, the only name that needs no DNS, and all have it as an alias. */
  static async start(groups = 1): Promise<ProgramRig> {
    const hosting = { ...(await loopbackHosting()), hostPrefix: '127.0.0.' }
    const flags = ['--aliases', 'localhost']
    return new ProgramRig(await ServedCluster.start({ hosting, groups, flags }), groups)
  }

  /** Creates a keyspace, with a password and a certificate that also reach the keyspaces `others`. */
  async keyspace(name: string, ...others: readonly string[]) {
    const { cluster, endpoints } = this
    await cluster.shardctl('keyspace', 'create', name)
    const { user, password } = await cluster.credentials(name, ...others)
    const pki = join(this.folder, `${name}-pki`)
    const { cert, key } = await cluster.credentials(name, ...others, '--cert-dir', pki)
    const call = (path: string, json: object) => {
      const live = endpoints.filter((_, at) => cluster.agent(at + 1).isRunning)
      return cluster.etcd({ endpoints: live, password }, path, json)
    }
    const put = (key: string, value: string) =>
      eventually('a put', () => call('kv/put', { key: btoa(key), value: btoa(value) }))
    /** The keys that match, with their values as text. */
    const find = async (pattern: RegExp) => {
      const all = { key: btoa('\0'), range_end: btoa('\0') }
      const { kvs = [] } = await eventually('a range', () => call('kv/range', all))
      const decoded = kvs.map(kv => ({ ...kv, key: atob(kv.key), value: atob(kv.value ?? '') }))
      return decoded.filter(({ key }) => pattern.test(key))
    }
    /** Waits until the TTL that is left to this key's lease has risen. */
    const untilRenewed = async (pattern: RegExp) => {
      let least = Number.POSITIVE_INFINITY
      await eventually(`a renewal of ${pattern}`, async () => {
        const [{ lease }] = await find(pattern)
        const left = Number((await call('lease/timetolive', { ID: lease })).TTL ?? 0)
        least = Math.min(least, left)
        assert.ok(left > least)
      })
    }
    return { user, password, cert, key, call, put, find, untilRenewed }
  }

  /** Writes a file below `folder`, and returns its path. */
  write(name: string, text: string): string {
    const path = join(this.folder, name)
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, text)
    return path
  }

  /** Runs a program until `stop`, without this process's variables, such as proxies and keys. */
  run(name: string, command: readonly string[], variables = {}): Child {
    const env = Object.entries({ HOME: this.folder, PATH: process.env.PATH, ...variables })
    const bare = ['env', '-i', ...env.map(entry => entry.join('=')), ...command]
    const child = new Child(name, 4_000).run(bare, {}, { cwd: this.folder })
    this.children.push(child)
    return child
  }

  /** Resolves to all output of a shell script. Rejects with it if a command fails. */
  shell(script: string, variables = {}): Promise<string> {
    return shell(script, this.folder, { HOME: this.folder, NO_PROXY: '*', ...variables })
  }

  /** Moves a keyspace's shard to the other group, and waits until that group serves it. */
  async move(name: string): Promise<void> {
    const { keyspaces } = JSON.parse(await this.cluster.shardctl('--json', 'keyspace', 'list'))
    const { shard, gid } = keyspaces.find(one => one.name === name)
    await this.cluster.shardmasters.move(shard, 3 - gid)
    await this.cluster.settled(this.gids)
  }

  /** Kills each machine in turn, and so also the one that a program is connected to. */
  async killEachMachine(probe: Probe): Promise<void> {
    const { cluster } = this
    for (const number of MACHINES) {
      await cluster.kill(number)
      await probe(number)
      if (number === MACHINES.length) return
      cluster.start(number)
      await cluster.settled(this.gids)
      await eventually(`the front of machine ${number}`, async () => {
        assert.equal((await cluster.request(this.endpoints[number - 1], '/health')).status, 200)
      })
    }
  }

  /** What the fronts have logged as their own faults. */
  get faults(): readonly string[] {
    const outputs = MACHINES.map(number => this.cluster.agent(number).output)
    return outputs.join('\n').match(/.*failed unexpectedly.*/g) ?? []
  }

  /** Does the work, and adds to its error the output of the programs whose names begin so. */
  async reporting<Result>(name: string, work: () => Promise<Result>): Promise<Result> {
    try {
      return await work()
    } catch (error) {
      const own = this.children.filter(child => child.name.startsWith(name))
      const outputs = own.map(child => `--- ${child.name}, ${child.ended}\n${child.output}`)
      throw new Error([`${name}: ${error.stack}`, ...outputs].join('\n'), { cause: error })
    }
  }

  async stop(): Promise<void> {
    for (const child of this.children.toReversed()) await child.kill()
    await this.cluster.stop()
  }
}

/** Repeats an attempt until it does not throw, as a program's user would during a failover. */
export async function eventually<Result>(
  what: string,
  attempt: () => Promise<Result>,
): Promise<Result> {
  let result: Result
  let failure = null
  const succeeds = async (): Promise<boolean> => {
    try {
      result = await attempt()
      return true
    } catch (error) {
      failure = error
      return sleep(RETRY_MS, false)
    }
  }
  await until(what, succeeds).catch(({ message }) => assert.fail(`${message}: ${failure}`))
  return result
}

/** Resolves to the body of a response from a port of 127.0.0.1. Rejects unless it is a success. */
export async function http(port: number, path: string, options: RequestInit = {}): Promise<string> {
  const signal = AbortSignal.timeout(30_000)
  const response = await fetch(`http://127.0.0.1:${port}${path}`, { ...options, signal })
  const body = await response.text()
  assert.ok(response.ok, `${response.status} ${body}`)
  return body
}

/** The manual's table, as name → version. */
export function listedPrograms(): ReadonlyMap<string, string> {
  const rows = readFileSync(MANUAL, 'utf8').matchAll(/^\| (.+?) \| (\d[\d.]+) \|/gm)
  return new Map(rows.map(([, name, version]) => [name.replaceAll('`', ''), version]))
}

/** The manual gives only the first parts of a version, so that it stays true after a patch release. */
export function assertListed({ name }: Pick<Program, 'name'>, output: string): void {
  const version = /\d+(\.\d+)+/.exec(output)?.[0]
  const listed = listedPrograms().get(name)
  assert.ok(
    `${version}.`.startsWith(`${listed}.`),
    `${name} is ${version}, and listed as ${listed}`,
  )
}

/** A suite in which the programs share one cluster, and its kills. */
export function suiteOf(title: string, programs: readonly Program[]) {
  const test = suite(title)
  const present = programs.filter(program => program.isPresent())
  const probes = new Map<string, Promise<Probe | undefined>>()
  let rig: ProgramRig
  if (present.length === 0) return test

  prepare(test, async () => {
    rig = await ProgramRig.start()
    // Side by side, since much of each one's time is spent waiting.
    for (const { name, use } of present)
      probes.set(
        name,
        rig.reporting(name, () => use(rig)),
      )
    await Promise.allSettled(probes.values())
  })
  test.after(() => rig?.stop())

  for (const program of present) {
    test(`${program.name} works, in the version that the manual lists`, async () => {
      await probes.get(program.name)
      assertListed(program, await program.version(rig))
    })
  }
  test('those that keep running survive the kill of each machine, and no front has a fault', async () => {
    const running = []
    for (const [name, started] of probes) {
      const probe = await started.catch(() => undefined)
      if (probe) running.push((killed: number) => rig.reporting(name, () => probe(killed)))
    }
    const probeAll = async (killed: number): Promise<void> => {
      const results = await Promise.allSettled(running.map(probe => probe(killed)))
      const failures = results.flatMap(({ reason }) => reason ?? [])
      assert.ok(failures.length === 0, `without machine ${killed}: ${failures.join('\n')}`)
    }
    if (running.length > 0) await rig.killEachMachine(probeAll)
    assert.deepEqual(rig.faults, [])
  })
  return test
}
