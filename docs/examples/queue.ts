// A queue: each job is a key, and whoever deletes it has it. In the folder of `npm start`, workers in terminals of
// their own:
//   node --import tsx docs/examples/queue.ts work
//   node --import tsx docs/examples/queue.ts add "wash the dishes"

import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
// In a project of your own: from 'shardglass'.
import { Clerk, type KeyWatchOptions, ShardglassError } from '../../server/client/clerk.ts'

const JOBS = 'jobs/'

/** Keys are told in their order: with the time in front, older jobs are done first. */
export async function add(clerk: Clerk, job: string): Promise<void> {
  const time = String(Date.now()).padStart(15, '0')
  await clerk.put(`${JOBS}${time} ${randomUUID()}`, job)
}

/** The jobs that wait, and all that come: each for one worker, which has lost it if it dies. */
export async function* jobs(clerk: Clerk, options: KeyWatchOptions = {}): AsyncGenerator<string> {
  for await (const event of clerk.watch({ ...options, prefix: JOBS })) {
    if (event.type !== 'put') continue
    if (await isTaken(clerk, event.key, event.version)) yield event.value.toString()
  }
}

/** Whether this worker has it. A delete that has to be repeated happens once, and gets its first answer. */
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
