// A file is judged by who else can access it, not by its mode alone.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { isExposed, isWritableByOthers } from '../../../server/process/file-access.ts'

const test = suite('access')
const SELF = { uid: 1000, groups: [1000, 2000] }

test('a secret is for its owner, and for the group of the process where root says so', () => {
  const rows = [
    ['own, 0600', 1000, 1000, 0o600, false],
    ['own, read by its group', 1000, 1000, 0o640, true],
    ['of a mount: root, the group of the process', 0, 2000, 0o440, false],
    ['of a mount, with a right to write for the group', 0, 2000, 0o460, false],
    ['of systemd: root, whose group is its own', 0, 0, 0o440, false],
    ['root, a group of others', 0, 3000, 0o440, true],
    ['root, for everybody', 0, 2000, 0o444, true],
    ['for everybody to write', 0, 2000, 0o442, true],
    ['of another user who shares it', 1001, 2000, 0o440, true],
  ] as const
  for (const [what, uid, gid, mode, isOpen] of rows) {
    assert.is(isExposed({ uid, gid, mode: mode | 0o100000 }, SELF), isOpen, what)
  }
})

test('a folder may be looked into, and written by nobody else', () => {
  const rows = [
    ['as systemd makes it', 1000, 1000, 0o755, false],
    ['a volume of the group of the process', 0, 2000, 0o2775, false],
    ['written by a group of others', 0, 3000, 0o775, true],
    ['written by everybody', 0, 0, 0o777, true],
    ['written by everybody, sticky', 0, 0, 0o1777, true],
  ] as const
  for (const [what, uid, gid, mode, isOpen] of rows) {
    assert.is(isWritableByOthers({ uid, gid, mode: mode | 0o40000 }, SELF), isOpen, what)
  }
})

test.run()
