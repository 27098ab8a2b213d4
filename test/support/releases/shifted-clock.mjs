// Preloaded into a process, shifts its wall clock by the `ms` in this module's URL.

import { subscribe } from 'node:diagnostics_channel'

const { now } = Date
let shiftMs = Number(new URL(import.meta.url).searchParams.get('ms'))
Date.now = () => now() + shiftMs

/** Sets this process's clock, and returns the shift. */
export function setNow(wallMs) {
  shiftMs = wallMs - now()
  return shiftMs
}

// A restore reads the cluster's time from this header, which Node does not take from Date.now.
subscribe('http.server.request.start', ({ response }) => {
  response.setHeader('Date', new Date(Date.now()).toUTCString())
})
