// Preloaded into a process, to show it a machine that is still booting. While the file
// $EARLY_BOOT exists, its content names what is wrong.

const fs = require('node:fs')
const net = require('node:net')
const { syncBuiltinESMExports } = require('node:module')

const { existsSync, readFileSync, openSync } = fs
const file = process.env.EARLY_BOOT
const fault = () => (existsSync(file) ? readFileSync(file, 'utf8').split(' ') : [])
const failure = (call, code) => Object.assign(new Error(`${call} ${code}`), { code })

const { now } = Date
Date.now = () => {
  const [kind, days] = fault()
  return now() + (kind === 'clock' ? days * 86_400_000 : 0)
}

const { listen } = net.Server.prototype
net.Server.prototype.listen = function (address, ...rest) {
  const [kind, code] = fault()
  if (kind !== 'listen' || address.port === undefined) return listen.call(this, address, ...rest)
  process.nextTick(() => this.emit('error', failure('listen', code)))
  return this
}

for (const [call, original] of Object.entries({ openSync, readFileSync })) {
  fs[call] = (path, ...rest) => {
    if (path === file) return original(path, ...rest)
    const [kind, code, name] = fault()
    if (kind === 'file' && String(path).includes(name)) throw failure('open', code)
    return original(path, ...rest)
  }
}

// A mount point that belongs to another user can be read, and not written.
const { accessSync, mkdirSync } = fs
const isClosed = path => fault()[0] === 'closed' && String(path).startsWith(fault()[1])
fs.accessSync = (path, rights) => {
  accessSync(path, rights)
  if (isClosed(path) && rights & fs.constants.W_OK) throw failure('access', 'EACCES')
}
fs.mkdirSync = (path, ...rest) => {
  if (isClosed(path) && !existsSync(path)) throw failure('mkdir', 'EACCES')
  return mkdirSync(path, ...rest)
}
syncBuiltinESMExports()
