// `--services-file`: where the archive and the dashboard are. A machine's agent rewrites the file
// when a service moves, and the processes on that machine follow it without a restart.

import { readFileSync } from 'node:fs'
import * as z from 'zod'
import { parseBaseUrl } from '../process/flag-values.ts'
import { describe } from '../process/lifecycle.ts'
import type { Log } from '../process/log.ts'
import { type ServiceUrls, urlsOf } from '../shardmaster/fleet/report.ts'
import { reloadedFile } from './reloaded-file.ts'

const url = z.string().refine(text => parseBaseUrl(text) !== null, 'not a base URL')
const SERVICES = z.object({
  archive: url.nullable().default(null),
  dashboard: url.nullable().default(null),
  archives: z.array(url).exactOptional(),
  dashboards: z.array(url).exactOptional(),
  fronts: z.array(url).exactOptional(),
  shardmasters: z.array(z.union([z.literal(''), url])).exactOptional(),
})

export { COPIES_PATH, urlsOf } from '../shardmaster/fleet/report.ts'
export type { ServiceUrls }

export type ServicesFile = ServiceUrls & {
  /** Base URLs by replica id, for a process that has lost them all to a move. */
  readonly shardmasters?: readonly string[]
  readonly fronts?: readonly string[]
}

const NO_SERVICES: ServicesFile = { archive: null, dashboard: null }

/**
 * Returns a function that gives the services' current base URLs. A missing file names no service,
 * and an invalid one keeps the previous URLs.
 */
export function followServices(
  file: string | null | undefined,
  log: Log = () => undefined,
): () => ServicesFile {
  if (file === null || file === undefined) return () => NO_SERVICES
  let current = NO_SERVICES
  const onError = (error: unknown): void => {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return
    const reason = error instanceof z.ZodError ? z.prettifyError(error) : describe(error)
    log('error', 'failed to read the services file: keeping the previous addresses', {
      file,
      error: reason,
    })
  }
  // Never throws, even at startup: a replica must start although it cannot be traced.
  const read = (): ServicesFile => {
    try {
      const next = SERVICES.parse(JSON.parse(readFileSync(file, 'utf8')))
      if (next.archive !== null && next.archive !== current.archive)
        log('info', 'using the trace archive', { url: next.archive })
      current = next
    } catch (error) {
      onError(error)
    }
    return current
  }
  return reloadedFile(file, read, onError)
}

/** Returns a function that gives the shardmasters' base URLs by replica id, as the agent has them. */
export function followShardmasters(file: string | null | undefined): () => readonly string[] {
  const services = followServices(file)
  return () => services().shardmasters ?? []
}

/** Returns a function that gives the archives' base URLs: from the file, or else `archive`. */
export function followArchive(
  flags: {
    readonly servicesFile?: string | null | undefined
    readonly archive?: string | null | undefined
  },
  log: Log,
): () => readonly string[] {
  const services = followServices(flags.servicesFile, log)
  return () => {
    const listed = urlsOf(services(), 'archive')
    return listed.length > 0 ? listed : [flags.archive ?? []].flat()
  }
}
