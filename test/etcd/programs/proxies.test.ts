import { suiteOf } from '../../support/etcd/program-rig.ts'
import { coreDns, etcdctl, grpcProxy, haproxy, tooz, traefik } from './users/proxies.ts'

const test = suiteOf('proxies of etcd', [etcdctl, haproxy, grpcProxy, tooz, coreDns, traefik])

test.run()
