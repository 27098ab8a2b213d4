// One member of the bare log as a process: start-bare-log.js PORT FILE [FOLLOWER-PORT …]. With ports of
// followers it leads them. Prints its address when it listens.

import { BareLeader, startBareFollower } from './bare-log.ts'

const [port = '', path = '', ...followers] = process.argv.slice(2)
const url = `http://127.0.0.1:${port}`
if (followers.length === 0) {
  await startBareFollower(Number(port), path)
  console.log(url)
} else {
  const { server } = new BareLeader(path, followers.map(Number))
  server.listen(Number(port), '127.0.0.1', () => console.log(url))
}
