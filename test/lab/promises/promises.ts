// The manual's promises of time and CPU. promises.test.ts holds this table against
// docs/concepts/guarantees.md.

export type Promised = { readonly what: string; readonly max: number; readonly unit: 'ms' | '%' }

export const PROMISES = {
  kill: { what: "pause of writes when a leader's process is killed", max: 1_000, unit: 'ms' },
  stop: { what: 'pause of writes when it is stopped by SIGTERM', max: 500, unit: 'ms' },
  freeze: { what: 'pause of writes when it freezes', max: 1_000, unit: 'ms' },
  link: { what: 'slowest operation when one link is cut', max: 3_000, unit: 'ms' },
  rollout: { what: 'slowest write while three machines restart in turn', max: 500, unit: 'ms' },
  idle: { what: 'CPU of three idle machines together, of one core', max: 35, unit: '%' },
} as const satisfies Record<string, Promised>

export type PromiseName = keyof typeof PROMISES
