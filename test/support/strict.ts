// Importing this turns on the core's strict assertions in this process. The runner preloads it for
// every test file, and the simulation imports it.

import { enableStrictAssertions } from '../../server/base/assert.ts'

enableStrictAssertions()
