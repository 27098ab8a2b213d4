// Clients that are refused, stuck or greedy, on a deployment.

import { CLIENT_INCIDENTS } from '../../lab/incidents/incidents-clients.ts'
import { deploymentSuite } from './suite.ts'

const test = deploymentSuite(
  'clients',
  CLIENT_INCIDENTS,
  'cause and remedy come first, and stay on the timeline',
)

test.run()
