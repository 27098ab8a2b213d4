// The receivers of a node's spans: the archive, and a collector from the environment. Each has its
// own queue, so that one which is down does not delay the other.

import type { PeerTokens } from '../../network/transport.ts'
import type { Lifecycle } from '../../process/lifecycle.ts'
import type { Log } from '../../process/log.ts'
import type { ArchiveConnection, ArchiveUrl, OnStamp } from './archive-connection.ts'
import { type ArchiveReceiver, archiveSender } from './archive-sender.ts'
import { collectorIn, type Encoding, isDisabled } from './otel-environment.ts'
import type { Author } from './resource.ts'
import { type ExportOptions, type Sender, SpanExport } from './span-export.ts'

export type Receiver =
  | ArchiveReceiver
  /** The collector that OTEL_EXPORTER_OTLP_* names. */
  | { readonly type: 'environment'; readonly encoding: Encoding }

export type ReceiverOptions = {
  /** Null without an archive. */
  readonly archive: ArchiveUrl | null
  readonly peerTokens: PeerTokens
  readonly log: Log
  readonly onReload?: Lifecycle['onReload']
  readonly signal?: AbortSignal
  readonly env?: NodeJS.ProcessEnv
  readonly spanConnection?: ArchiveConnection
  readonly onStamp?: OnStamp
  /** Shorter delays for the export, used by tests. */
  readonly waits?: Pick<ExportOptions, 'delayMs' | 'retryMsMin' | 'quietMs'>
}

export function receiversOf(options: ReceiverOptions): readonly Receiver[] {
  const { archive, peerTokens, log, env = process.env } = options
  const warn = (text: string): void => log('warn', text)
  if (isDisabled(env, warn)) return []
  const encoding = collectorIn(env, warn)
  return [
    ...(archive === null ? [] : [{ type: 'archive', url: archive, peerTokens } as const]),
    ...(encoding === null ? [] : [{ type: 'environment', encoding } as const]),
  ]
}

/** The spans in one batch for a collector. Serializing them blocks the event loop for 5 ms. */
const COLLECTOR_BATCH_SPANS = 128
/**
 * The unanswered attempts after which a batch for a collector is dropped. With the default timeout
 * of 10 s, that takes about 90 s.
 */
const COLLECTOR_SILENCES_MAX = 8

export function openExports(
  options: ReceiverOptions & { readonly resource: Author },
): Promise<readonly SpanExport[]> {
  const { resource, log, waits } = options
  const exports = receiversOf(options).map(async receiver => {
    const send = await senderTo(receiver, resource, options)
    const callbacks = { ...notesOn(log, nameOf(receiver)), ...waits }
    if (receiver.type === 'archive') return new SpanExport({ send, ...callbacks })
    const bounds = { batchSpans: COLLECTOR_BATCH_SPANS, silencesMax: COLLECTOR_SILENCES_MAX }
    return new SpanExport({ send, ...callbacks, ...bounds })
  })
  return Promise.all(exports)
}

function nameOf(receiver: Receiver): string {
  if (receiver.type === 'environment') return 'the collector of OTEL_EXPORTER_OTLP_*'
  return typeof receiver.url === 'string' ? receiver.url : 'the archive in --services-file'
}

async function senderTo(
  receiver: Receiver,
  resource: Author,
  { log, onStamp, spanConnection, signal, onReload = () => undefined }: ReceiverOptions,
): Promise<Sender> {
  if (receiver.type === 'archive') return archiveSender(receiver, resource, onStamp, spanConnection)
  const { collectorSender } = await import('./open-telemetry.ts')
  return collectorSender({ resource, encoding: receiver.encoding, log, onReload, signal })
}

/** Rejections tend to repeat, so each kind is logged once an hour. Metrics count them all. */
const REFUSED_AGAIN_MS = 3_600_000

function notesOn(log: Log, to: string): Pick<ExportOptions, 'onAway' | 'onRefused'> {
  const quietUntil = new Map<string, number>()
  return {
    onAway: reason => {
      if (reason === null) log('info', 'trace export resumed', { by: to })
      else log('warn', 'trace export failed: queueing spans', { to, reason })
    },
    onRefused: (reason, spans) => {
      const text =
        spans > 0
          ? 'trace export was rejected: dropping spans'
          : 'trace receiver returned a warning'
      if (performance.now() < (quietUntil.get(text) ?? 0)) return
      quietUntil.set(text, performance.now() + REFUSED_AGAIN_MS)
      log('warn', text, { by: to, reason, spans })
    },
  }
}
