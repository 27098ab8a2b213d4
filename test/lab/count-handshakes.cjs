// Preloaded into every process of a cluster: appends a line to the file HANDSHAKES for each TLS
// handshake that the process begins as a client.

const { appendFileSync } = require('node:fs')
const { TLSSocket } = require('node:tls')

const start = TLSSocket.prototype._start
TLSSocket.prototype._start = function () {
  // Node calls this again once the TCP connection is open.
  if (!this.connecting && this.remotePort) {
    const purpose = this._httpMessage?.path.split('?')[0] ?? 'pooled'
    appendFileSync(process.env.HANDSHAKES, `${purpose}\n`)
  }
  return start.call(this)
}
