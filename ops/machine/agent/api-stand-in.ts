// Keeps the machine's API port responding while its disk is stalled. Host 0 serves that port, and
// blocks with its replicas: their log writes on the event loop, and LMDB's readers write to a mapped
// file. So the host lends the agent its listening socket in advance. The agent accepts on it only
// during a stall, and forwards to other machines.
//
// While the agent has the socket, the port cannot close. It is therefore dropped when the host
// stops listening or exits.

import { describe } from '../../../server/process/lifecycle.ts'
import type { ListeningSocket } from '../../../server/process/listening-socket.ts'
import type { Log } from '../../../server/process/log.ts'
import { Forwarder, type ForwarderOptions } from './forwarder.ts'

export type ApiStandInOptions = Omit<ForwarderOptions, 'listener' | 'socket'> & {
  readonly log: Log
}

export class ApiStandIn {
  private readonly options: ApiStandInOptions
  /** Nothing accepts on it here. */
  private socket: ListeningSocket | null = null
  /** Has taken the socket over, and closes it. */
  private forwarder: Promise<Forwarder | null> | null = null

  constructor(options: ApiStandInOptions) {
    this.options = options
  }

  get wantsSocket(): boolean {
    return this.socket === null && this.forwarder === null
  }

  take(socket: ListeningSocket): void {
    if (this.wantsSocket) this.socket = socket
    else socket.close()
  }

  /** Call it periodically. */
  follow(isDiskStalled: boolean): void {
    const { socket, options } = this
    if (!isDiskStalled && this.forwarder !== null) void this.drop()
    if (!isDiskStalled || socket === null) return
    this.socket = null
    options.log('warn', 'forwarding the API port while the disk is stalled')
    this.forwarder = Forwarder.open({ ...options, listener: 'api', socket }).catch(cause => {
      options.log('error', 'cannot forward the API port', { error: describe(cause) })
      return null
    })
  }

  /** Never rejects. */
  async drop(): Promise<void> {
    const { socket, forwarder } = this
    this.socket = null
    this.forwarder = null
    socket?.close()
    await (await forwarder)?.close()
  }
}
