// Importing this seeds Math.random, from which the product draws its backoffs and election timeouts.
// The runner preloads it for every test file, so that jitter alone never decides a run in CI.

import { Random } from './random.ts'

const random = new Random(Number(process.env.JITTER_SEED ?? 0), 'jitter')
Math.random = () => random.next()
