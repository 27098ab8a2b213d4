// Opens a data directory in a process of its own, says so, and stays until it is killed.
// Arguments: directory, replica, and the user id to do it as (default: the caller's).

import { openDataDirectory } from '../../../server/node/identity.ts'

const [dir = '', replica = '1', user] = process.argv.slice(2)
if (user !== undefined) {
  process.setgid?.(Number(user))
  process.setgroups?.([Number(user)])
  process.setuid?.(Number(user))
}
const options = { dir, cluster: 'c', gid: 7, replica: Number(replica), kind: 'shardkv' } as const
try {
  const { identity } = await openDataDirectory(options)
  console.log(`open ${identity.incarnation}`)
  setInterval(() => {}, 1000)
} catch (error) {
  console.log(`refused ${error instanceof Error ? error.message : error}`)
}
