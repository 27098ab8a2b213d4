// Lets observers read all replicas of a host through any one of them (http/host-reads.ts).

import type { AppOptions, HttpApp } from '../http/app.ts'
import { HostReads } from '../http/host-reads.ts'
import type { NodeRun } from './node-run.ts'
import { SharedPart } from './shared-part.ts'

const HOST_READS = new SharedPart<HostReads>()

/** Calls `createApp`, with the host's batch route unless the node is alone in its process. */
export function createHostedApp<Options extends AppOptions>(
  run: NodeRun,
  createApp: (options: Options) => HttpApp,
  options: Options,
): HttpApp {
  if (run.host === run) return createApp(options)
  const reads = HOST_READS.of(run, host => new HostReads(host.startId))
  return reads.add(run, ({ statusHeaders, moreRoutes }) =>
    createApp({
      ...options,
      statusHeaders,
      moreRoutes: [...(options.moreRoutes ?? []), ...moreRoutes],
    }),
  )
}
