// The processes of a machine without an agent, as a Procfile and as systemd units. Paths are
// relative to the machine's folder, so both find the same data.

import { isIP } from 'node:net'
import { GROUP_SERVERS_MAX } from '../../../server/base/limits.ts'
import { formatHostPort } from '../../../server/process/flag-values.ts'
import { type Listener, portOf, urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import { processName } from '../../views/names.ts'
import { GENERATED } from '../machine-files.ts'
import { groupUrls, serviceUrl, type UnmanagedMachine, type UnmanagedPlan } from '../plan.ts'

type Flags = Readonly<Record<string, string | number | true>>
type Process = { readonly name: string; readonly program: string; readonly flags: Flags }

const CREDENTIALS = {
  'tokens-file': 'tokens.json',
  'peer-token-file': 'peer.token',
  'tls-cert': 'tls/node.crt',
  'tls-key': 'tls/node.key',
  'tls-ca': 'tls/ca.crt',
}

function processesOf(
  plan: UnmanagedPlan,
  { host, replicas }: UnmanagedMachine,
): readonly Process[] {
  const common = (name: string, listener: Listener): Flags => ({
    listen: formatHostPort({ host: plan.bind ?? bindAddress(host), port: portOf(plan, listener) }),
    data: `data/${name}`,
    ...CREDENTIALS,
  })
  const archive = serviceUrl(plan, 'archive')
  const nodes = replicas.map(replica => {
    const { gid } = replica
    const name = gid === 0 ? 'shardmaster' : `kv${gid}`
    const flags = {
      cluster: plan.cluster,
      name: processName(gid, host),
      ...membership(plan, replica),
      advertise: urlAt({ host, basePort: plan.basePort }, gid),
      archive,
      ...common(name, gid),
    }
    return { name, program: gid === 0 ? 'shardmaster' : 'shardkv', flags }
  })
  if (host !== plan.machines[0]?.host) return nodes
  const shardmasters = groupUrls(plan, 0).join()
  const service = (name: 'archive' | 'dashboard', flags: Flags): Process => {
    return { name, program: name, flags: { shardmasters, ...flags, ...common(name, name) } }
  }
  const advertise = serviceUrl(plan, 'dashboard')
  return [...nodes, service('archive', {}), service('dashboard', { advertise, archive })]
}

/** Path in the machine's folder → content. */
export function unmanagedFiles(
  plan: UnmanagedPlan,
  machine: UnmanagedMachine,
): Record<string, string> {
  const processes = processesOf(plan, machine)
  const lines = processes.map(
    one =>
      `${one.name}: exec "\${SHARDGLASS:-shardglass}" supervise ${one.name} ${words(one).join(' ')}\n`,
  )
  return {
    Procfile: GENERATED + lines.join(''),
    'systemd/shardglass.target': targetUnit(processes),
    ...Object.fromEntries(processes.map(one => [`systemd/${unitName(one)}`, serviceUnit(one)])),
  }
}

/** Many machines resolve their own name to a loopback address, which others cannot reach. */
function bindAddress(host: string): string {
  return isIP(host) !== 0 || host === 'localhost' ? host : '0.0.0.0'
}

function membership(
  plan: UnmanagedPlan,
  { gid, id, bootstrap }: UnmanagedMachine['replicas'][number],
): Flags {
  // Any host is safe: a node sends its token only to a server with a certificate of the cluster.
  const group: Flags = gid === 0 ? { shards: plan.shards, 'join-hosts': '*' } : { gid }
  const own = { ...group, ...(id !== null && { replica: id }) }
  if (bootstrap === null)
    return { ...own, join: groupUrls(plan, 0).slice(0, GROUP_SERVERS_MAX).join() }
  const peers = withIds(bootstrap.peers)
  if (gid === 0) return { ...own, peers }
  return { ...own, peers, shardmasters: withIds(bootstrap.shardmasters), 'auto-join': true }
}

function withIds(urls: readonly string[]): string {
  return urls.flatMap((url, id) => (url === '' ? [] : [`${id}=${url}`])).join()
}

/** Quotes in the syntax that sh and systemd share. */
function words({ program, flags }: Process): readonly string[] {
  const given = Object.entries(flags).map(([name, value]) => {
    if (value === true) return `--${name}`
    return /^[\w.,:/=-]+$/.test(String(value)) ? `--${name} ${value}` : `--${name} '${value}'`
  })
  return [program, ...given]
}

function unitName({ name }: Process): string {
  return `shardglass-${name}.service`
}

function targetUnit(processes: readonly Process[]): string {
  return `${GENERATED}[Unit]
Description=Shardglass
Wants=${processes.map(unitName).join(' ')}

[Install]
WantedBy=multi-user.target
`
}

function serviceUnit(process: Process): string {
  return `${GENERATED}[Unit]
Description=Shardglass ${process.name}
PartOf=shardglass.target
Wants=network-online.target
After=network-online.target
RequiresMountsFor=/var/lib/shardglass/data
StartLimitIntervalSec=0

[Service]
User=shardglass
StateDirectory=shardglass
StateDirectoryMode=0700
WorkingDirectory=/var/lib/shardglass
EnvironmentFile=-/var/lib/shardglass/.env
ExecStart=/usr/bin/env shardglass ${words(process).join(' \\\n  ')}
ExecReload=/bin/kill -HUP $MAINPID
SyslogIdentifier=shardglass-${process.name}
Restart=always
RestartSec=1
TimeoutStopSec=10
LimitNOFILE=65536
NoNewPrivileges=yes
PrivateTmp=yes
ProtectSystem=strict
`
}
