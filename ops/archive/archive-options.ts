// Flags of the archive: like those of the nodes, each with its environment variable.

import * as z from 'zod'
import type { Flag } from '../../server/process/flags.ts'
import { address, CORS_FLAG, corsOrigin, optionsOf } from '../../server/runtime/options.ts'
import { BODY_BYTES_MAX } from '../../server/telemetry/otlp/otlp-span.ts'

const GB = 1024 ** 3
const UNITS: Readonly<Record<string, number>> = { KB: 1024, MB: 1024 ** 2, GB, TB: 1024 * GB }

/** A few of the largest batches. */
const BYTES_MIN = 16 * 1024 ** 2

/** Sizes from … to; `range` says it for people. */
const bytes = (range: string, min: number, max = Number.POSITIVE_INFINITY) =>
  z.string().transform((text, context) => {
    const match = /^(\d{1,15})(KB|MB|GB|TB)?$/.exec(text)
    const count = Number(match?.[1]) * (UNITS[match?.[2] ?? ''] ?? 1)
    if (match !== null && count >= min && count <= max) return count
    context.addIssue(`is to be ${range}, not "${text}"`)
    return z.NEVER
  })

/** What Node keeps of a text in one piece is about twice that. */
const BODY_BYTES_MOST = 256 * 1024 ** 2

const schema = z.object({
  name: z
    .string()
    .regex(/^[\w.-]{1,64}$/)
    .default('archive'),
  listen: address,
  data: z.string({ error: 'is missing' }).min(1),
  corsOrigin,
  tokensFile: z.string({ error: 'is missing' }).min(1),
  peerTokenFile: z.string().min(1).optional(),
  keepDays: z.coerce.number().positive().max(36_500).default(7),
  keepBytes: bytes('16MB or more, such as 500MB or 2GB', BYTES_MIN).default(2 * GB),
  bodyBytes: bytes('1MB to 256MB', 1024 ** 2, BODY_BYTES_MOST).default(BODY_BYTES_MAX),
  sync: z.enum(['normal', 'full']).default('normal'),
})

export type ArchiveProcessOptions = z.infer<typeof schema>

const FLAGS: readonly Flag[] = [
  ['--listen <host:port>', 'address to listen on'],
  ['--data <dir>', 'data directory, made if missing (mode 0700)'],
  ['--tokens-file <path>', "clients' tokens: JSON of {name, role, hash}"],
  ['--peer-token-file <path>', 'the credential with which nodes send their spans'],
  ['--keep-days <n>', 'spans are kept for so long … (default: 7)'],
  ['--keep-bytes <size>', '… and never more than this on disk, such as 500MB (default: 2GB)'],
  ['--body-bytes <size>', 'an export may have so much, before and after inflating (default: 64MB)'],
  ['--sync <kind>', 'normal, or full: each batch is synced to the disk (default: normal)'],
  CORS_FLAG,
  ['--name <name>', 'name in log lines'],
]

export function archiveOptions(argv: readonly string[]): ArchiveProcessOptions {
  return optionsOf({ command: 'start-archive', schema, flags: FLAGS, argv })
}
