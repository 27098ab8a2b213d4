// Client libraries for Go, Python and Node. The programs in Python and Node assert for themselves,
// and print the name of each part that has passed.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type Program, type ProgramRig, suiteOf } from '../../support/etcd/program-rig.ts'
import { isUnpacked, UNPACKED_ENV } from '../../support/etcd/programs.ts'
import { install } from '../../support/installed.ts'
import { goSuite } from './users/go-suite.ts'

const COMMON_PARTS = ['keys', 'transactions', 'watches', 'leases', 'locks']

/** Runs a program against a new keyspace, and returns the parts that it has printed. */
async function partsOf(rig: ProgramRig, name: string, command: string, variables = {}) {
  const { user, password, cert, key } = await rig.keyspace(name)
  const access = [rig.endpoints[0], user, password, rig.ca, cert, key]
  const output = await rig.shell(
    `${command} ${access.join(' ')} 2>${name}.log || cat ${name}.log`,
    variables,
  )
  return output.trim().split('\n')
}

const python: Program = {
  name: 'python-etcd3',
  isPresent: () => isUnpacked('usr/lib/python3/dist-packages/etcd3'),
  version: rig => rig.shell(`cd ${UNPACKED_ENV.PYTHONPATH}; ls -d etcd3-*`),
  async use(rig) {
    const command = `/usr/bin/python3 ${join(import.meta.dirname, 'client.py')}`
    const parts = await partsOf(rig, 'python', command, UNPACKED_ENV)
    assert.deepEqual(parts, [...COMMON_PARTS, 'compaction', 'maintenance'])
  },
}

const etcd3gw: Program = {
  name: 'etcd3gw',
  isPresent: () => isUnpacked('usr/lib/python3/dist-packages/etcd3gw'),
  version: rig => rig.shell(`cd ${UNPACKED_ENV.PYTHONPATH}; ls -d etcd3gw-*`),
  async use(rig) {
    const command = `/usr/bin/python3 ${join(import.meta.dirname, 'gateway-client.py')}`
    // With either of these set, the package requests ignores the CA that it is given.
    const variables = { ...UNPACKED_ENV, REQUESTS_CA_BUNDLE: '', CURL_CA_BUNDLE: '' }
    assert.deepEqual(await partsOf(rig, 'gateway', command, variables), COMMON_PARTS)
  },
}

const node: Program = {
  name: 'etcd3 for Node',
  isPresent: () => true,
  version: rig => rig.shell('grep \'"version"\' app/node_modules/etcd3/package.json'),
  async use(rig) {
    install(join(rig.folder, 'app'), '--ignore-scripts', 'etcd3@1.1.2')
    const command = `cd app; ${process.execPath} ${join(import.meta.dirname, 'client.mjs')}`
    const parts = await partsOf(rig, 'node', command, { no_proxy: 'localhost' })
    assert.deepEqual(parts, [...COMMON_PARTS, 'elections', 'compaction', 'a wrong password'])
  },
}

const test = suiteOf("etcd's client libraries", [python, etcd3gw, node, goSuite])

test.run()
