// A node of a cluster for faults and measurements: a process with the Node flags of production, which
// reports an end that nobody asked for.

import { readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { join } from 'node:path'
import { Child } from '../../support/cluster/child.ts'
import {
  type MemberFields as ClusterFields,
  Member as ClusterMember,
} from '../../support/cluster/cluster.ts'
import { nodeProgram } from '../../support/cluster/topology.ts'
import { commandOf } from '../launcher.ts'
import type { Disk } from './disk.ts'

export type SharedHost = { readonly members: Member[]; child?: Child }

export type MemberFields = ClusterFields & {
  readonly disk: Disk | null
  /** Its process, if it shares that with other replicas. */
  readonly host?: SharedHost
  /** What its command begins with: a network to run in. */
  readonly prefix: readonly string[]
  readonly env: Readonly<Record<string, string>>
}

const OUTPUT_CHARACTERS_MAX = 64 * 1024

/** How a process ended: its exit code or signal. */
export type Ending = { readonly name: string; readonly how: string; readonly lastWords: string }

export class Member extends ClusterMember {
  /** Its end is the tool's own doing. */
  isEndExpected = false
  /** A further program to run it under, such as strace. */
  under: readonly string[] = []
  private readonly onEnding: (ending: Ending) => void

  constructor(fields: MemberFields, onEnding: (ending: Ending) => void) {
    super(fields)
    this.onEnding = onEnding
    fields.host?.members.push(this)
  }

  /** Throws while it does not run. */
  override get pid(): number {
    const pid = super.pid
    if (pid === undefined) throw new Error(`${this.name} does not run`)
    return pid
  }

  /** Open files of the process. */
  get handles(): number {
    return readdirSync(`/proc/${this.pid}/fd`).length
  }

  /** Those of them that are not sockets, which come and go with clients. */
  get files(): number {
    const folder = `/proc/${this.pid}/fd`
    return readdirSync(folder).filter(fd => !isSocket(join(folder, fd))).length
  }

  /** How many it may open. */
  get handlesMax(): number {
    const text = readFileSync(`/proc/${this.pid}/limits`, 'utf8')
    return Number(/^Max open files +(\d+)/m.exec(text)?.[1])
  }

  /** The replicas of its process, including itself. */
  get neighbours(): readonly Member[] {
    return this.fields.host?.members ?? [this]
  }

  override kill(signal?: NodeJS.Signals): Promise<void> {
    for (const member of this.neighbours) member.isEndExpected = true
    return super.kill(signal)
  }

  override start(flags: readonly string[] = []): void {
    if (this.fields.host !== undefined && this.isRunning) return
    super.start(flags)
    for (const member of this.neighbours) if (!member.isRunning) member.start()
  }

  private get flags(): readonly string[] {
    const { args, disk } = this.fields
    // With a disk, the node's folder is the mount point.
    return [...args, '--data', disk === null ? this.folder : join(this.folder, 'data')]
  }

  private command(more: readonly string[]): readonly string[] {
    if (this.fields.host === undefined)
      return [...commandOf(nodeProgram(this.gid), this.root), ...this.flags, ...more]
    const replicas = this.neighbours.map(({ gid, flags }) => ({ gid, flags, peers: [] }))
    return [...commandOf(join(import.meta.dirname, 'host.mjs')), JSON.stringify({ replicas })]
  }

  protected override run(more: readonly string[]): Child {
    const { name, prefix, env, host } = this.fields
    this.isEndExpected = false
    if (host?.child?.isRunning) return host.child
    const child = new Child(name, OUTPUT_CHARACTERS_MAX)
    child.run([...prefix, ...this.under, ...this.command(more)], env)
    if (host !== undefined) host.child = child
    void child.gone().then(() => {
      if (this.isEndExpected) return
      this.onEnding({ name, how: child.ended, lastWords: child.output.slice(-2_000) })
    })
    return child
  }
}

/** False also for a handle that is gone by now. */
function isSocket(handle: string): boolean {
  try {
    return readlinkSync(handle).startsWith('socket:')
  } catch {
    return false
  }
}
