// Ports for temporary clusters are never handed out twice.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePorts, reservePort } from '../../../../ops/machine/local/ports.ts'

const test = suite('ports')

test('a port is given once, also while nothing listens on it yet', async () => {
  const [port = 0] = await freePorts(1)
  assert.is(await reservePort(port), false)
})

test.run()
