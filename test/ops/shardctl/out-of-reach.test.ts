// shardctl with only an address that lists the nodes and cannot relay, as in releases before 0.5.0.

import { once } from 'node:events'
import { createServer } from 'node:http'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { targetsOf } from '../../../server/runtime/discovery/targets-route.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { HiddenAddresses } from '../../support/network/hidden-addresses.ts'

const test = suite('nodes that shardctl cannot reach')
const masters = [1, 2, 3].map(number => `https://pod-${number}.invalid:4101`)
const PAGES = {
  '/v1/members': { groups: { 0: masters } },
  '/v1/targets': targetsOf({
    cluster: 'c',
    shardmasters: () => masters,
    config: () => null,
    leavers: () => ({}),
  }),
}
const hidden = new HiddenAddresses(() => true)
const server = createServer(({ url }, response) =>
  response.writeHead(url in PAGES ? 200 : 404).end(JSON.stringify(PAGES[url] ?? {})),
)
test.before(async () => void (await once(server.listen(0, '127.0.0.1'), 'listening')))
test.after(() => {
  hidden.close()
  server.close()
})

async function assertDoubts(
  url: string,
  command: string,
  expected: RegExp,
  exitCode = 3,
): Promise<void> {
  const { code, out, err } = await runShardctl([
    '--shardmasters',
    url,
    '--token',
    't',
    ...command.split(' '),
  ])
  assert.match(out + err, expected, out + err)
  assert.not.match(out + err, /\bdown\b|recover|refound/)
  assert.is(code, exitCode)
}

test('listed nodes that are all silent are out of reach, and get no recovery', async () => {
  for (const command of ['health', 'status', 'recover', 'recover 0 --yes', 'recover 1'])
    await assertDoubts(
      `http://127.0.0.1:${server.address().port}`,
      command,
      /Cannot reach https:..pod-1/,
    )
})

test('a read at the only address gets past a machine that is down', async () => {
  server.once('connection', socket => socket.destroy())
  await assertDoubts(`http://127.0.0.1:${server.address().port}`, 'health', /Cannot reach https/)
})

test('the silence of the only address fails the health check, and gets no recovery', async () => {
  for (const [command, code] of Object.entries({ health: 1, '--timeout 0.2 recover': 3 }))
    await assertDoubts('https://balancer.invalid:4200', command, /the network from here/, code)
})

test.run()
