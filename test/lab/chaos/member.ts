// One node of the test cluster as a process: started, killed, started again, and what it said.

import { readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { join } from 'node:path'
import { Child } from '../../support/cluster/child.ts'
import { nodeProgram } from '../../support/cluster/topology.ts'
import { commandOf } from '../launcher.ts'
import type { Disk } from './disk.ts'

export type MemberFields = {
  /** `sm0`, `kv1-0` … */
  readonly name: string
  /** 0: a shardmaster. */
  readonly gid: number
  readonly replica: number
  /** Under which all others, and clients, know it. */
  readonly url: string
  /** Its own data directory. */
  readonly folder: string
  readonly disk: Disk | null
  readonly args: readonly string[]
  /** What its command begins with: a network to run in. */
  readonly prefix: readonly string[]
  readonly env: Readonly<Record<string, string>>
  /** Checkout whose build it runs; absent: this one. */
  readonly root?: string
}

const OUTPUT_CHARACTERS_MAX = 64 * 1024

/** How a process ended: its exit code or signal. */
export type Ending = { readonly name: string; readonly how: string; readonly lastWords: string }

export class Member extends Child {
  readonly fields: MemberFields
  /** Its end is the tool's own doing. */
  isEndExpected = false
  private readonly onEnding: (ending: Ending) => void

  constructor(fields: MemberFields, onEnding: (ending: Ending) => void) {
    super(fields.name, OUTPUT_CHARACTERS_MAX)
    this.fields = fields
    this.onEnding = onEnding
  }

  get gid(): number {
    return this.fields.gid
  }

  get url(): string {
    return this.fields.url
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

  /** `under`: a further program to run it under, such as strace. */
  start(under: readonly string[] = []): void {
    const { prefix, args, gid, env, root } = this.fields
    this.run([...prefix, ...under, ...commandOf(nodeProgram(gid), root), ...args], env)
    this.isEndExpected = false
    void this.gone().then(() => this.onClose(this.ended ?? ''))
  }

  override kill(signal?: NodeJS.Signals): Promise<void> {
    this.isEndExpected = true
    return super.kill(signal)
  }

  private onClose(how: string): void {
    if (this.isEndExpected) return
    this.onEnding({ name: this.name, how, lastWords: this.output.slice(-2_000) })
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
