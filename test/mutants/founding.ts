// Planted bugs of `shardctl create`, which founds one cluster and only on empty machines.

import type { Mutant } from './mutant.ts'

const FOUNDING = 'test/ops/machine/agent/founding/founding.test.ts'
const PARTICIPANT = 'test/ops/machine/agent/founding/participant.test.ts'
const LATE_MOUNT = 'test/ops/machine/agent/late-mount.test.ts'
const ADMISSION = 'test/server/shardmaster/fleet/admission.test.ts'

export const FOUNDING_MUTANTS: readonly Mutant[] = [
  {
    name: 'founding-overwrites-a-late-volume',
    file: 'ops/machine/agent/founding/volume-file.ts',
    find: 'if (this.isStale) throw',
    replace: 'if (false) throw',
    by: { file: LATE_MOUNT, test: 'copied into the same folder' },
  },
  {
    name: 'node-writes-to-a-late-volume',
    file: 'server/storage/pinned-folder.ts',
    find: 'pin !== undefined && isReplaced(pin)',
    replace: 'false',
    by: { file: LATE_MOUNT, test: 'a node changes nothing' },
  },
  {
    name: 'late-volume-undoes-a-decommissioning',
    file: 'server/shardmaster/fleet/returned-volume.ts',
    find: "hidden?.state !== 'active'",
    replace: 'hidden === undefined',
    by: { file: ADMISSION, test: 'takes back no decommissioning' },
  },
  {
    name: 'late-volume-displaces-another-machine',
    file: 'server/shardmaster/fleet/returned-volume.ts',
    find: '[own, hidden].some(',
    replace: '[own].some(',
    by: { file: ADMISSION, test: 'takes back no decommissioning' },
  },
  {
    name: 'founding-starts-before-all-accept',
    file: 'ops/machine/agent/founding/round.ts',
    find: "[...toAll('accept'), ...toAll('start')]",
    replace: "toAll('accept').flatMap((one, at) => [one, toAll('start')[at]])",
    by: { file: FOUNDING, test: 'found one cluster' },
  },
  {
    name: 'founding-replaced-after-its-start',
    file: 'ops/machine/agent/founding/volume.ts',
    find: "type !== 'accept' || isBound",
    replace: "type !== 'accept'",
    by: { file: FOUNDING, test: 'found one cluster' },
  },
  {
    name: 'founding-order-for-a-lost-volume',
    file: 'ops/machine/agent/founding/volume.ts',
    find: 'order.volume !== volume.id',
    replace: 'false',
    by: { file: FOUNDING, test: 'late round' },
  },
  {
    name: 'founding-order-of-an-old-round',
    file: 'ops/machine/agent/founding/volume.ts',
    find: 'revision !== revisionWith(volume, founding)',
    replace: 'false',
    by: { file: FOUNDING, test: 'late order' },
  },
  {
    name: 'founding-id-of-lost-volumes',
    file: 'ops/machine/agent/founding/round.ts',
    find: 'isForThese ? accepted : null',
    replace: 'accepted ?? null',
    by: { file: FOUNDING, test: 'not used again' },
  },
  {
    name: 'founding-without-a-silent-machine',
    file: 'ops/machine/agent/founding/round.ts',
    find: 'silent.length > 0',
    replace: 'false',
    by: { file: FOUNDING, test: 'cannot be asked' },
  },
  {
    name: 'founding-on-a-created-cluster',
    file: 'ops/machine/agent/founding/round.ts',
    find: 'member !== undefined',
    replace: 'false',
    by: { file: FOUNDING, test: 'any later run' },
  },
  {
    name: 'founding-again-under-one-id',
    file: 'ops/machine/agent/founding/round.ts',
    find: 'standings.some(({ isAdmitted }) => isAdmitted)',
    replace: 'request.isDone',
    by: { file: FOUNDING, test: 'no empty volume' },
  },
  {
    name: 'founding-joins-a-dead-cluster',
    file: 'ops/machine/agent/founding/volume.ts',
    find: 'const [guide] = live',
    replace: 'const [guide] = others',
    by: { file: FOUNDING, test: 'never a dead one' },
  },
  {
    name: 'founding-standing-without-the-secret',
    file: 'ops/machine/agent/founding/participant.ts',
    find: '!this.joinAuth.isPeer(exchange)',
    replace: 'false',
    by: { file: PARTICIPANT, test: 'only the secret' },
  },
  {
    name: 'founding-ordered-by-a-writer',
    file: 'ops/machine/agent/founding/participant.ts',
    find: "path: FOUNDING_PATH,\n      role: 'admin'",
    replace: "path: FOUNDING_PATH,\n      role: 'writer'",
    by: { file: PARTICIPANT, test: 'only an admin' },
  },
  {
    name: 'founding-group-waits-for-a-lost-founder',
    file: 'server/shardmaster/fleet/controller-groups.ts',
    find: 'isOverdue || hasLostFounder',
    replace: 'isOverdue',
    by: { file: 'test/server/shardmaster/fleet/controller.test.ts', test: 'founder is replaced' },
  },
]
