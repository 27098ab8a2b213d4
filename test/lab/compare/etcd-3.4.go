// The client of etcd 3.4, for etcd.go. go-load.ts builds with the file whose client is installed.
package main

import etcd "go.etcd.io/etcd/clientv3"

type etcdConfig = etcd.Config
type etcdClient = etcd.Client

var (
	etcdNew         = etcd.New
	etcdCompare     = etcd.Compare
	etcdModRevision = etcd.ModRevision
	etcdPut         = etcd.OpPut
	etcdGet         = etcd.OpGet
	etcdWithPrefix  = etcd.WithPrefix
)
