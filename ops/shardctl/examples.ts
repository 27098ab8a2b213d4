// The examples in shardctl's help.

/** Command → command lines, without the word `shardctl`. '' is the program itself. */
export const EXAMPLES: Readonly<Record<string, readonly string[]>> = {
  '': [
    'health',
    'put greeting hello',
    'get greeting',
    'machine list',
    'group add --wait',
    'backup nightly.backup',
  ],
  get: ['get photo > photo.jpg', 'get greeting --wait 30s'],
  put: ['put greeting hi --if-version 3', 'put photo - < photo.jpg', 'put -- -key -value'],
  del: ['del greeting', 'del --prefix sessions/'],
  list: ['list users/ --limit 10', 'list --delimiter /'],
  touch: ['touch sessions/ann 30min'],
  atomic: [`atomic '{"ops":[{"op":"put","key":"a","value":"1"}]}'`, 'atomic - < change.json'],
  lock: ['lock nightly --wait 0 -- sh nightly.sh'],
  import: ['import users.csv --prefix users/ --dry-run'],
  trace: ['trace slow --since 1h', 'trace instance 1/4711', 'trace handoff 17'],
  group: ['group add --plan', 'group add --wait'],
  join: ['join 3 http://a:4231 http://b:4231 http://c:4231 --wait'],
  move: ['move 17 3 --wait', 'move 3,5-7 2 --pin'],
  plan: ['plan leave 2', 'plan balance --by bytes'],
  backup: [
    'backup nightly.backup',
    'backup nightly.backup --encrypt-to age1… --job nightly',
    'backup --follow backups --keep 30d',
    'backup --follow s3://BUCKET/prod    # reads the AWS_* variables',
  ],
  restore: [
    'restore nightly.backup',
    'restore backups --at "14:02 UTC" --prefix users/',
    'restore backups --shard 32-39',
  ],
  recover: ['recover 1    # prints the plan', 'recover 1 --yes'],
  machine: ['machine drain m2 --for 1h', 'machine decommission m2 --wait'],
  'machine override': ['machine override m2 1 3'],
  repair: ['repair status', 'repair after 10min'],
  members: ['members remove kv1-m2 --plan', 'members replace kv1-m2 m3 --wait'],
  leader: ['leader --to kv1-m2'],
  keyspace: [
    'keyspace create shop --quota 8GB --retention never',
    'keyspace credentials shop --ttl 90d',
    'keyspace credentials kube kube-events --cert-dir pki',
  ],
  token: ['token create shop --role writer --prefix shop/ --ttl 90d'],
}
