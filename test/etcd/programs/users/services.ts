// Services that keep their data in etcd, and kubeadm.

import assert from 'node:assert/strict'
import { copyFileSync, rmSync } from 'node:fs'
import { freePorts } from '../../../../ops/machine/local/ports.ts'
import {
  eventually,
  http,
  type Program,
  type ProgramRig,
} from '../../../support/etcd/program-rig.ts'
import { isInstalled } from '../../../support/languages.ts'

/** A path of this many bytes, in parts that are short enough for a file's name. */
function longPath(bytes: number): string {
  return `${'n'.repeat(199)}/`.repeat(10).slice(0, bytes)
}

export const kubeadm: Program = {
  name: 'kubeadm',
  isPresent: () => isInstalled('kubeadm'),
  version: rig => rig.shell('kubeadm version -o short'),
  async use(rig) {
    const { cert, key } = await rig.keyspace('kubeadm')
    // kubeadm refuses a node that has only loopback addresses. The network is this test's own.
    const advertiseAddress = '192.0.2.1'
    await rig.shell(`ip address add ${advertiseAddress}/32 dev lo`)
    const apiVersion = 'kubeadm.k8s.io/v1beta4'
    const init = {
      apiVersion,
      kind: 'InitConfiguration',
      localAPIEndpoint: { advertiseAddress },
      nodeRegistration: {
        name: 'localhost',
        criSocket: `unix://${rig.folder}/no-runtime.sock`,
        imagePullPolicy: 'Never',
      },
    }
    const cluster = {
      apiVersion,
      kind: 'ClusterConfiguration',
      // Without it, kubeadm asks the internet for the latest.
      kubernetesVersion: (await kubeadm.version(rig)).trim(),
      etcd: {
        external: { endpoints: rig.endpoints, caFile: rig.ca, certFile: cert, keyFile: key },
      },
    }
    const documents = [init, cluster].map(one => `---\n${JSON.stringify(one)}\n`)
    const file = rig.write('kubeadm.yml', documents.join(''))
    // This is no node, so other checks fail. With an empty PATH, they run no kubelet or modprobe.
    const preflight = `init phase preflight --dry-run --ignore-preflight-errors all -v 1`
    const output = await rig.shell(
      `program=$(command -v kubeadm); PATH= $program ${preflight} --config ${file}`,
      { KUBEADM_INIT_DRYRUN_DIR: rig.folder },
    )
    assert.match(output, /validating the external etcd version/)
    assert.doesNotMatch(output, /ExternalEtcd/)
  },
}

async function startVault(rig: ProgramRig, { user, password }) {
  const [port, clusterPort] = await freePorts(2)
  const [address, cluster_address] = [port, clusterPort].map(one => `127.0.0.1:${one}`)
  const etcd = { address: rig.endpoints.join(), username: user, password, tls_ca_file: rig.ca }
  const settings = {
    storage: { etcd: { ...etcd, ha_enabled: 'true' } },
    listener: { tcp: { address, cluster_address, tls_disable: true } },
    api_addr: `http://${address}`,
    cluster_addr: `https://${cluster_address}`,
    disable_mlock: true,
    disable_cache: true,
  }
  const file = rig.write(`vault-${port}.json`, JSON.stringify(settings))
  const child = rig.run('Vault', ['vault', 'server', '-config', file])
  const api = async (path: string, json?: object, token = '') => {
    const request = json && { method: 'POST', body: JSON.stringify(json) }
    const headers = { 'x-vault-token': token }
    return JSON.parse((await http(port, `/v1/${path}`, { ...request, headers })) || '{}')
  }
  await eventually('the start', () => api('sys/seal-status'))
  return { child, api }
}

export const vault: Program = {
  name: 'Vault',
  isPresent: () => isInstalled('vault'),
  version: rig => rig.shell('vault version'),
  async use(rig) {
    const keyspace = await rig.keyspace('vault')
    const [first, second] = await Promise.all([0, 1].map(() => startVault(rig, keyspace)))
    const shares = { secret_shares: 1, secret_threshold: 1 }
    const { keys, root_token: token } = await first.api('sys/init', shares)
    await first.api('sys/unseal', { key: keys[0] })
    await eventually('an active node', () => first.api('sys/health'))
    await second.api('sys/unseal', { key: keys[0] })
    await first.api('sys/mounts/kv', { type: 'kv' }, token)
    const path = `kv/${longPath(1_415)}`
    await first.api(path, { number: -1 }, token)
    assert.equal((await second.api('sys/leader')).is_self, false)

    await first.child.kill()
    await eventually('the takeover', () => second.api('sys/health'))
    const read = () => eventually('a read', () => second.api(path, undefined, token))
    assert.deepEqual((await read()).data, { number: -1 })
    return async number => {
      await eventually('a write', () => second.api(path, { number }, token))
      assert.deepEqual((await read()).data, { number })
    }
  },
}

