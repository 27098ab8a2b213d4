// TLS is a setting of the whole process. Once it is started, every listener and every outgoing
// connection uses it, so that no caller can forget to.

import {
  ANY_PLAIN,
  plainRuleFor,
  setPlainRule,
  setTlsConnector,
} from '../client/connection/connect.ts'
import { every } from '../process/aligned-timer.ts'
import { describe, type Lifecycle } from '../process/lifecycle.ts'
import { TlsContext, type TlsRole } from './tls-context.ts'
import { checkTlsFlags, type TlsOptions } from './tls-flags.ts'

/**
 * How often the TLS files are polled. Unlike a file watch, polling also notices swapped symbolic
 * links, as in Kubernetes.
 */
const RELOAD_MS = 5_000

let current: TlsContext | null = null

/** Returns the process's TLS context, or null if neither a certificate nor a CA was given. */
export function processTls(): TlsContext | null {
  return current
}

/** The flags that contain URLs. Each program has some of them. '' stands for a removed replica. */
type GivenUrls = {
  readonly join?: readonly string[] | undefined
  readonly peers?: readonly string[]
  readonly shardmasters?: readonly string[]
  readonly nodes?: readonly { readonly url: string }[]
  readonly archive?: string | null | undefined
}

function restrictPlainHttp(options: TlsOptions & GivenUrls): void {
  const { join = [], peers = [], shardmasters = [], nodes = [], archive } = options
  const cluster = [...join, ...peers, ...shardmasters, ...nodes.map(({ url }) => url)]
  const isAllowed = options.allowHttp === true || options.tlsMode === 'allow'
  setPlainRule(
    isAllowed ? ANY_PLAIN : plainRuleFor(cluster.filter(Boolean), archive ? [archive] : []),
  )
}

/**
 * Loads the TLS files and keeps reloading them. Await it before the first connection. Rejects if
 * the files cannot be used; a later reload that fails is only logged. `stopSignal` ends the polling.
 */
export async function startTls(
  options: TlsOptions & GivenUrls,
  role: TlsRole,
  { log, onReload }: Pick<Lifecycle, 'log' | 'onReload'>,
  stopSignal?: AbortSignal,
): Promise<void> {
  checkTlsFlags(options, role.isPeer)
  restrictPlainHttp(options)
  if (options.tlsCert === undefined && options.tlsCa === undefined) return
  const context = await TlsContext.open(options, role)
  current = context
  setTlsConnector(context)
  if (options.tlsMode === 'allow') log('warn', 'accepting plain HTTP too: --tls-mode is allow')
  let lastError: string | null = null
  const reload = async (isRequested: boolean): Promise<void> => {
    try {
      if ((await context.reload()) || isRequested || lastError !== null) {
        const { own } = context.loaded.expiry
        const expiry = own === undefined ? {} : { expires: new Date(own).toISOString() }
        log('info', 'reloaded the TLS files', { event: 'tlsRead', ...expiry })
      }
      lastError = null
    } catch (error) {
      if (describe(error) === lastError && !isRequested) return
      lastError = describe(error)
      log('error', 'failed to reload the TLS files: keeping the previous ones', {
        event: 'tlsUnreadable',
        error: lastError,
      })
    }
  }
  onReload(() => reload(true))
  const stopPolls = every(RELOAD_MS, () => void reload(false))
  stopSignal?.addEventListener('abort', stopPolls)
}
