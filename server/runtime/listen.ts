// Starts a node's HTTP server, and turns a failure into a Refusal that names the address.

import { type HttpServer, type HttpServerOptions, startHttpServer } from '../http/server.ts'
import { formatHostPort } from '../process/flag-values.ts'
import { Refusal } from '../process/lifecycle.ts'

export async function listen(options: HttpServerOptions): Promise<HttpServer> {
  try {
    return await startHttpServer(options)
  } catch (cause) {
    throw new Refusal(`cannot listen on ${formatHostPort(options)}`, { cause })
  }
}
