// A replicated log with nothing around it: batches over a pipeline, three files, a majority before each
// answer. No elections, no state machine, no sessions, no traces, and nothing survives a lost member.
// A GET is answered when a majority has answered a batch with nothing in it, which nobody writes.
// It serves nobody; its rows in the comparison show what Node, its HTTP and this machine's disk leave
// to be reached at best. Of HTTP it knows what a load generator says: one request at a time, with the
// length of its body.

import { closeSync, fdatasyncSync, openSync, writeSync } from 'node:fs'
import { connect, createServer, type Server, type Socket } from 'node:net'

/** Made beforehand and written round and round: a log that grows would pay for its length, too. */
const ROOM_BYTES = 64 * 1024 * 1024
/** Batches under way at once. */
const PIPELINE = 4
const MAJORITY = 2
const HEAD_BYTES = 4
const EMPTY: Buffer = Buffer.alloc(0)
const VALUE_BYTES = 256
const GOT = `HTTP/1.1 200 OK\r\nContent-Length: ${VALUE_BYTES}\r\n\r\n${'v'.repeat(VALUE_BYTES)}`
const PUT = 'HTTP/1.1 204 No Content\r\n\r\n'
const LENGTH = /\r\ncontent-length: *(\d+)/i

class PlainLog {
  private readonly file: number
  private at = 0

  constructor(path: string) {
    this.file = openSync(path, 'w')
    writeSync(this.file, Buffer.alloc(ROOM_BYTES))
    fdatasyncSync(this.file)
  }

  /** Durable when it returns. */
  append(bytes: Uint8Array): void {
    if (this.at + bytes.length > ROOM_BYTES) this.at = 0
    this.at += writeSync(this.file, bytes, 0, bytes.length, this.at)
    fdatasyncSync(this.file)
  }

  close(): void {
    closeSync(this.file)
  }
}

/** Writes each batch that comes, and answers by how many of them are durable by now. */
export function startBareFollower(port: number, path: string): Promise<{ close(): void }> {
  const log = new PlainLog(path)
  const server = createServer(socket => {
    let rest = EMPTY
    let durable = 0
    socket.setNoDelay()
    socket.on('data', chunk => {
      rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk])
      let end = 0
      let hasPuts = false
      for (let next = endOfBatch(rest, end); next > 0; next = endOfBatch(rest, end)) {
        hasPuts ||= next - end > HEAD_BYTES
        end = next
        durable += 1
      }
      if (end === 0) return
      if (hasPuts) log.append(rest.subarray(0, end))
      rest = rest.subarray(end)
      const answer = Buffer.alloc(HEAD_BYTES)
      answer.writeUInt32LE(durable)
      socket.write(answer)
    })
    socket.on('error', () => socket.destroy())
  })
  const close = (): void => {
    server.close()
    log.close()
  }
  return new Promise(resolve => server.listen(port, '127.0.0.1', () => resolve({ close })))
}

/** 0 while the batch that begins at `start` is not there as a whole. */
function endOfBatch(bytes: Buffer, start: number): number {
  if (bytes.length < start + HEAD_BYTES) return 0
  const end = start + HEAD_BYTES + bytes.readUInt32LE(start)
  return end <= bytes.length ? end : 0
}

/** Null while the request is not there as a whole; empty for a GET. */
function bodyOf(request: Buffer): Buffer | null {
  const headEnd = request.indexOf('\r\n\r\n', 0, 'latin1') + 4
  if (headEnd < 4) return null
  const length = LENGTH.exec(request.toString('latin1', 0, headEnd))?.[1] ?? 0
  const body = request.subarray(headEnd)
  return body.length < Number(length) ? null : body
}

/** `value`: empty for a GET. */
type Asked = { readonly value: Buffer; readonly client: Socket }
type Batch = { readonly asked: readonly Asked[]; votes: number }

/** Takes the body of a PUT, and answers 204 when two of three have it on disk. */
export class BareLeader {
  readonly server: Server = createServer(client => this.serve(client))
  private readonly clients = new Set<Socket>()
  private readonly log: PlainLog
  private readonly followers: readonly Socket[]
  private waiting: Asked[] = []
  private isPlanned = false
  /** Those under way, the oldest first; `answered` were before it. */
  private readonly open: Batch[] = []
  private answered = 0

  constructor(path: string, followerPorts: readonly number[]) {
    this.log = new PlainLog(path)
    this.followers = followerPorts.map(port => this.connect(port))
  }

  close(): void {
    for (const socket of [...this.followers, ...this.clients]) socket.destroy()
    this.server.close()
    this.log.close()
  }

  private serve(client: Socket): void {
    let rest = EMPTY
    const onBytes = (bytes: Buffer): void => {
      const request = rest.length === 0 ? bytes : Buffer.concat([rest, bytes])
      const body = bodyOf(request)
      rest = body === null ? Buffer.from(request) : EMPTY
      if (body !== null) this.take({ value: Buffer.from(body), client })
    }
    this.clients.add(client)
    client.on('close', () => this.clients.delete(client)).on('error', () => client.destroy())
    client.setNoDelay().on('data', onBytes)
  }

  private connect(port: number): Socket {
    const socket = connect({ port, host: '127.0.0.1', noDelay: true })
    let durable = 0
    let rest = EMPTY
    socket.on('data', chunk => {
      rest = Buffer.concat([rest, chunk])
      const whole = rest.length - (rest.length % HEAD_BYTES)
      if (whole === 0) return
      const upTo = rest.readUInt32LE(whole - HEAD_BYTES)
      rest = rest.subarray(whole)
      for (; durable < upTo; durable++) this.vote(durable)
    })
    return socket
  }

  private take(asked: Asked): void {
    this.waiting.push(asked)
    this.plan()
  }

  /** What comes in one turn of the event loop goes together. */
  private plan(): void {
    if (this.isPlanned || this.waiting.length === 0 || this.open.length >= PIPELINE) return
    this.isPlanned = true
    setImmediate(() => {
      this.isPlanned = false
      this.propose()
    })
  }

  /** The followers write at the same time as this process does. */
  private propose(): void {
    const asked = this.waiting
    this.waiting = []
    const number = this.answered + this.open.length
    this.open.push({ asked, votes: 0 })
    const length = asked.reduce((sum, { value }) => sum + value.length, 0)
    const head = Buffer.alloc(HEAD_BYTES)
    head.writeUInt32LE(length)
    const bytes = Buffer.concat([head, ...asked.map(({ value }) => value)], HEAD_BYTES + length)
    for (const socket of this.followers) socket.write(bytes)
    if (length > 0) this.log.append(bytes)
    this.vote(number)
  }

  private vote(number: number): void {
    const batch = this.open[number - this.answered]
    if (batch === undefined) return // a majority had it without this one
    batch.votes += 1
    for (let first = this.open[0]; (first?.votes ?? 0) >= MAJORITY; first = this.open[0]) {
      this.open.shift()
      this.answered += 1
      for (const { value, client } of first?.asked ?? []) {
        client.write(value.length === 0 ? GOT : PUT, 'latin1')
      }
    }
    this.plan()
  }
}
