// Trouble with disks, keys and moves.

import { incidentSuite } from './suite.ts'

const test = incidentSuite([
  'slow-disk',
  'full-disk',
  'corrupt-replica',
  'hot-key',
  'contended-key',
  'stuck-move',
])

test.run()
