module driver

go 1.19

require shardglass v0.0.0

replace shardglass => ../../../../ops/clients/go
