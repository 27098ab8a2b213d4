// Broken links and a wrong clock, on a deployment.

import { NETWORK_INCIDENTS } from '../../lab/incidents/incidents-network.ts'
import { deploymentSuite } from './suite.ts'

const test = deploymentSuite(
  'network',
  NETWORK_INCIDENTS,
  'cause and remedy come first, and stay on the timeline',
)

test.run()
