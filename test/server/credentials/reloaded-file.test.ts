// Token files that change while their reader runs.

import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { accessOf } from '../../../server/client/connection/client-access.ts'
import { followPeerTokens } from '../../../server/credentials/peer-tokens.ts'
import { reloadedFile } from '../../../server/credentials/reloaded-file.ts'
import { readSecret } from '../../../server/credentials/secrets.ts'
import { replaceFile } from '../../../server/storage/atomic-file.ts'
import { until } from '../../support/until.ts'

const test = suite('reloaded files')
const folder = mkdtempSync(join(tmpdir(), 'reloaded-'))
const path = join(folder, 'token')
const write = (text: string) => replaceFile(join(folder, 'token'), text)

test.after(() => rmSync(folder, { recursive: true }))

/** What `current` gives after each change, of which the first two leave no usable token. */
function throughChanges(current: () => string): string[] {
  return [() => rmSync(path), () => write(''), () => write('second')].map(change => {
    change()
    current()
    return current()
  })
}

test('an unusable file keeps the previous value, and is reported once', () => {
  write('first')
  const errors: unknown[] = []
  const current = reloadedFile(path, readSecret, error => errors.push(error))
  assert.equal(throughChanges(current), ['first', 'first', 'second'])
  assert.is(errors.length, 2)
})

test('a client follows its token function, past a file that is being replaced', () => {
  write('first')
  const { settings } = accessOf({ token: () => readFileSync(path, 'utf8') }, [])
  assert.equal(throughChanges(settings.token), ['first', 'first', 'second'])
})

test('a peer token file without any token in use waits for SIGHUP', async () => {
  write('first')
  const [lines, readers] = [[], []]
  const tokens = followPeerTokens(path, {
    log: (_, text) => lines.push(text),
    onReload: read => readers.push(read),
  })
  write('other')
  await until('a line', () => lines.length > 0)
  assert.match(lines[0], 'send SIGHUP')
  assert.equal(tokens(), ['first'])
  readers[0]()
  assert.equal(tokens(), ['other'])
})

test.run()
