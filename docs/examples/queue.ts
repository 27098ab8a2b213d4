// A work queue: each job is a key, and a worker claims it by deleting it. In the folder of `npm start`:
//   node docs/examples/queue.ts work
//   node docs/examples/queue.ts add "wash the dishes"

import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { Clerk, type KeyWatchOptions, ShardglassError } from 'shardglass'

const JOBS = 'jobs/'

/** A watch lists keys in order, so a leading timestamp puts older jobs first. */
export async function add(clerk: Clerk, job: string): Promise<void> {
  const time = String(Date.now()).padStart(15, '0')
  await clerk.put(`${JOBS}${time} ${randomUUID()}`, job)
}

/** Yields waiting and future jobs. Each goes to one worker, and is lost if that worker dies. */
export async function* jobs(clerk: Clerk, options: KeyWatchOptions = {}): AsyncGenerator<string> {
  for await (const event of clerk.watch({ ...options, prefix: JOBS })) {
    if (event.type !== 'put') continue
    if (await isTaken(clerk, event.key, event.version)) yield event.value.toString()
  }
}

/** Whether this worker claimed it. A retried delete runs once and returns its first result. */
async function isTaken(clerk: Clerk, key: string, version: number): Promise<boolean> {
  try {
    return await clerk.delete(key, { condition: { ifVersion: version } })
  } catch (error) {
    if (error instanceof ShardglassError && error.code === 'condition-failed') return false
    throw error
  }
}

if (process.argv[1] === import.meta.filename) {
  const [, , command, job = ''] = process.argv
  const token = readFileSync('data/admin.token', 'utf8')
  const clerk = new Clerk({ shardmasters: ['http://127.0.0.1:4101'], token })
  if (command === 'add') await add(clerk, job)
  else for await (const taken of jobs(clerk)) console.log(taken)
  await clerk.close()
}
