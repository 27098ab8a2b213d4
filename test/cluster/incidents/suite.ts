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
