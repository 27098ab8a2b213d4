// Makes a function of Node's file system fail, for errors that root cannot cause on a real disk.

import { syncBuiltinESMExports } from 'node:module'

/** `owner[name]` fails with `code` whenever `isHit` holds, until the returned function is called. */
export function failCall(owner, name: string, code: string, isHit = (..._args) => true) {
  const original = owner[name]
  owner[name] = function (...args) {
    if (!isHit(...args)) return original.apply(this, args)
    const error = Object.assign(new Error(`${code}: ${name}`), { code, syscall: name })
    if (name.endsWith('Sync')) throw error
    return Promise.reject(error)
  }
  syncBuiltinESMExports()
  return (): void => {
    owner[name] = original
    syncBuiltinESMExports()
  }
}
