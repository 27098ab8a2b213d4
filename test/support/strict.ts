// Importing this turns on the core's strict assertions in this process. The runner preloads it for
// every test file, and the simulation imports it. Benchmarks measure the core as it ships.

import { enableStrictAssertions } from '../../server/base/assert.ts'

if (process.env.BENCHMARK !== '1') enableStrictAssertions()
