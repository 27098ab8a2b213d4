// Makes TLS addresses unreachable for this process alone, as those of pods are from a workstation.
// No packet is sent for them.

import { Socket } from 'node:net'
import { TLSSocket } from 'node:tls'

export const HIDINGS = ['ECONNREFUSED', 'ENOTFOUND', 'black hole'] as const

export class HiddenAddresses {
  how: (typeof HIDINGS)[number] = 'ECONNREFUSED'
  isHidden: (address: { host: string; port: number }) => boolean

  constructor(isHidden: HiddenAddresses['isHidden']) {
    this.isHidden = isHidden
    const hidden = this
    TLSSocket.prototype.connect = function (options, ...rest) {
      const { how: code } = hidden
      const lookup = (_host, _options, done): void => {
        if (code !== 'black hole') setImmediate(done, Object.assign(new Error(code), { code }))
      }
      const used = hidden.isHidden(options)
        ? { ...options, host: 'hidden.invalid', lookup }
        : options
      return Socket.prototype.connect.call(this, used, ...rest)
    }
  }

  close(): void {
    Reflect.deleteProperty(TLSSocket.prototype, 'connect')
  }
}