export const seaweedFs: Program = {
  name: 'SeaweedFS',
  isPresent: () => isInstalled('weed'),
  version: rig => rig.shell('weed version'),
  async use(rig) {
    const { user, password, find } = await rig.keyspace('seaweedfs')
    const ports = await freePorts(4, { from: 3_000 })
    const [s3, filer, master, volume] = ports
    const etcd = { enabled: true, servers: rig.hosts.join(), username: user, password }
    const lines = Object.entries({ ...etcd, key_prefix: 'seaweedfs.', tls_ca_file: rig.ca })
    const toml = lines.map(([name, value]) => `${name} = ${JSON.stringify(value)}`)
    rig.write('filer.toml', ['[etcd]', ...toml].join('\n'))
    rig.write(
      's3.json',
      JSON.stringify({ identities: [{ name: 'anonymous', actions: ['Admin'] }] }),
    )
    const command = `weed -logtostderr server -dir . -ip 127.0.0.1 -master.peers none
      -master.telemetry=false -master.volumeSizeLimitMB 16 -volume.max 40 -s3 -s3.port.iceberg 0
      -s3.port ${s3} -filer.port ${filer} -master.port ${master} -volume.port ${volume}
      -s3.config s3.json -s3.localSocket s3.socket -filer.localSocket filer.socket`
    rig.run('SeaweedFS', command.split(/\s+/), { AWS_EC2_METADATA_DISABLED: 'true' })
    process.once('exit', () => {
      for (const [at, part] of ['s3', 'filer', 'master', 'volume'].entries())
        rmSync(`/tmp/seaweedfs-${part}-grpc-${ports[at] + 10_000}.sock`, { force: true })
    })
    await eventually('a bucket', () => http(s3, '/bucket', { method: 'PUT' }))
    const probe = async (number: number) => {
      // S3 allows names of 1,024 bytes.
      const name = `${longPath(1_023)}${number}`
      await eventually('a put', () => http(s3, `/bucket/${name}`, { method: 'PUT', body: 'x' }))
      assert.equal(await eventually('a get', () => http(s3, `/bucket/${name}`)), 'x')
      assert.ok((await eventually('a list', () => http(s3, '/bucket?list-type=2'))).includes(name))
      assert.ok((await find(RegExp(`n${number}$`))).some(({ key }) => key.length > 1_024))
    }
    await probe(0)
    return probe
  },
}

export const minio: Program = {
  name: 'MinIO',
  isPresent: () => isInstalled('minio'),
  version: async rig => (await rig.shell('minio --version')).replaceAll('-', '.'),
  async use(rig) {
    const { cert, key, find } = await rig.keyspace('minio')
    copyFileSync(rig.ca, rig.write('.minio/certs/CAs/etcd.crt', ''))
    const variables = {
      MINIO_ETCD_ENDPOINTS: rig.endpoints.join(),
      MINIO_ETCD_CLIENT_CERT: cert,
      MINIO_ETCD_CLIENT_CERT_KEY: key,
      MINIO_ROOT_USER: 'admin',
      MINIO_ROOT_PASSWORD: 'password',
      MINIO_UPDATE: 'off',
      MINIO_BROWSER: 'off',
    }
    const [one, other] = (await freePorts(2)).map(port => {
      const address = `127.0.0.1:${port}`
      rig.run('MinIO', ['minio', 'server', '--address', address, `minio-${port}`], variables)
      return `http://${address}/`
    })
    const signed = (service: string, words: string) =>
      eventually(`a call of ${service}`, () =>
        rig.shell(
          `curl -sS -m 30 --fail-with-body --aws-sigv4 aws:amz:us-east-1:${service} ${words}`,
        ),
      )
    // The two servers share nothing but etcd, so credentials of one reach the other through it.
    const probe = async () => {
      const form = '-d Action=AssumeRole -d Version=2011-06-15'
      const issued = await signed('sts', `-u admin:password ${form} ${one}`)
      const field = (name: string) => RegExp(`<${name}>(.*?)<`).exec(issued)[1]
      assert.equal((await find(RegExp(`${field('AccessKeyId')}/identity`))).length, 1)
      const login = `-u ${field('AccessKeyId')}:${field('SecretAccessKey')}`
      const token = `-H x-amz-security-token:${field('SessionToken')}`
      const unsigned = '-H x-amz-content-sha256:UNSIGNED-PAYLOAD'
      assert.match(await signed('s3', `${login} ${token} ${unsigned} ${other}`), /ListAllMyBuckets/)
    }
    await probe()
    return probe
  },
}
