// Trouble with disks, keys and moves.

import { testIncidents } from './suite.ts'

testIncidents([
  'slow-disk',
  'full-disk',
  'corrupt-replica',
  'hot-key',
  'contended-key',
  'stuck-move',
])
