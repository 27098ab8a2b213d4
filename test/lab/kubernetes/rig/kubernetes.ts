// Starts a Kubernetes of one node in the sandbox, with its files in the current folder.

import type { ChildProcess } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { runAddOns } from './add-ons.ts'
import { API_TOKEN, API_URL, NODE_IP } from './api.ts'
import { requireSandbox } from './identity.ts'
import { eventually, run, start } from './programs.ts'
import { ownCgroups } from './sandbox.ts'

/** Long enough for the pods' names to exceed the 64 characters of a certificate's common name. */
export const NAMESPACE = 'shardglass-drill-with-a-long-namespace'
export const ZONE = 'zone-a'
export const ETCD_URL = 'http://127.0.0.1:2379'

export type ControlPlane = { readonly etcd: ChildProcess; readonly apiServer: ChildProcess }

const POD_NETWORK = '10.88.0.0/16'
const SERVICE_NETWORK = '10.96.0.0/16'
const RUNTIME_SOCKET = '/run/lab/containerd.sock'
const KUBECONFIG = '.kube/config'

/** `tools` is the folder of install.sh and images.sh. */
export async function startKubernetes(
  tools: string,
  images: readonly string[],
): Promise<ControlPlane> {
  requireSandbox()
  await mountFileSystems(tools)
  await createNetwork()
  const [controlPlane] = await Promise.all([startControlPlane(), startRuntime(tools, images)])
  await startNode()
  void runAddOns()
  await run(`kubectl create namespace ${NAMESPACE}`)
  await run(`kubectl label namespace ${NAMESPACE} pod-security.kubernetes.io/enforce=restricted`)
  await eventually(() => run('kubectl get serviceaccount default'))
  return controlPlane
}

/** `store` holds its flags for etcd. Resolves once it is ready. */
export async function startApiServer(store: string): Promise<ChildProcess> {
  const server =
    start(`kube-apiserver ${store} --bind-address ${NODE_IP} --advertise-address ${NODE_IP}
    --tls-cert-file api.crt --tls-private-key-file api.key
    --token-auth-file tokens.csv --authorization-mode RBAC --service-account-issuer ${API_URL}
    --service-account-key-file api.crt --service-account-signing-key-file api.key
    --service-cluster-ip-range ${SERVICE_NETWORK} --kubelet-preferred-address-types InternalIP
    --feature-gates PodTopologyLabelsAdmission=true`)
  await eventually(() => run('kubectl get --raw /readyz'))
  return server
}

async function mountFileSystems(tools: string): Promise<void> {
  await run('mount -t proc proc /proc')
  await run('mount -t sysfs -o ro sysfs /sys')
  for (const path of ['/run', '/sys/fs/cgroup']) await run(`mount -t tmpfs tmpfs ${path}`)
  // The sandbox gets a /tmp of its own, and keeps the tools, which may be below it.
  const home = process.cwd()
  await run(`mount --mkdir --bind ${tools} /run/tools`)
  await run('mount -t tmpfs tmpfs /tmp')
  await run(`mount --mkdir --move /run/tools ${tools}`)
  process.chdir(home)
  for (const [controller, path] of ownCgroups())
    await run(
      `mount --mkdir -t cgroup -o ${controller.replace('name=', 'none,name=')} cgroup ${path}`,
    )
  for (const folder of ['lib', 'log']) {
    mkdirSync(folder)
    await run(`mount --bind ${folder} /var/${folder}`)
  }
  await run('mount --make-rshared /')
}

async function createNetwork(): Promise<void> {
  await run('hostname node')
  await run('ip link set lo up')
  // Without an address of its own, a bridge takes that of a pod, and changes it when the pod ends.
  await run('ip link add pods address 02:00:00:00:00:01 up type bridge')
  await run(`ip address add ${NODE_IP}/16 dev pods`)
  await run(`ip route add ${SERVICE_NETWORK} dev pods`)
  writeFileSync('resolv.conf', `nameserver ${NODE_IP}\n`)
  await run('mount --bind resolv.conf /etc/resolv.conf')
  const ipam = { type: 'host-local', subnet: POD_NETWORK, routes: [{ dst: SERVICE_NETWORK }] }
  const plugins = [{ type: 'bridge', bridge: 'pods', isGateway: true, hairpinMode: true, ipam }]
  writeJson('cni/pods.conflist', { cniVersion: '0.4.0', name: 'pods', plugins })
}

