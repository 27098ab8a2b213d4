import { suiteOf } from '../../support/etcd/program-rig.ts'
import { isolate } from '../../support/s3/seaweedfs.ts'
import { kubeadm, minio, seaweedFs, vault } from './users/services.ts'

// SeaweedFS and kubeadm open ports that no setting names, so the network has nothing but loopback.
isolate()
const test = suiteOf('services on etcd', [kubeadm, vault, seaweedFs, minio])

test.run()
