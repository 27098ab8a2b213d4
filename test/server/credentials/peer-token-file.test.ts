import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { followPeerTokens } from '../../../server/credentials/peer-tokens.ts'
import { fetchMembers } from '../../../server/runtime/discovery/fetch-members.ts'
import { listen } from '../../support/network/peer-node.ts'

const test = suite('peer token file')
const folder = mkdtempSync(join(tmpdir(), 'peer-token-'))
const peerTokenFile = join(folder, 'peer.token')
test.after(() => rmSync(folder, { recursive: true }))

test('discovery sends the first of two tokens during a rotation', async () => {
  writeFileSync(peerTokenFile, '\uFEFFnew\r\nold\r\n', { mode: 0o600 })
  const seen = []
  const server = createServer(({ headers }, response) => {
    seen.push(headers.authorization)
    response.end()
  })
  await fetchMembers([`http://127.0.0.1:${await listen(server)}`], { cluster: 'c', peerTokenFile })
  server.close()
  assert.equal(seen, ['Bearer new'])
})

test('a token that HTTP routes would reject is used, with a warning', () => {
  writeFileSync(peerTokenFile, 'pass!word', { mode: 0o600 })
  const levels = []
  const tokens = followPeerTokens(peerTokenFile, {
    log: level => levels.push(level),
    onReload() {},
  })
  assert.equal([tokens(), levels], [['pass!word'], ['warn']])
})

test.run()
