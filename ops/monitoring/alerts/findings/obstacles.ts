// Explains what keeps a machine's processes from running, as its agent reports it.

import type { Evidence } from './evidence.ts'
import type { Explanation } from './explanations.ts'

export function diskFailed({ series, observation }: Evidence): Explanation {
  const { machine } = series.labels
  if (observation.details('stalledDisks').some(one => one.labels.machine === machine)) {
    return {
      text: `The data disk of machine ${machine} completes no writes, so its replicas wait.`,
      action: `Thaw or reattach its volume; dmesg there may say why. If it is lost, run shardctl machine decommission ${machine}.`,
    }
  }
  const hasErrors = observation.details('ioErrors').some(one => one.labels.machine === machine)
  const state = hasErrors ? 'returns I/O errors' : 'is read-only'
  return { text: `The data disk of machine ${machine} ${state}, so its processes cannot run.` }
}

export function portTaken({ process, target, series }: Evidence): Explanation {
  const { role, machine } = series.labels
  if (role === 'front')
    return { text: `The front of machine ${machine} cannot start: another program has its port.` }
  if (target === undefined) return {}
  return { text: `${process} cannot start: another program has port ${new URL(target.url).port}.` }
}