async function startControlPlane(): Promise<ControlPlane> {
  await run(`openssl req -x509 -newkey rsa:2048 -noenc -keyout api.key -out api.crt -subj /CN=api
    -addext subjectAltName=IP:${NODE_IP}`)
  writeFileSync('tokens.csv', `${API_TOKEN},lab,lab,system:masters\n`)
  writeJson(KUBECONFIG, {
    apiVersion: 'v1',
    kind: 'Config',
    clusters: [
      { name: 'lab', cluster: { server: API_URL, 'certificate-authority': resolve('api.crt') } },
    ],
    users: [{ name: 'lab', user: { token: API_TOKEN } }],
    contexts: [{ name: 'lab', context: { cluster: 'lab', user: 'lab', namespace: NAMESPACE } }],
    'current-context': 'lab',
  })
  const etcd = start(
    `etcd --unsafe-no-fsync --listen-client-urls ${ETCD_URL} --advertise-client-urls ${ETCD_URL}`,
  )
  const apiServer = await startApiServer(`--etcd-servers ${ETCD_URL}`)
  const alone = `--kubeconfig ${KUBECONFIG} --leader-elect=false --secure-port 0`
  start(`kube-scheduler ${alone}`)
  start(`kube-controller-manager ${alone} --root-ca-file api.crt --pvclaimbinder-sync-period 2s
    --service-account-private-key-file api.key --flex-volume-plugin-dir ${resolve('plugins')}`)
  return { etcd, apiServer }
}

async function startRuntime(tools: string, images: readonly string[]): Promise<void> {
  const settings = `version = 2
    disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
    [plugins."io.containerd.grpc.v1.cri"]
    sandbox_image = "localhost/pause:drill"
    cni = { bin_dir = "${join(tools, 'deb/usr/lib/cni')}", conf_dir = "${resolve('cni')}" }
    # These three need the machine's root.
    disable_apparmor = true
    disable_hugetlb_controller = true
    restrict_oom_score_adj = true`
  writeFileSync('containerd.toml', settings)
  start(`containerd --config containerd.toml --state /run/lab --address ${RUNTIME_SOCKET}`)
  const ctr = `ctr --address ${RUNTIME_SOCKET} --namespace k8s.io`
  await eventually(() => run(`${ctr} version`))
  for (const image of images) await run(`${ctr} images import ${tools}/${image}.tar`)
}

async function startNode(): Promise<void> {
  writeJson('kubelet.json', {
    apiVersion: 'kubelet.config.k8s.io/v1beta1',
    kind: 'KubeletConfiguration',
    featureGates: { KubeletInUserNamespace: true },
    failCgroupV1: false,
    failSwapOn: false,
    containerRuntimeEndpoint: `unix://${RUNTIME_SOCKET}`,
    volumePluginDir: resolve('plugins'),
    authentication: { anonymous: { enabled: true }, webhook: { enabled: false } },
    authorization: { mode: 'AlwaysAllow' },
    clusterDNS: [NODE_IP],
    clusterDomain: 'cluster.local',
    // How soon a changed Secret reaches the pods.
    syncFrequency: '10s',
    // A disk that is nearly full must cost neither the images nor the pods.
    imageGCHighThresholdPercent: 100,
    evictionHard: { 'memory.available': '50Mi' },
  })
  start(`kubelet --kubeconfig ${KUBECONFIG} --config kubelet.json --node-ip ${NODE_IP}`)
  await eventually(() => run('kubectl wait --for condition=Ready node/node'))
  await run(`kubectl label node node topology.kubernetes.io/zone=${ZONE}`)
  // With 0, kube-proxy leaves the kernel's settings alone.
  start(`kube-proxy --kubeconfig ${KUBECONFIG} --masquerade-all --conntrack-max-per-core 0
    --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0`)
}

function writeJson(path: string, value: object): void {
  mkdirSync(join(path, '..'), { recursive: true })
  writeFileSync(path, JSON.stringify(value), { mode: 0o600 })
}
