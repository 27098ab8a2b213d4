// A proxy that limits the bytes per second, each way, between clients and a local server.

import type { AddressInfo } from 'node:net'
import { connect, createServer, type Socket } from 'node:net'

const TICK_MS = 20

export type SlowLine = { readonly url: string; close(): Promise<void> }

/** All connections share what it carries. */
export async function slowLine(port: number, bytesPerSecond: number): Promise<SlowLine> {
  const sockets = new Set<Socket>()
  const up = new Lane(bytesPerSecond)
  const down = new Lane(bytesPerSecond)
  const server = createServer({ noDelay: true }, client => {
    const node = connect({ port, host: '127.0.0.1', noDelay: true })
    for (const [from, to, lane] of [
      [client, node, up],
      [node, client, down],
    ] as const) {
      sockets.add(from)
      from.on('data', chunk => lane.carry(chunk, from, to))
      from.on('error', () => to.destroy()).on('close', () => to.destroy())
    }
  })
  await new Promise<void>(done => server.listen(0, '127.0.0.1', done))
  const { port: own } = server.address() as AddressInfo
  return {
    url: `http://127.0.0.1:${own}`,
    close: async () => {
      up.stop()
      down.stop()
      for (const socket of sockets) socket.destroy()
      await new Promise(done => server.close(done))
    },
  }
}

/** One direction: what came first leaves first, whose ever it is. */
class Lane {
  private readonly bytesPerTick: number
  private readonly waiting: { chunk: Buffer; readonly from: Socket; readonly to: Socket }[] = []
  private readonly timer = setInterval(() => this.tick(), TICK_MS)

  constructor(bytesPerSecond: number) {
    this.bytesPerTick = Math.ceil((bytesPerSecond * TICK_MS) / 1000)
  }

  carry(chunk: Buffer, from: Socket, to: Socket): void {
    from.pause()
    this.waiting.push({ chunk, from, to })
  }

  stop(): void {
    clearInterval(this.timer)
  }

  private tick(): void {
    for (let left = this.bytesPerTick; left > 0; ) {
      const [first] = this.waiting
      if (first === undefined) return
      const part = first.chunk.subarray(0, left)
      first.to.write(part)
      left -= part.length
      first.chunk = first.chunk.subarray(part.length)
      if (first.chunk.length > 0) return
      this.waiting.shift()
      first.from.resume()
    }
  }
}
