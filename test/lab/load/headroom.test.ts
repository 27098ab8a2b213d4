// The baselines of measurements: idle cores and the disk's sync rate.

import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { diskPace, idleFromNow, stolenMsIn } from './headroom.ts'

const test = suite('headroom of the machine')

test('a core that this process keeps busy is not idle', () => {
  const idle = idleFromNow()
  for (const end = performance.now() + 500; performance.now() < end;);
  const share = idle()
  assert.ok(share >= 0 && share <= 1 - 0.5 / os.cpus().length, String(share))
})

test('the measured sync rate agrees with the elapsed time, and the probe leaves no file', async () => {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'shardglass-pace-'))
  try {
    const startedAt = performance.now()
    const pace = await diskPace(folder, 5)
    assert.ok(pace >= 5_000 / (performance.now() - startedAt), String(pace))
    assert.equal(fs.readdirSync(folder), [])
  } finally {
    fs.rmSync(folder, { recursive: true })
  }
})

test('stolen time is the eighth figure of all cores together', () => {
  assert.is(stolenMsIn('cpu  1 2 3 4 5 6 7 80 9 10\ncpu0 1 1 1 1 1 1 1 40 1 1\n'), 800)
  assert.is(stolenMsIn('cpu  1 2 3 4\n'), 0)
})

test.run()
