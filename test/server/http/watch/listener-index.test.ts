// Which listeners receive which change.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ListenerIndex } from '../../../../server/http/watch/listener-index.ts'

const test = suite('listener index')

test('each listener gets the keys with its prefix, until it is removed', () => {
  const audience = new ListenerIndex()
  const heard = new Map<string, string[]>()
  const listen = (name: string, prefix: string) => {
    const keys: string[] = []
    heard.set(name, keys)
    const onChanges = (changes: readonly { readonly key: string }[]) => {
      keys.push(...changes.map(({ key }) => key))
    }
    const listener = { prefix, onChanges, onLost: () => void keys.push('lost') }
    audience.add(listener)
    return listener
  }
  const tell = (...keys: string[]) => {
    audience.dispatch(
      keys.map((key, index) => ({ shard: 0, version: index + 1, key, value: null })),
    )
    const told = Object.fromEntries([...heard].map(([name, keys]) => [name, keys.splice(0).join()]))
    return told
  }
  const all = listen('all', '')
  const users = listen('users', 'users/')
  const again = listen('again', 'users/')
  const ann = listen('ann', 'users/ann')
  assert.equal(tell('users/ann', 'user', 'users/bob', 'users/'), {
    all: 'users/ann,user,users/bob,users/',
    users: 'users/ann,users/bob,users/',
    again: 'users/ann,users/bob,users/',
    ann: 'users/ann',
  })
  audience.remove(users)
  audience.remove(users)
  audience.remove(ann)
  assert.equal(tell('users/ann'), { all: 'users/ann', users: '', again: 'users/ann', ann: '' })
  audience.dispatchLost()
  assert.equal(tell(), { all: 'lost', users: '', again: 'lost', ann: '' })
  for (const one of [all, again]) audience.remove(one)
  assert.ok(audience.isEmpty)
})

test.run()
