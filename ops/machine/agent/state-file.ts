// `data/agent.json`, which holds the machine's id and its last orders, and `data/services.json`.

import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import * as z from 'zod'
import type { ServicesFile } from '../../../server/credentials/services-file.ts'
import { accessProblem } from '../../../server/process/file-access.ts'
import { describe, Refusal } from '../../../server/process/lifecycle.ts'
import { fromJson } from '../../../server/shardmaster/config/schema.ts'
import { type AgentState, initialState } from '../../../server/shardmaster/fleet/agent-plan.ts'
import { SERVICES } from '../../../server/shardmaster/fleet/registry.ts'
import { assignment } from '../../../server/shardmaster/fleet/report.ts'
import { replaceDataFile, replaceInBackground } from '../../../server/storage/atomic-file.ts'
import { hasLeftPin } from '../../../server/storage/pinned-folder.ts'
import { FILES, FIRST_START_FILE, type FirstStartFile, readJsonFile } from './folder.ts'

const PLACE = z.object({ host: z.string(), basePort: z.int() })

const STATE_FILE = z.object({
  format: z.literal(1),
  id: z.string().regex(/^[\da-f]{16}$/),
  firstStart: FIRST_START_FILE.nullable(),
  founding: z.enum(['due', 'done', 'withheld']),
  assignment: z
    .unknown()
    .transform(raw => fromJson(assignment, raw))
    .nullable(),
  unlisted: z.array(
    z.object({
      gid: z.int(),
      replica: z.int(),
      since: z.int(),
      order: z.literal('run'),
      founders: z.array(z.string()).nullable(),
      portIndex: z.int().exactOptional(),
    }),
  ),
  refusal: z.string().nullable(),
  isOldVolume: z.boolean().exactOptional(),
  served: z.array(z.union([z.int(), z.enum(SERVICES)])),
  move: z.object({ from: z.array(PLACE), to: PLACE }).exactOptional(),
})

export class StateFile {
  /** Newer than the file while a save fails. */
  state: AgentState
  private readonly folder: string
  /** Path → the text that was last written there. */
  private readonly written = new Map<string, string>()

  /**
   * Throws a Refusal if the file is damaged, or a new id cannot be saved. `firstStart` applies to a
   * machine that has no orders: an adopted one has saved its own, which name its replicas.
   */
  constructor(folder: string, firstStart: FirstStartFile | null = null) {
    this.folder = folder
    const file = join(folder, FILES.state)
    const saved = existsSync(file) ? readState(file) : null
    this.state = saved ?? initialState(randomBytes(8).toString('hex'), null)
    if (saved !== null) this.written.set(FILES.state, stateText(saved))
    if (this.state.firstStart === null && this.state.assignment === null)
      this.state = { ...this.state, firstStart }
    try {
      this.saveAtStart()
    } catch (error) {
      const cause = accessProblem(join(folder, FILES.data)) ?? describe(error)
      throw new Refusal(`cannot write ${file}: ${cause}`)
    }
  }

  /** Whether the file is not the one that was read: a volume with a machine's data has appeared. */
  get isForeign(): boolean {
    const id = idIn(join(this.folder, FILES.state))
    if (id === null) return false
    return id !== this.state.id || hasLeftPin(join(this.folder, FILES.data))
  }

  /** Throws if the data folder has other data than this state describes. */
  checkOwn(): void {
    if (this.isForeign)
      throw new Error(`${join(this.folder, FILES.data)} has changed since it was read`)
  }

  /** Also throws if the disk has gone. What lies at its mount point must not take the machine's id. */
  checkPresent(): void {
    const file = join(this.folder, FILES.state)
    if (!existsSync(file)) throw new Error(`${file} is gone: check the mount`)
    this.checkOwn()
  }

  /** Writes what has changed, one call at a time. After an error, the next call tries again. */
  async save(services: ServicesFile): Promise<void> {
    await this.saveState()
    await this.write(FILES.services, `${JSON.stringify(services)}\n`)
  }

  async saveState(): Promise<void> {
    this.checkPresent()
    await this.write(FILES.state, stateText(this.state))
  }

  private saveAtStart(): void {
    const text = stateText(this.state)
    if (this.written.get(FILES.state) === text) return
    this.checkOwn()
    replaceDataFile(join(this.folder, FILES.data), basename(FILES.state), text)
    this.written.set(FILES.state, text)
  }

  /** In the background, so that the agent goes on reporting while its disk stalls. */
  private async write(path: string, text: string): Promise<void> {
    if (this.written.get(path) === text) return
    await replaceInBackground(
      { [join(this.folder, path)]: text },
      { reserveIn: join(this.folder, FILES.data), check: () => this.checkOwn() },
    )
    this.written.set(path, text)
  }
}

export function readState(file: string): AgentState {
  const { format: _, ...state } = readJsonFile(file, STATE_FILE)
  return state
}

/** Null if the file is missing or cannot be read. */
function idIn(file: string): unknown {
  try {
    return JSON.parse(readFileSync(file, 'utf8')).id ?? null
  } catch {
    return null
  }
}

export function stateText(state: AgentState): string {
  return `${JSON.stringify({ format: 1, ...state }, null, 2)}\n`
}
