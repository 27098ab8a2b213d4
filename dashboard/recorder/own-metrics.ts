// `GET /metrics` of the dashboard: the prober's results and the recorder's state.

import { type Auth, type Caller, type Role, roleProblem } from '../../server/http/gate/auth.ts'
import { problem, problemResponse } from '../../server/http/gate/problem.ts'
import {
  createRegistry,
  type MetricRegistry,
} from '../../server/telemetry/metrics/metric-registry.ts'
import { by } from '../../server/telemetry/metrics/metric-sources.ts'
import type { Probe, Prober } from './prober.ts'
import type { Recorder } from './recorder.ts'

export type OwnFacts = {
  readonly nowMs: () => number
  readonly advertise: string
  /** How many other dashboards are listed, but not copied from. */
  readonly uncopied: () => number
}

export function ownMetrics(
  prober: Prober,
  recorder: Recorder,
  { nowMs, advertise, uncopied }: OwnFacts,
): MetricRegistry {
  const perGroup = (read: (probe: Probe) => number | null) => () => {
    const values = [...prober.results].flatMap(([gid, probe]) => {
      const value = read(probe)
      return value === null ? [] : [[gid, value] as const]
    })
    return by('probed_group', values)
  }
  const sources = {
    probes_total: () =>
      [...prober.results].flatMap(([gid, { counts }]) =>
        Object.entries(counts).map(([result, value]) => ({
          labels: { probed_group: String(gid), result },
          value,
        })),
      ),
    probe_success: perGroup(({ error }) => Number(error === null)),
    probe_duration_seconds: perGroup(({ ms }) => (ms === null ? null : ms / 1000)),
    probe_failing_seconds: perGroup(({ failingSince: since }) =>
      since === null ? 0 : (nowMs() - since) / 1000,
    ),
    recorder_is_recording: () => Number(recorder.problem === null),
    recorder_bytes: () => recorder.bytes,
    recorder_is_standby: () => Number(recorder.isStandby),
    recorder_uncopied_dashboards: uncopied,
    dashboard_info: () => [{ labels: { url: advertise }, value: 1 }],
  }
  return createRegistry('dashboard', sources, { isBare: true })
}

/** Null if the caller has a bearer token with the role, and without a prefix. */
export function refusalOfBearer(auth: Auth, caller: Caller, role: Role): Response | null {
  const grant = auth.authenticate(caller)
  const restricted = () => problem('forbidden', 'the token is restricted to a key prefix')
  const refusal =
    'code' in grant ? grant : grant.rights === null ? roleProblem(grant, role) : restricted()
  if (refusal === null) return null
  const { status, headers, body } = problemResponse(refusal, false)
  const response = new Response(body, { status })
  for (let index = 0; index < headers.length; index += 2) {
    response.headers.set(headers[index] ?? '', headers[index + 1] ?? '')
  }
  return response
}
