apiVersion: v2
name: shardglass
description: A sharded key/value store replicated by Paxos
type: application
version: 0.7.0
appVersion: 0.7.0
kubeVersion: '>=1.27.0-0'
