// The seeded random generator of tests, shared with the chaos runner.

export { Random } from '../lab/history/random.ts'
