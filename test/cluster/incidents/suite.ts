// Runs incidents through the lab command, whose checks are in test/lab/incidents/drill.ts. How long the
// diagnosis takes is not judged here.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { chaosProgram } from '../../support/cluster/chaos-program.ts'

const UNTIMED = ['--within', 'Infinity', '--timeout', '180']

export function incidentSuite(names: readonly string[]) {
  const test = suite('incidents')
  for (const name of names) {
    test(`${name}: cause and remedy come first, and stay on the timeline`, async () => {
      const output = await chaosProgram('../incidents/run-incident', [name, ...UNTIMED])
      if (output !== null) assert.match(output, new RegExp(`^${name} .* ok$`, 'm'))
    })
  }
  return test
}

/** Runs a set of the lab command in one go, so that its members share a deployment. */
export function deploymentSuite(set: string, members: object, claim: string) {
  const test = suite('incidents on a deployment')
  test(`${set}: ${claim}`, async () => {
    const args = [set, ...UNTIMED, '--minutes', '1', '--logs']
    const output = await chaosProgram('../incidents/run-incident', args)
    if (output === null) return
    for (const name of Object.keys(members))
      assert.match(output, new RegExp(`^${name} .* ok$`, 'm'))
  })
  return test
}
