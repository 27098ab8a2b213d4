// The Helm release `kv`, and what its admin does with it.

import { deepEqual } from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import type { MachineView } from '../../../../server/shardmaster/fleet/view.ts'
import { apply, list } from '../rig/api.ts'
import { NAMESPACE } from '../rig/kubernetes.ts'
import { eventually, run } from '../rig/programs.ts'
import { BUCKET_ENV } from './bucket.ts'
import { ISSUER_CA, issueCertificate, TLS_SECRET } from './issuer.ts'

export const SERVICE_URL = `https://kv.${NAMESPACE}.svc.cluster.local:4200`

export type Pod = {
  readonly name: string
  readonly uid: string
  readonly isRunning: boolean
  readonly isReady: boolean
  readonly restarts: number
}

export function machineName(pod: string): string {
  return `${pod}.kv-peers.${NAMESPACE}.svc.cluster.local`
}

export class Release {
  ca = ''
  private adminToken = ''
  private values = {
    replicas: 3,
    image: { repository: 'localhost/shardglass', tag: 'drill' },
    resources: { requests: { cpu: '300m' }, limits: { memory: '1Gi' } },
    spread: { nodes: 'preferred' },
    monitoring: { grafana: true },
  }

  /** Starts the pod that stands for the admin's own computer. */
  async startWorkstation(): Promise<void> {
    const env = {
      ...BUCKET_ENV,
      SHARDGLASS_SHARDMASTERS: SERVICE_URL,
      SHARDGLASS_TOKEN_FILE: 'prod/admin.token',
      SHARDGLASS_TLS_CA: 'prod/ca.crt',
    }
    const container = {
      name: 'workstation',
      image: 'localhost/shardglass:drill',
      command: ['sleep', 'infinity'],
      env: Object.entries(env).map(([name, value]) => ({ name, value })),
      resources: { requests: { cpu: '200m' } },
      securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } },
    }
    const securityContext = { runAsNonRoot: true, seccompProfile: { type: 'RuntimeDefault' } }
    await apply('Pod', 'workstation', { spec: { securityContext, containers: [container] } })
    await run('kubectl wait --for condition=Ready pod/workstation --timeout 2m')
  }

  onWorkstation(command: string, input = ''): Promise<string> {
    return run(`kubectl exec -i workstation -- ${command}`, input)
  }

  async makeSecret(): Promise<void> {
    await this.onWorkstation('shardglass secret --out prod')
    writeFileSync('cluster.secret', await this.onWorkstation('cat prod/cluster.secret'))
    this.adminToken = await this.onWorkstation('cat prod/admin.token')
    this.ca = await this.onWorkstation('cat prod/ca.crt')
  }

  async useIssuer(): Promise<void> {
    await issueCertificate()
    this.ca = readFileSync(ISSUER_CA, 'utf8')
    await this.onWorkstation('tee prod/ca.crt', this.ca)
    Object.assign(this.values, { tls: { secretName: TLS_SECRET } })
  }

  /** Installs or upgrades the chart. The changes stay for later calls. */
  async apply(changes: object = {}): Promise<void> {
    const values = JSON.stringify(Object.assign(this.values, changes))
    await run(
      'helm upgrade --install kv chart.tgz --values - --set-file secret.value=cluster.secret',
      values,
    )
  }

  /** Runs shardctl on the workstation, which is given only the Service's address. */
  shardctl(command: string): Promise<string> {
    return this.onWorkstation(`shardctl ${command}`)
  }

  /** Runs shardctl in the first pod, which need not be ready. */
  shardadmin(command: string): Promise<string> {
    return run(`kubectl exec -i kv-0 -- shardadmin ${command}`, this.adminToken)
  }

  async createToken(name: string, role: string): Promise<string> {
    return (await this.shardctl(`token create ${name} --role ${role}`)).trim()
  }

  async machines(): Promise<readonly MachineView[]> {
    const { machines } = JSON.parse(await this.shardctl('machine list --json'))
    return machines.filter(({ state }) => state !== 'retired')
  }

  /** The machines' pods, by name. */
  async pods(): Promise<readonly Pod[]> {
    const pods = await list('/api/v1/pods?labelSelector=app.kubernetes.io/component=machine')
    return pods.map(({ metadata: { name, uid, deletionTimestamp }, status }) => {
      const [container] = status.containerStatuses ?? []
      const isRunning = deletionTimestamp === undefined && container?.state.running !== undefined
      return {
        name,
        uid,
        isRunning,
        isReady: isRunning && container.ready,
        restarts: container?.restartCount ?? 0,
      }
    })
  }

  async untilAll(state: 'isRunning' | 'isReady'): Promise<void> {
    await eventually(async () => {
      const states = (await this.pods()).map(pod => pod[state])
      deepEqual(states, Array(this.values.replicas).fill(true), `the pods' ${state}: ${states}`)
    })
  }

  /** Waits until the controller has nothing left to do. */
  async untilSettled(): Promise<void> {
    await this.untilAll('isReady')
    await eventually(async () =>
      deepEqual(JSON.parse(await this.shardctl('machine list --json')).work, []),
    )
  }
}
