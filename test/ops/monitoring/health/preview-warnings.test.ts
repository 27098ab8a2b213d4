// Whatever lasting state a preview warns of is also a finding. The warnings are read from the
// source, so a new one fails here until it has an alert, or a reason to need none.

import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { suite } from 'uvu'
import { ALERTS } from '../../../../ops/monitoring/alerts/alert-rules.ts'

const test = suite('warnings of previews')

const FOLDERS = ['server/shardmaster', 'ops/cluster-state/model', 'ops/procedures/recovery']
const FILES = ['ops/machine/provision/founding.ts', 'ops/shardctl/members/members.ts']

/** A part of a warning → the alerts on the state that it announces. */
const LASTING = {
  'loses its majority if zone': ['MajorityInOneZone', 'TooFewZones'],
  'more than one replica in zone': ['MajorityInOneZone', 'TooFewZones'],
  'tolerates no failure': ['GroupTooSmall'],
  'is not the address of group': ['GroupUnmanaged'],
  'has no leader': ['NoLeader'],
  'has no majority without': ['OneFailureFromLoss', 'QuorumLost'],
  'may stop serving': ['QuorumLost'],
  'has no quorum': ['QuorumLost'],
  'a majority is required': ['QuorumLost'],
  'does not respond': ['ReplicaDown'],
  'no directly connected majority': ['LinkBroken'],
  'until shardctl repair resume': ['ControllerPaused'],
  'disk may be too small': ['DiskFilling'],
  'wait for space': ['DiskFilling', 'HandoffStuck'],
  'no group would be left': ['ShardsUnassigned'],
  'leaves the groups uneven': ['Unbalanced'],
  'evens them out': ['Unbalanced'],
  'still in transit': ['HandoffStuck'],
  'from groups that have left': ['HandoffStuck'],
  'has left and cannot keep': ['HandoffStuck'],
  'keep it running until': ['HandoffStuck'],
  'afterwards run shardctl machine decommission': ['MachineSilent', 'UnusedMachineSilent'],
  'no group with data has reported': ['ShardsUnassigned'],
}

/** These describe the change itself, and no state that remains. */
const PASSING = [
  'that it has not handed over',
  'no such move is known',
  'stop all replicas of group',
  'had installed a frozen shard',
  'has received none of its shards',
  'not all of its shards were reported',
  'has outdated copies',
]

/** The lines with a sentence, in each statement or function whose first line speaks of a warning. */
function warningsIn(file: string): string[] {
  let depth = Number.POSITIVE_INFINITY
  return readFileSync(file, 'utf8')
    .split('\n')
    .filter(line => {
      if (/^\s*(\/\/|\/?\*|$)/.test(line)) return false
      const indent = line.search(/\S/)
      if (indent < depth || (indent === depth && line[indent] !== ')'))
        depth = /warn|risks/i.test(line) ? indent : Number.POSITIVE_INFINITY
      const isSentence = /['`].*([a-z]+|\}) [a-z]+ [a-z]+ [a-z]+.*['`]/.test(line)
      return indent >= depth && isSentence
    })
}

const warnings = FOLDERS.flatMap(folder =>
  readdirSync(folder, { recursive: true }).map(name => `${folder}/${name}`),
)
  .filter(file => file.endsWith('.ts'))
  .concat(FILES)
  .flatMap(warningsIn)
const listed = [...Object.keys(LASTING), ...PASSING]

test('the list has every warning of the source, and no other', () => {
  const unlisted = warnings.filter(line => !listed.some(part => line.includes(part)))
  const unused = listed.filter(part => !warnings.some(line => line.includes(part)))
  assert.deepEqual({ unlisted, unused }, { unlisted: [], unused: [] })
})

test('each lasting state has an alert that becomes a finding', () => {
  const findings = ALERTS.filter(({ isAlertOnly }) => !isAlertOnly).map(({ name }) => name)
  for (const name of Object.values(LASTING).flat())
    assert.ok(findings.includes(`Shardglass${name}`), name)
})

test.run()
