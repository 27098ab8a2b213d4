// A process that holds several of a machine's shardkv replicas. Only the machine's agent starts it,
// in the machine's folder, and sends it a plan (agent/host-protocol.ts).

import { once } from 'node:events'
import { parseFlags } from '../server/process/flags.ts'
import { Refusal, type Running, runProcess, STOP_MS_MAX } from '../server/process/lifecycle.ts'
import { lend } from '../server/process/listening-socket.ts'
import { NodeRun } from '../server/runtime/node-run.ts'
import { nameOf } from '../server/runtime/options.ts'
import { urlAt } from '../server/shardmaster/fleet/ports.ts'
import { startTls } from '../server/tls/process-tls.ts'
import { TLS_FLAGS } from '../server/tls/tls-flags.ts'
import { FILES, readMachineFile } from './machine/agent/folder.ts'
import {
  API_DRAIN,
  HOST_PROTOCOL,
  type HostMessage,
  type HostOrder,
} from './machine/agent/host-protocol.ts'
import { MachineApi } from './machine/host/api-start.ts'
import { ReplicaHost } from './machine/host/replica-host.ts'

/** The agent may have gone, which the `disconnect` event handles. */
function send(message: HostMessage): void {
  process.send?.(message, () => undefined)
}

async function start(run: NodeRun): Promise<Running> {
  if (!process.connected) throw new Refusal('a host needs its agent: use shardglass serve')
  // Stop at once, so that the next agent finds the ports and the directories free.
  void once(process, 'disconnect').then(() => process.kill(process.pid, 'SIGTERM'))
  const machine = readMachineFile('.')
  const files = ['--tls-cert', FILES.tlsCert, '--tls-key', FILES.tlsKey, '--tls-ca', FILES.tlsCa]
  const tls = { ...parseFlags('start-host', TLS_FLAGS, files), peers: [urlAt(machine, 'agent')] }
  await startTls(tls, { isPeer: true, host: machine.host }, run)
  const host = new ReplicaHost(run, message =>
    send(
      message.type === 'report'
        ? { ...message, isApiPortClosed: api.isClosed, relayed: api.relayed }
        : message,
    ),
  )
  const api: MachineApi = new MachineApi(host.host)
  process.on('message', (order: HostOrder) => {
    if (order.plan !== undefined) api.follow(order.plan)
    const socket = order.wantsApiSocket ? api.socket : null
    if (socket !== null) lend(socket, { type: 'apiSocket' } satisfies HostMessage)
    host.obey(order)
  })
  send({ type: 'hello', protocol: HOST_PROTOCOL })
  const stop = async (): Promise<void> => {
    if (api.socket !== null) send({ type: 'apiSocket' })
    if (process.connected) await api.drain(API_DRAIN)
    await Promise.all([api.stop(), host.stop()])
  }
  return { stop }
}

await runProcess(nameOf(process.argv, 'host'), lifecycle => new NodeRun(lifecycle).start(start), {
  stopMsMax: API_DRAIN.maxMs + STOP_MS_MAX,
})
