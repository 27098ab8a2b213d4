// Programs that stand between etcd and its clients, and those that need one of them.

import assert from 'node:assert/strict'
import { Resolver } from 'node:dns/promises'
import { join } from 'node:path'
import { freePorts } from '../../../../ops/machine/local/ports.ts'
import {
  eventually,
  http,
  MACHINES,
  type Program,
  type ProgramRig,
} from '../../../support/etcd/program-rig.ts'
import { isUnpacked, UNPACKED, UNPACKED_ENV } from '../../../support/etcd/programs.ts'
import { ETCD, ETCDCTL, hasEtcd } from '../../../support/etcd/real-etcd.ts'
import { isInstalled } from '../../../support/languages.ts'
import { until } from '../../../support/until.ts'

const HAPROXY = 'usr/sbin/haproxy'
const TOOZ = `/usr/bin/python3 ${join(import.meta.dirname, 'tooz-member.py')}`

/** It passes TLS through, so its clients need a name that all machines have: `localhost`. */
async function startHaproxy(rig: ProgramRig, name: string) {
  const [port, statsPort] = await freePorts(2)
  const file = rig.write(
    `${name}.cfg`,
    `defaults
      timeout connect 10s
      timeout client 5m
      timeout server 5m
    listen etcd
      bind 127.0.0.1:${port}
      mode tcp
      option redispatch
      option httpchk GET /health
      default-server check check-ssl verify required ca-file ${rig.ca}
      ${rig.hosts.map((host, at) => `server machine${at + 1} ${host}`).join('\n')}
    listen stats
      bind 127.0.0.1:${statsPort}
      mode http
      stats uri /\n`,
  )
  rig.run(name, [join(UNPACKED, HAPROXY), '-db', '-f', file], UNPACKED_ENV)
  /** Waits until exactly these machines are up, and have passed their last check. */
  const untilUp = (machines: readonly number[]) =>
    eventually(`machines ${machines} are up`, async () => {
      const rows = (await http(statsPort, '/;csv')).matchAll(/^etcd,machine(\d),.*,UP,.*,L7OK,/gm)
      assert.equal(`${[...rows].map(([, number]) => number)}`, `${machines}`)
    })
  await untilUp(MACHINES)
  return { port, untilUp }
}

async function startGrpcProxy(rig: ProgramRig, name: string, { cert, key }): Promise<string> {
  const address = `127.0.0.1:${await freePorts(1)}`
  rig.run(name, [
    ...[ETCD, 'grpc-proxy', 'start', '--endpoints', rig.endpoints.join()],
    ...['--listen-addr', address, '--advertise-client-url', address],
    ...['--cacert', rig.ca, '--cert', cert, '--key', key],
  ])
  await eventually('the proxy', () => rig.shell(`${ETCDCTL} --endpoints ${address} get key`))
  return address
}

/** Uses etcdctl with these flags, and returns a probe of one watch that stays open. */
async function useEtcdctl(rig: ProgramRig, name: string, flags: readonly string[]) {
  const command = [ETCDCTL, '--command-timeout=30s', '--dial-timeout=30s', ...flags]
  const etcdctl = (words: string) => rig.shell(`${command.join(' ')} ${words}`)
  const watch = rig.run(name, [...command, 'watch', '--rev=1', 'key'])
  const probe = async (number: number) => {
    await eventually('a put', () => etcdctl(`put key value${number}`))
    await until('its event', () => watch.output.includes(`value${number}`))
  }
  await probe(0)
  assert.match(await etcdctl('get key'), /^value0$/m)
  assert.match(await etcdctl('lock job echo held'), /^held$/m)
  return probe
}

export const etcdctl: Program = {
  name: 'etcdctl',
  isPresent: () => hasEtcd('etcdctl'),
  version: rig => rig.shell(`${ETCDCTL} version`),
  async use(rig) {
    const { user, password } = await rig.keyspace('etcdctl')
    const login = ['--cacert', rig.ca, '--user', `${user}:${password}`]
    return useEtcdctl(rig, 'etcdctl', ['--endpoints', rig.endpoints.join(), ...login])
  },
}

