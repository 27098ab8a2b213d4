// A cluster under a steady load for a long time, and what its processes hold meanwhile: memory, open
// files and sockets, log, disk. Memory is judged by the slope of a straight line through all that was
// measured after a warm-up. It is looked at often, and the least counts, which is that right after a
// garbage collection: what comes and goes between them is ten times what an hour may add.

import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { isRecord } from '../../../server/base/json.ts'
import type { ChaosCluster } from './cluster.ts'
import { pause } from './command.ts'
import type { Member } from './member.ts'

/** One look at one process. */
export type Sample = {
  readonly name: string
  /** Minutes since the beginning. */
  readonly minute: number
  readonly rssMegabytes: number
  /** Of it, all but pages of files (the program, the store's map), which the kernel takes back at will. */
  readonly ownMegabytes: number
  readonly files: number
  readonly sockets: number
  readonly diskMegabytes: number
  /** Entries of the log that are kept in memory, and their bytes. */
  readonly logEntries: number
  readonly logBytes: number
}

type Memory = Pick<Sample, 'rssMegabytes' | 'ownMegabytes'>

const MEGABYTE = 1024 * 1024
const LOOK_EVERY_MS = 250

/** Looks for `forMs` at the memory, then at the rest. */
export async function sampleAll(
  cluster: ChaosCluster,
  minute: number,
  forMs = 0,
): Promise<readonly Sample[]> {
  const least = await leastMemory(cluster.members, forMs)
  const views = await cluster.views()
  return cluster.members.map((member, index) => {
    const log = views[index]?.status?.log
    const numbers = isRecord(log) ? log : {}
    const { files, handles } = member
    return {
      name: member.name,
      minute,
      ...(least[index] ?? memoryOf(member)),
      files,
      sockets: handles - files,
      diskMegabytes: bytesBelow(member.folder) / MEGABYTE,
      logEntries: Number(numbers.entries ?? 0),
      logBytes: Number(numbers.bytes ?? 0),
    }
  })
}

/** The least memory that each process has within `forMs`. */
export async function leastMemory(
  processes: readonly Pick<Member, 'pid'>[],
  forMs: number,
): Promise<readonly Memory[]> {
  const least = processes.map(memoryOf)
  for (let left = forMs; left > 0; left -= LOOK_EVERY_MS) {
    await pause(LOOK_EVERY_MS)
    for (const [index, member] of processes.entries()) {
      const now = memoryOf(member)
      if (now.rssMegabytes < (least[index]?.rssMegabytes ?? 0)) least[index] = now
    }
  }
  return least
}

function memoryOf(member: Pick<Member, 'pid'>): Memory {
  const text = readFileSync(`/proc/${member.pid}/status`, 'utf8')
  return {
    rssMegabytes: Number(/VmRSS:\s+(\d+)/.exec(text)?.[1] ?? 0) / 1024,
    ownMegabytes: Number(/RssAnon:\s+(\d+)/.exec(text)?.[1] ?? 0) / 1024,
  }
}

/** What the files below a folder take on the disk; they come and go meanwhile. */
export function bytesBelow(folder: string): number {
  let bytes = 0
  for (const entry of readdirSync(folder, { withFileTypes: true, recursive: true })) {
    if (!entry.isFile()) continue
    const path = join(entry.parentPath, entry.name)
    bytes += (statSync(path, { throwIfNoEntry: false })?.blocks ?? 0) * 512
  }
  return bytes
}

export type SoakLine = {
  readonly name: string
  readonly rssFirst: number
  readonly rssLast: number
  /** MB per hour. */
  readonly rssSlope: number
  readonly ownSlope: number
  /** Least and most, after the warm-up. */
  readonly files: readonly [number, number]
  readonly sockets: readonly [number, number]
  readonly diskMegabytes: readonly [number, number]
  readonly logEntriesMax: number
  readonly logMegabytesMax: number
}

/** One line for each process. */
export function summaryOf(samples: readonly Sample[], warmUpMinutes: number): readonly SoakLine[] {
  const names = [...new Set(samples.map(({ name }) => name))]
  return names.map(name => {
    const own = samples.filter(one => one.name === name && one.minute >= warmUpMinutes)
    const span = (of: (sample: Sample) => number): readonly [number, number] => {
      const values = own.map(of)
      return [Math.min(...values), Math.max(...values)]
    }
    const slope = (of: (sample: Sample) => number): number =>
      60 * slopeOf(own.map(sample => [sample.minute, of(sample)]))
    return {
      name,
      rssFirst: own[0]?.rssMegabytes ?? 0,
      rssLast: own.at(-1)?.rssMegabytes ?? 0,
      rssSlope: slope(({ rssMegabytes }) => rssMegabytes),
      ownSlope: slope(({ ownMegabytes }) => ownMegabytes),
      files: span(({ files }) => files),
      sockets: span(({ sockets }) => sockets),
      diskMegabytes: span(({ diskMegabytes }) => diskMegabytes),
      logEntriesMax: span(({ logEntries }) => logEntries)[1],
      logMegabytesMax: span(({ logBytes }) => logBytes)[1] / MEGABYTE,
    }
  })
}

/** MB per hour that the processes of a kind grow by on average, and its standard error. */
export type Growth = { readonly mean: number; readonly error: number }

/**
 * All processes of a kind do the same work. One alone wanders by a megabyte within an hour, since V8 takes
 * and returns memory by the page; what all lose would grow in each.
 */
export function growthOf(lines: readonly SoakLine[]): Growth {
  const slopes = lines.map(({ rssSlope }) => rssSlope)
  const mean = slopes.reduce((sum, slope) => sum + slope, 0) / slopes.length
  const squares = slopes.reduce((sum, slope) => sum + (slope - mean) ** 2, 0)
  return { mean, error: Math.sqrt(squares / (slopes.length - 1) / slopes.length) }
}

/** Of the straight line with the least squares. */
export function slopeOf(points: readonly (readonly [number, number])[]): number {
  const count = points.length
  const meanX = points.reduce((sum, [x]) => sum + x, 0) / count
  const meanY = points.reduce((sum, [, y]) => sum + y, 0) / count
  const spread = points.reduce((sum, [x]) => sum + (x - meanX) ** 2, 0)
  const common = points.reduce((sum, [x, y]) => sum + (x - meanX) * (y - meanY), 0)
  return spread === 0 ? 0 : common / spread
}
