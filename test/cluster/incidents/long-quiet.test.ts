// Starts, restarts and a repair, on a deployment.

import { ROUTINES } from '../../lab/incidents/routines.ts'
import { deploymentSuite } from './suite.ts'

const test = deploymentSuite('quiet', ROUTINES, 'routine operation raises no false alarm')

test.run()
