// `shardglass dev`: a disposable cluster in one process. Standard output carries only the URLs and
// the token, once the cluster is ready, so that a test in any language can wait for them.

import { checkFlags, readFlags } from '../server/process/flags.ts'
import { describe, EXIT, Refusal } from '../server/process/lifecycle.ts'
import { createLogs, type Log } from '../server/process/log.ts'
import { DevCluster } from './machine/dev/cluster.ts'
import { DEV_FLAGS } from './machine/dev/flags.ts'
import { openServicePort } from './machine/dev/service-port.ts'
import type { ClusterAccess } from './machine/dev/testing.ts'

const COMMAND = 'shardglass dev'

async function main(argv: readonly string[]): Promise<void> {
  const given = readFlags(COMMAND, DEV_FLAGS, argv)
  const { json, untilStdinCloses, listen, etcdPort, ...options } = checkFlags(DEV_FLAGS, given)
  if (listen !== undefined && options.port !== undefined)
    throw new Refusal('give either --listen or --port')
  // The data is discarded, so an orderly stop of the nodes would only take time.
  const stop = (): never => process.exit(EXIT.stopped)
  const onFatal = (error: unknown): never => fail(EXIT.failed, error)
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT']) process.on(signal, stop)
  if (untilStdinCloses) process.stdin.on('end', stop).on('error', stop).resume()
  process.on('uncaughtException', onFatal)
  process.stderr.on('error', () => undefined) // the reader of the log may be gone
  const env = { ...process.env, SHARDGLASS_LOG_LEVEL: given.get('logLevel')?.text ?? 'error' }
  const { log } = createLogs('dev', env, argv, process.stderr)
  const cluster = await DevCluster.start(options, { log, onFatal })
  const access = listen === undefined ? cluster.access : await openServicePort(cluster, listen, log)
  const etcdUrl = etcdPort === undefined ? undefined : await serveEtcd(cluster, etcdPort, log)
  const ready = { ...access, etcdUrl, pid: process.pid }
  const text = json ? JSON.stringify(ready) : shellText(access, etcdUrl)
  process.stdout.write(`${text}\n`)
}

/** Resolves to the front's URL. gRPC is loaded only here, since that slows the start. */
async function serveEtcd(cluster: DevCluster, port: number, log: Log): Promise<string> {
  const { openFront } = await import('./machine/dev/front.ts')
  return (await openFront({ ...cluster.access, ...cluster.credentials }, { port, log })).url
}

/** Text to paste into a shell, or to `source`. */
function shellText({ url, token, shardmasters }: ClusterAccess, etcdUrl?: string): string {
  const etcd = etcdUrl === undefined ? '' : `\nexport ETCDCTL_ENDPOINTS=${etcdUrl}`
  return `# Shardglass is ready. Ctrl-C stops it and discards its data.
export SHARDGLASS_URL=${url}
export SHARDGLASS_SHARDMASTERS=${shardmasters.join()}
export SHARDGLASS_TOKEN=${token}${etcd}`
}

function fail(code: number, error: unknown): never {
  console.error(`${COMMAND}: ${describe(error)}`)
  process.exit(code)
}

await main(process.argv.slice(2)).catch(error => fail(EXIT.refused, error))
