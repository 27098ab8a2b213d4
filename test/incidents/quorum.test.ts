// The incident whose diagnosis depends on no rate or duration, so that it suits a busy CI machine.

import { testIncidents } from './suite.ts'

testIncidents(['majority-lost'])