export const haproxy: Program = {
  name: 'HAProxy',
  isPresent: () => isUnpacked(HAPROXY) && hasEtcd('HAProxy'),
  version: rig => rig.shell(`${join(UNPACKED, HAPROXY)} -v`, UNPACKED_ENV),
  async use(rig) {
    const { user, password } = await rig.keyspace('haproxy')
    const { port, untilUp } = await startHaproxy(rig, 'HAProxy')
    const login = ['--cacert', rig.ca, '--user', `${user}:${password}`]
    const flags = ['--endpoints', `https://localhost:${port}`, ...login]
    const probe = await useEtcdctl(rig, "HAProxy's client", flags)
    return async killed => {
      await untilUp(MACHINES.filter(number => number !== killed))
      await probe(killed)
    }
  },
}

export const grpcProxy: Program = {
  name: 'etcd grpc-proxy',
  isPresent: () => hasEtcd('grpc-proxy'),
  version: rig => rig.shell(`${ETCD} --version`),
  async use(rig) {
    const address = await startGrpcProxy(rig, 'etcd grpc-proxy', await rig.keyspace('proxy'))
    return useEtcdctl(rig, "etcd grpc-proxy's client", ['--endpoints', address])
  },
}

export const tooz: Program = {
  name: 'tooz',
  isPresent: () => isUnpacked('usr/lib/python3/dist-packages/tooz') && isUnpacked(HAPROXY),
  version: rig => rig.shell(`cd ${UNPACKED_ENV.PYTHONPATH}; ls -d tooz-*`),
  async use(rig) {
    const { cert, key, untilRenewed } = await rig.keyspace('tooz')
    const { port } = await startHaproxy(rig, "tooz's HAProxy")
    const options = `timeout=20&ca_cert=${rig.ca}&cert_cert=${cert}&cert_key=${key}`
    // Its driver for the JSON gateway does not load with Debian 12's etcd3gw.
    const TOOZ_URL = `etcd3://localhost:${port}?${options}`
    const variables = { ...UNPACKED_ENV, TOOZ_URL }
    const holder = rig.run('tooz', [...TOOZ.split(' '), 'holder'], variables)
    await eventually('the lock', async () => assert.match(holder.output, /locked: True/))
    const probe = async () => {
      await untilRenewed(/locks.*job/)
      const seen = await eventually('a rival', () => rig.shell(`${TOOZ} rival`, variables))
      assert.match(seen, /members: .*holder.* locked: False/)
    }
    await probe()
    return probe
  },
}

export const coreDns: Program = {
  name: 'CoreDNS',
  isPresent: () => isInstalled('coredns') && hasEtcd('CoreDNS'),
  version: rig => rig.shell('coredns -version'),
  async use(rig) {
    const keyspace = await rig.keyspace('dns')
    const proxy = await startGrpcProxy(rig, "CoreDNS's proxy", keyspace)
    // A UDP port of `freePorts` is taken on 127.0.0.1, as its reservation.
    const [port] = await freePorts(1)
    const zone = `test:${port} {\n bind 127.0.0.2\n etcd {\n endpoint http://${proxy}\n }\n errors\n}`
    rig.run('CoreDNS', ['coredns', '-conf', rig.write('Corefile', zone)])
    const resolver = new Resolver()
    resolver.setServers([`127.0.0.2:${port}`])
    const probe = async (number: number) => {
      const host = `127.1.1.${number}`
      await keyspace.put(`/skydns/test/host${number}`, JSON.stringify({ host }))
      const found = await eventually('the record', () => resolver.resolve4(`host${number}.test`))
      assert.deepEqual(found, [host])
    }
    await probe(0)
    return probe
  },
}

export const traefik: Program = {
  name: 'Traefik',
  isPresent: () => isInstalled('traefik'),
  version: rig => rig.shell('traefik version'),
  async use(rig) {
    const { user, password, put } = await rig.keyspace('traefik')
    const [port] = await freePorts(1)
    const settings = {
      global: { checkNewVersion: false, sendAnonymousUsage: false },
      entryPoints: { web: { address: `127.0.0.1:${port}` } },
      ping: { manualRouting: true },
      providers: { etcd: { endpoints: rig.hosts, username: user, password, tls: { ca: rig.ca } } },
    }
    const file = rig.write('traefik.yml', JSON.stringify(settings))
    rig.run('Traefik', ['traefik', `--configFile=${file}`])
    const probe = async (number: number) => {
      await put('traefik/http/routers/only/service', 'ping@internal')
      await put('traefik/http/routers/only/rule', `Path(\`/route${number}\`)`)
      assert.equal(await eventually('the route', () => http(port, `/route${number}`)), 'OK')
    }
    await probe(0)
    return probe
  },
}
