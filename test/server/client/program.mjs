// What an application in plain JavaScript does with the client library, on whichever runtime runs this.
// Arguments: the library's file, the shardmaster's URL, the token. Ends with a line `ok`.

const [library, shardmaster, token] = process.argv.slice(2)
const { Clerk, ShardglassError, ShardmasterClient } = await import(library)

function check(isTrue, what) {
  if (!isTrue) throw new Error(`not so: ${what}`)
}

async function failureOf(work) {
  try {
    await work
  } catch (error) {
    return error
  }
  throw new Error('it did not fail')
}

const clerk = new Clerk({ shardmasters: [shardmaster], token })
const { version } = await clerk.put('tenant/a', 'väl')
check((await clerk.get('tenant/a')).value.toString() === 'väl', 'what was put is read')
check((await clerk.cas('tenant/a', 'x', version)).isWritten, 'the version that was answered holds')
check((await clerk.get('tenant/none')) === null, 'an absent key is null')

const large = new Uint8Array(1024 * 1024).fill(7)
await clerk.put('tenant/large', large)
check((await clerk.get('tenant/large')).value.equals(large), 'a large value comes back whole')

const keys = Array.from({ length: 2_000 }, (_, index) => `tenant/${index}`)
await Promise.all(keys.map(key => clerk.put(key, key)))
const found = await clerk.batch(keys.map(key => ({ op: 'get', key })))
check(
  found.every((one, index) => one.value.toString() === keys[index]),
  'each has its own value',
)

const wrong = await failureOf(clerk.put('tenant/u', JSON.parse('{}').missing))
check(wrong instanceof TypeError && wrong.outcome === 'not_applied', 'a wrong value is refused')
const denied = await failureOf(clerk.put('other/a', 'x'))
check(denied instanceof ShardglassError && denied.code === 'forbidden', 'other keys are closed')

const nobody = new Clerk({ endpoints: ['http://127.0.0.1:1'], token })
const refused = await failureOf(nobody.put('a', 'x', { timeoutMs: 200 }))
check(refused.outcome === 'not_applied', 'what reached nobody did nothing')

const masters = new ShardmasterClient({ shardmasters: [shardmaster], token })
check((await masters.query()).shards.length > 0, 'the configuration is read')
await Promise.all([clerk.close(), nobody.close(), masters.close()])
console.log('ok')
