// npm run lab -- overload [--help]: measures the rate of 64 clients, then offers a multiple of it to
// one group, and prints how the puts of each second ended.

import { pause } from '../chaos/command.ts'
import { flagsOf } from '../usage.ts'
import { GIVE_UP_MS, onCluster } from './on-cluster.ts'
import { clerkSender, httpSender, type Sender } from './overload-senders.ts'

const USAGE = `npm run lab -- overload [flags]

  --factor N        the multiple of the rate of 64 clients (5)
  --seconds N       how long it is offered (20)
  --timeout-ms N    the deadline of each put (1000)
  --connections N   HTTP connections (10000)
  --forward         send to all replicas, not only to the leader
  --clerks N        use so many Clerks in place of plain HTTP`
/** One shardmaster, and a group of three. */
const SIZES = [1, 3]
const CLIENTS = 64
const MEASURE_MS = 2_000
/** The generator drops what it is this far behind with, so that it still reads responses. */
const BEHIND_MS_MAX = 100

const { values } = flagsOf(
  USAGE,
  {
    options: {
      factor: { type: 'string', default: '5' },
      seconds: { type: 'string', default: '20' },
      'timeout-ms': { type: 'string', default: '1000' },
      connections: { type: 'string', default: '10000' },
      forward: { type: 'boolean', default: false },
      clerks: { type: 'string' },
    },
  },
  ['factor', 'seconds', 'timeout-ms', 'connections', 'clerks'],
)

/** Puts a second, where each client waits for its response. */
async function closedRate(sender: Sender): Promise<number> {
  const endAt = performance.now() + MEASURE_MS
  let good = 0
  const client = async (): Promise<void> => {
    while (performance.now() < endAt) if ((await new Promise(sender.put)) === 'ok') good += 1
  }
  await Promise.all(Array.from({ length: CLIENTS }, client))
  return (good * 1_000) / MEASURE_MS
}

/** Returns the good responses a second. */
async function offer(sender: Sender, rate: number): Promise<number> {
  const endings = new Map<string, number>()
  const count = (ending: string): void => void endings.set(ending, (endings.get(ending) ?? 0) + 1)
  const startedAt = performance.now()
  let dueAt = startedAt
  const timer = setInterval(() => {
    const now = performance.now()
    for (dueAt = Math.max(dueAt, now - BEHIND_MS_MAX); dueAt <= now; dueAt += 1_000 / rate)
      sender.put(count)
  }, 2)
  let [good, seconds] = [0, 0]
  while (seconds < Number(values.seconds)) {
    await pause(1_000)
    seconds = (performance.now() - startedAt) / 1_000
    good += endings.get('ok') ?? 0
    const counts = [...endings].sort().map(entry => entry.join(' '))
    console.log(`${seconds.toFixed(1).padStart(5)} s  ${counts.join(', ')}`)
    endings.clear()
  }
  clearInterval(timer)
  return good / seconds
}

await onCluster(async cluster => {
  await cluster.clerk(GIVE_UP_MS).put('first', '')
  const timeoutMs = Number(values['timeout-ms'])
  const urls = values.forward ? cluster.urls(1) : [(await cluster.leader(1))!.url]
  const sender = values.clerks
    ? clerkSender(Array.from({ length: Number(values.clerks) }, () => cluster.clerk(timeoutMs)))
    : await httpSender({
        urls,
        timeoutMs,
        token: cluster.token,
        connections: Number(values.connections),
      })
  const round = async (): Promise<number> => {
    const views = await cluster.views(cluster.group(1))
    return Math.max(...views.map(({ status }) => Number.parseInt(status?.ballot ?? '0', 10)))
  }
  await closedRate(sender) // warms up
  const rate = await closedRate(sender)
  console.log(`${CLIENTS} clients: ${Math.round(rate)} puts a second`)
  const before = await round()
  const good = await offer(sender, rate * Number(values.factor))
  const elections = (await round()) - before
  console.log(`good responses: ${(good / rate).toFixed(2)} of that rate; elections: ${elections}`)
  if (elections > 0) console.log(cluster.lastWords)
  sender.close()
}, SIZES)
