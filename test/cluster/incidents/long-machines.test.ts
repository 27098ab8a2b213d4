// Machines, agents and certificates that fail, on a deployment.

import { MACHINE_INCIDENTS } from '../../lab/incidents/incidents-machines.ts'
import { deploymentSuite } from './suite.ts'

const test = deploymentSuite(
  'machines',
  MACHINE_INCIDENTS,
  'cause and remedy come first, and stay on the timeline',
)

test.run()
