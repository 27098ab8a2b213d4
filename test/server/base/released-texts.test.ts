import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { rejectionCode } from '../../../server/base/released-texts.ts'
import { TLS_PREFIX } from '../../../server/client/connection/tls-error.ts'
import { ID_IN_USE } from '../../../server/network/identity.ts'
import { RETRY_HINT } from '../../../server/shardmaster/recovery/guard.ts'
import { RESTORE_IN_PROGRESS } from '../../../server/shardmaster/recovery/restore.ts'

const test = suite('released texts')

test('this release words its rejections as the released ones do', () => {
  const texts = [RETRY_HINT, RESTORE_IN_PROGRESS, TLS_PREFIX, ID_IN_USE.detail]
  const codes = ['group-alive', 'restoring', 'tls', 'id-in-use']
  assert.deepEqual([...texts, 'another text'].map(rejectionCode), [...codes, null])
})

test.run()
