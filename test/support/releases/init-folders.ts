// The folders that `shardglass init` of earlier releases wrote, stopped after they had run
// (test/releases/COMMIT/init.tar.br). Each cluster has put `greeting` twice, last to `again`, and
// has created the reader token in app.token. Certificates expire, so they are issued when unpacking.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createCa, issueCertificate } from '../../../ops/machine/provision/x509.ts'
import { ROOT } from '../cluster/child.ts'
import { unpack } from './packed.ts'

export const INIT_FOLDERS = {
  /** 0.3.0, without agents. Machine 4 has replaced machine 3, and 5 was added to group 1. */
  '78150234': { hostPrefix: '127.77.3.', numbers: [1, 2, 4, 5], aliases: [], flags: [] },
  /** 0.4.0, the first with agents and key history. */
  '5b299278': { hostPrefix: '127.77.4.', numbers: [1], aliases: [], flags: [] },
  /** 0.6.0. Its peer token was replaced between the two writes. */
  '4c12b669': {
    hostPrefix: '127.77.6.',
    numbers: [1],
    aliases: ['kv.example.com'],
    flags: ['--zone', 'a', '--aliases', 'kv.example.com'],
  },
} as const

export type InitRelease = keyof typeof INIT_FOLDERS

/** Writes admin/, app.token, and a folder for each machine, named after its host. */
export function unpackInitFolders(release: InitRelease, folder: string): void {
  unpack(join(ROOT, 'test/releases', release, 'init.tar.br'), folder)
  const write = (path: string, text: string): void =>
    writeFileSync(join(folder, path), text, { mode: 0o600 })
  const ca = createCa()
  write('admin/ca.crt', ca.cert)
  write('admin/ca.key', ca.key)
  const { hostPrefix, numbers, aliases } = INIT_FOLDERS[release]
  for (const host of numbers.map(number => hostPrefix + number)) {
    const { cert, key } = issueCertificate(ca, host, { days: 365 }, aliases)
    write(`${host}/tls/ca.crt`, ca.cert)
    write(`${host}/tls/node.crt`, cert)
    write(`${host}/tls/node.key`, key)
  }
}
