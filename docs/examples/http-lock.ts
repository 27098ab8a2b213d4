// A lock over plain HTTP, as a model for other languages. With the Clerk, use `clerk.lock`.
//   node --import tsx docs/examples/http-lock.ts

import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'

export type HttpLock = {
  readonly node: string
  readonly token: string
  readonly name: string
  readonly ttlSeconds: number
}

const RETRY_MS = 200

/** Waits for the lock, and returns its ETag: the fencing token, in quotes. */
export async function acquire(lock: HttpLock): Promise<string> {
  for (;;) {
    const response = await write(lock, 'PUT', `kv?ttl=${lock.ttlSeconds}&`, {
      'if-none-match': '*',
    })
    const etag = response.headers.get('etag') ?? ''
    if (response.status === 412) await untilFree(lock)
    // A retried request returns its first result, although the key may have expired since.
    else if (await renew(lock, etag)) return etag
  }
}

/** False: the lock is lost. Call it every third of the TTL. */
export async function renew(lock: HttpLock, etag: string): Promise<boolean> {
  for (;;) {
    // Without an Idempotency-Key: a stored result would say nothing about the present.
    const response = await send(lock, 'POST', `touch?ttl=${lock.ttlSeconds}&`, { 'if-match': etag })
    if (response !== null) return response.ok
  }
}

export async function release(lock: HttpLock, etag: string): Promise<void> {
  await write(lock, 'DELETE', 'kv?', { 'if-match': etag })
}

/** Also returns when the stream breaks: the caller simply tries again. */
async function untilFree(lock: HttpLock): Promise<void> {
  const response = await send(lock, 'GET', 'watch?', {})
  if (response?.body == null) return
  let [text, isPresent] = ['', false]
  try {
    for await (const chunk of response.body.pipeThrough(new TextDecoderStream())) {
      const events = (text + chunk).split('\n\n')
      text = events.pop() ?? ''
      for (const event of events) {
        const name = /^event: (\w+)/m.exec(event)?.[1]
        if (name === 'keys') isPresent = true
        // `current` without the key: it was released before the watch began.
        if (name === 'changes' || (name === 'current' && !isPresent)) return
        if (name === 'reset') isPresent = false
      }
    }
  } catch {
    await sleep(RETRY_MS)
  }
}

/** Repeats the request under one Idempotency-Key until it has an outcome. */
async function write(lock: HttpLock, method: string, route: string, headers: object) {
  const numbered = { ...headers, 'idempotency-key': randomUUID() }
  for (;;) {
    const response = await send(lock, method, route, numbered)
    if (response !== null) return response
  }
}

/** Null, after a pause: the outcome is unknown, or the cluster is unavailable. */
async function send(lock: HttpLock, method: string, route: string, headers: object) {
  const url = `${lock.node}/v1/${route}key=${encodeURIComponent(lock.name)}`
  const request = { method, headers: { ...headers, authorization: `Bearer ${lock.token}` } }
  const response = await fetch(url, request).catch(error => console.error(`retrying: ${error}`))
  if (response?.ok || response?.status === 412) return response
  if (response && response.status < 500) throw new Error(await response.text())
  return sleep(RETRY_MS, null)
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const token = readFileSync('data/admin.token', 'utf8').trim()
  const lock = { node: 'http://127.0.0.1:4211', token, name: 'demo-lock', ttlSeconds: 10 }
  const etag = await acquire(lock)
  console.log(`holding the lock for 3 s, with the fencing token ${etag}`)
  await sleep(3_000)
  await release(lock, etag)
}
