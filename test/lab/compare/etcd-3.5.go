// The client of etcd 3.5, for load.go. go-load.ts builds with the file whose client is installed.
package main

import etcd "go.etcd.io/etcd/client/v3"

type etcdConfig = etcd.Config

var newEtcd = etcd.New
