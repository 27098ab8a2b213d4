// Node's inspector of another process, which need not have been started for it. One at a time: all have
// the same port.

import { WebSocket } from 'undici'
import { eventually } from '../../lab/chaos/command.ts'

/** Where a process listens that was told by SIGUSR1 to be inspected. */
const INSPECTOR = 'http://127.0.0.1:9229/json'

export type Ask = <Result>(method: string, params?: object) => Promise<Result>

export async function inspect(pid: number): Promise<Ask> {
  process.kill(pid, 'SIGUSR1')
  let url = ''
  await eventually(async () => {
    const answer = await fetch(INSPECTOR).catch(() => null)
    const targets = ((await answer?.json()) ?? []) as { readonly webSocketDebuggerUrl: string }[]
    url = targets[0]?.webSocketDebuggerUrl ?? ''
    return url !== ''
  }, 5_000)
  const socket = new WebSocket(url)
  await new Promise(resolve => socket.addEventListener('open', resolve))
  let id = 0
  return (method, params = {}) =>
    new Promise(resolve => {
      id += 1
      socket.addEventListener('message', ({ data }) => resolve(JSON.parse(data).result), {
        once: true,
      })
      socket.send(JSON.stringify({ id, method, params }))
    })
}
