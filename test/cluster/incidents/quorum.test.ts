// The incident whose diagnosis depends on no rate or duration, so that it suits a busy CI machine.

import { incidentSuite } from './suite.ts'

const test = incidentSuite(['majority-lost'])

test.run()
