// Incidents of a deployment's machines, their agents and their certificates.

import { DAY_MS } from '../../../ops/machine/provision/x509.ts'
import { isAlive } from '../../../server/process/lifecycle.ts'
import { portOf } from '../../../server/shardmaster/fleet/ports.ts'
import { Child } from '../../support/cluster/child.ts'
import { until } from '../../support/cluster/cluster.ts'
import { pause } from '../chaos/command.ts'
import { type Deployment, type DeploymentIncidents, VICTIM } from './deployment.ts'
import type { Fault } from './drill.ts'

/** Long enough for every process to load the certificate, which it refuses once that has expired. */
const CERTIFICATE_MS = 12_000
/** A web server that takes the port as soon as it is free. */
const SQUATTER = `
  const server = require('node:http').createServer((_, response) => response.end('hello'))
  const listen = () => server.listen(Number(process.argv[1]), '0.0.0.0')
  server.on('error', () => { console.log('waiting'); setTimeout(listen, 20) })
  listen()
`

export const MACHINE_INCIDENTS: DeploymentIncidents = {
  'machine-dead': {
    summary: 'a machine loses its power, and no longer answers any packet',
    condition: 'ShardglassMachineSilent',
    remedy: /repair|start/i,
    symptom: 'ShardglassReplicaDown',
    cause: async site => {
      await site.network.apply(new Map([[site.host(VICTIM), [['-j', 'DROP']]]]))
      await site.kill(VICTIM)
      const repair = () => site.network.heal().then(() => site.start(VICTIM))
      return { subject: /Machine m3 is unreachable; .*all groups (serve|have a quorum)/, repair }
    },
  },
  'agent-frozen': {
    summary: "a machine's agent hangs while its replicas serve",
    condition: 'ShardglassMachineSilent',
    remedy: /restart/i,
    cause: async site => {
      site.agent(VICTIM).signal('SIGSTOP')
      return { subject: /agent.*\bm3\b/, repair: () => site.agent(VICTIM).signal('SIGCONT') }
    },
  },
  'host-frozen': {
    summary: 'a host process hangs with all of its replicas',
    condition: 'ShardglassReplicaDown',
    remedy: /suspended/,
    cause: async site => {
      const pid = site.pidOf(VICTIM, 2)
      process.kill(pid, 'SIGSTOP')
      // Its agent replaces it if the drill takes long.
      const repair = () => isAlive(pid) && process.kill(pid, 'SIGCONT')
      return { subject: /kv\d-m3 does not respond/, repair }
    },
  },
  'certificates-expired': {
    summary: 'the certificates of all machines expire',
    condition: 'ShardglassCertificateExpired',
    remedy: /--tls-dir/,
    isCritical: true,
    cause: expireCertificates,
  },
  'disk-dead': {
    summary: "every access to a machine's data disk fails",
    condition: 'ShardglassDiskFailed',
    remedy: /disk/,
    needs: ['ext4'],
    layout: { hasDisk: true },
    cause: async site => {
      await site.disk.cutPower()
      const repair = async (): Promise<void> => {
        await site.kill(VICTIM)
        await site.unmountDisk()
        await site.disk.mount()
        site.start(VICTIM)
      }
      return { subject: /\bm3\b/, repair }
    },
  },
  'port-taken': {
    summary: "another program takes a replica's port while that restarts",
    condition: 'ShardglassPortTaken',
    remedy: /program/,
    cause: takePort,
  },
  crashes: {
    summary: "a replica's host process crashes six times, and runs in between",
    condition: 'ShardglassProcessCrashing',
    remedy: /log/,
    lingers: true,
    cause: async site => {
      for (let crash = 0; crash < 6; crash++) await site.restartHost(VICTIM, 2, 'SIGKILL')
      return { subject: /kv2-m3/, repair: () => undefined }
    },
  },
}

async function expireCertificates(site: Deployment): Promise<Fault> {
  site.issueCertificates(CERTIFICATE_MS / DAY_MS)
  await pause(CERTIFICATE_MS)
  return { subject: /certificate.* expired/i, repair: () => site.issueCertificates() }
}

async function takePort(site: Deployment): Promise<Fault> {
  const program = [process.execPath, '-e', SQUATTER, `${portOf(site, 2)}`]
  const squatter = new Child('squatter').run([...site.network.enter(site.host(VICTIM)), ...program])
  await until('the other program waits for the port', () => squatter.output !== '')
  process.kill(site.pidOf(VICTIM, 2), 'SIGTERM')
  const repair = () => squatter.kill().then(() => site.agent(VICTIM).signal('SIGHUP'))
  return { subject: /kv2-m3.*port/, repair }
}
