// The entry point of the scheduled backup, which only an agent starts, in its machine's folder
// (machine/agent/backup-runner.ts). The one argument is JSON. After a failure the process stays, so
// that the agent can ask for the cause.

import { currentActTag, newActTag } from '../server/client/connection/act-tag.ts'
import { setProcessToken } from '../server/client/connection/connections.ts'
import { followPeerTokens } from '../server/credentials/peer-tokens.ts'
import { backupToken } from '../server/http/gate/auth.ts'
import { answerAgent } from '../server/process/inquiry.ts'
import { type Lifecycle, type Running, runProcess } from '../server/process/lifecycle.ts'
import { startTls } from '../server/tls/process-tls.ts'
import type { BackupAnswer, BackupTask } from './machine/agent/backup-runner.ts'
import { FILES } from './machine/agent/folder.ts'
import { backUpAsScheduled, checkBucket } from './shardctl/backup/service.ts'
import { openSession } from './shardctl/session.ts'

const task: BackupTask & { readonly shardmasters: string } = JSON.parse(process.argv[2] ?? '')
const stopping = new AbortController()
let answer: BackupAnswer | null = null

function start(lifecycle: Lifecycle): Promise<Running> {
  answerAgent(() => answer)
  // Nothing else keeps the process alive after a check or a failure.
  process.channel?.ref()
  // With one tag, the audit log has an entry a day instead of a stream of them.
  const ended = currentActTag.run(newActTag(), work, lifecycle).catch(error => {
    if (stopping.signal.aborted) return
    const problem = error instanceof Error ? error.message : String(error)
    const text = task.mode === 'run' ? 'the backup has failed' : 'this machine cannot make backups'
    lifecycle.log('warn', text, { problem })
    answer = { state: 'failed', problem }
  })
  const stop = (): Promise<void> => {
    stopping.abort()
    return ended
  }
  return Promise.resolve({ stop })
}

async function work(lifecycle: Lifecycle): Promise<void> {
  const { mode, schedule, shardmasters } = task
  const { log } = lifecycle
  await checkBucket(schedule, stopping.signal)
  answer = { state: mode === 'check' ? 'ready' : 'starting' }
  if (mode === 'check') return
  const { tlsCert, tlsKey, tlsCa } = FILES
  await startTls({ tlsCert, tlsKey, tlsCa }, { isPeer: true }, lifecycle)
  const peerTokens = followPeerTokens(FILES.peerToken, lifecycle)
  const token = (): string => backupToken(peerTokens()[0])
  const session = openSession({ shardmasters, token: token(), timeout: '10' })
  // The token changes with each rotation of the secret.
  setProcessToken(token)
  const onState = (state: BackupAnswer): void => {
    answer = state
  }
  await backUpAsScheduled(session, schedule, { log, onState, finishing: stopping.signal })
}

await runProcess('backup', start)
