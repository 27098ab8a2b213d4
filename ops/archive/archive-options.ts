// The archive's flags. As with the nodes, each flag has an environment variable.

import { DAY } from '../../server/base/duration.ts'
import { API_SERVER_FLAGS } from '../../server/http/server-flags.ts'
import {
  duration,
  identifier,
  listKind,
  oneOf,
  parseUrl,
  path,
  size,
  valueKind,
} from '../../server/process/flag-values.ts'
import { flag, type OptionsOf, parseFlags, type Warn } from '../../server/process/flags.ts'
import { BODY_BYTES_MAX } from '../../server/telemetry/otlp/otlp-span.ts'

const GB = 1024 ** 3

/** The lower limit of --keep-bytes: enough for a few of the largest batches. */
const BYTES_MIN = 16 * 1024 ** 2

/**
 * The upper limit of --body-bytes. A JSON body is decoded as one string, and Node's longest string
 * has about twice this size.
 */
const BODY_BYTES_LIMIT = 256 * 1024 ** 2

export const ARCHIVE_FLAGS = {
  ...API_SERVER_FLAGS,
  name: { ...API_SERVER_FLAGS.name, schema: identifier.default('archive') },
  peerTokenFile: flag('<path>', 'token with which nodes send their spans', path.optional()),
  shardmasters: flag(
    '<list>',
    "base URLs of the shardmasters, to follow the cluster's tokens; needs --peer-token-file",
    listKind('a list of http:// or https:// URLs', parseUrl).default([]),
  ),
  servicesFile: flag(
    '<path>',
    "the agent's list of the archives, which copy each other",
    path.optional(),
  ),
  listedAs: flag(
    '<url>',
    "this archive's base URL in --services-file",
    valueKind('an http:// or https:// URL', parseUrl).optional(),
  ),
  keepDays: flag(
    '<duration>',
    'how long to keep spans; days without a unit (default: 7d)',
    duration(
      'a duration above 0 and up to 100y, such as 36h, or a number of days',
      DAY,
      days => days > 0 && days <= 36_500,
    ).default(7),
  ),
  keepBytes: flag(
    '<size>',
    'disk space for spans, such as 500MB (default: 2GB)',
    size('16MB or more, such as 2GB, or a number of bytes', 1, bytes => bytes >= BYTES_MIN).default(
      2 * GB,
    ),
  ),
  bodyBytes: flag(
    '<size>',
    'largest export request, before and after decompression (default: 64MB)',
    size(
      '1MB to 256MB, or a number of bytes in that range',
      1,
      bytes => bytes >= 1024 ** 2 && bytes <= BODY_BYTES_LIMIT,
    ).default(BODY_BYTES_MAX),
  ),
  sync: flag(
    '<kind>',
    'normal, or full to sync every batch to disk (default: normal)',
    oneOf(['normal', 'full']).default('normal'),
  ),
}

export type ArchiveProcessOptions = OptionsOf<typeof ARCHIVE_FLAGS>

export function archiveOptions(argv: readonly string[], warn?: Warn): ArchiveProcessOptions {
  return parseFlags('start-archive', ARCHIVE_FLAGS, argv, warn)
}
