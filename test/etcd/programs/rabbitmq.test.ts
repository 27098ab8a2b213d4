// RabbitMQ's peer discovery, whose Erlang client calls gRPC's health service and etcd's Lock.

import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { chmodSync, realpathSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { freePorts } from '../../../ops/machine/local/ports.ts'
import { type Program, type ProgramRig, suiteOf } from '../../support/etcd/program-rig.ts'
import { isInstalled } from '../../support/languages.ts'
import { until } from '../../support/until.ts'

/** Only on loopback, and with one scheduler that does not spin while it is idle. */
const ERLANG_FLAGS = [
  '-start_epmd false -kernel inet_dist_use_interface {127,0,0,1}',
  '+S 1 +sbwt none +sbwtdcpu none +sbwtdio none',
].join(' ')

/** conda-forge's scripts of RabbitMQ need its Erlang, which lies beside them. */
async function rabbitVariables(rig: ProgramRig) {
  const wrapper = realpathSync((await rig.shell('command -v rabbitmq-server')).trim())
  const scripts = dirname(wrapper)
  return { PATH: [scripts, join(scripts, '../../../bin'), process.env.PATH].join(':') }
}

const rabbitMq: Program = {
  name: 'RabbitMQ',
  isPresent: () => isInstalled('rabbitmq-server'),
  // `rabbitmqctl version` would leave an epmd running.
  version: rig =>
    rig.shell('cd $(dirname $(realpath $(command -v rabbitmq-server)))/../plugins; ls -d rabbit-*'),
  async use(rig) {
    const { user, password, untilRenewed } = await rig.keyspace('rabbitmq')
    const [epmdPort, cliPort, ...ports] = await freePorts(4)
    const etcd = {
      ...Object.fromEntries(rig.hosts.map((host, at) => [`endpoints.${at + 1}`, host])),
      username: user,
      password,
      node_ttl: 15,
      'ssl_options.cacertfile': rig.ca,
      'ssl_options.verify': 'verify_peer',
    }
    const settings = [
      'listeners.tcp = none',
      'log.console.level = notice',
      'distribution.listener.interface = 127.0.0.1',
      'cluster_formation.peer_discovery_backend = etcd',
      ...Object.entries(etcd).map(([name, value]) => `cluster_formation.etcd.${name} = ${value}`),
    ]
    const variables = {
      ...(await rabbitVariables(rig)),
      ERL_EPMD_ADDRESS: '127.0.0.1',
      ERL_EPMD_PORT: `${epmdPort}`,
      ERL_FLAGS: ERLANG_FLAGS,
      RABBITMQ_CTL_ERL_ARGS: ERLANG_FLAGS,
      RABBITMQ_CTL_DIST_PORT_MIN: `${cliPort}`,
      RABBITMQ_CTL_DIST_PORT_MAX: `${cliPort}`,
      RABBITMQ_CONFIG_FILE: rig.write('rabbitmq.conf', `${settings.join('\n')}\n`),
      RABBITMQ_ENABLED_PLUGINS_FILE: rig.write('plugins', '[rabbitmq_peer_discovery_etcd].'),
      RABBITMQ_MNESIA_BASE: join(rig.folder, 'rabbitmq'),
      RABBITMQ_LOG_BASE: join(rig.folder, 'rabbitmq'),
      RABBITMQ_LOGS: '-',
      // The script then becomes the node, instead of its parent, so a kill reaches the node.
      RUNNING_UNDER_SYSTEMD: 'true',
    }
    chmodSync(rig.write('.erlang.cookie', randomUUID()), 0o400)
    rig.run("RabbitMQ's epmd", ['epmd'], variables)
    const nodes = ports.map((port, at) => {
      const own = { RABBITMQ_NODENAME: `node${at}@localhost`, RABBITMQ_DIST_PORT: `${port}` }
      return rig.run('RabbitMQ', ['rabbitmq-server'], { ...variables, ...own })
    })
    await until('the start', () => {
      assert.ok(nodes.every(node => node.isRunning))
      return nodes.every(({ output }) => output.includes('completed with'))
    })
    const probe = async () => {
      await Promise.all([/nodes\/node0/, /nodes\/node1/].map(untilRenewed))
      const command = 'rabbitmqctl -n node0@localhost cluster_status --formatter json'
      assert.match(await rig.shell(command, variables), /"running_nodes":\["node[^"]+","node/)
    }
    await probe()
    return probe
  },
}

const test = suiteOf('RabbitMQ', [rabbitMq])

test.run()
