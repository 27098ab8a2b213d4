module shardglass

go 1.19
