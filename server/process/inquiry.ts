// How an agent asks its shardmaster, services and front for their state: over Node's IPC channel, which
// costs both sides a fraction of an HTTPS request. The answer has the shape of the route that the
// agent calls while the process starts.

import type { ChildProcess } from 'node:child_process'

type InquiryMessage =
  | { readonly type: 'offer' | 'question' }
  | { readonly type: 'answer'; readonly state: object | null }

/** The child's side. Does nothing in a process without an agent. */
export function answerAgent(state: () => object | null): { stop(): void } {
  let isStopped = false
  // The agent may have gone.
  const send = (message: InquiryMessage): void => void process.send?.(message, () => undefined)
  if (process.connected) {
    process.on('message', (message: InquiryMessage) => {
      if (message.type === 'question') send({ type: 'answer', state: isStopped ? null : state() })
    })
    process.channel?.unref()
    send({ type: 'offer' })
  }
  return {
    stop: () => {
      isStopped = true
    },
  }
}

/** The agent's side, for one run of a child. */
export class Inquiry {
  isOffered = false
  /** A question has timed out, and is still without an answer. */
  isOverdue = false
  private readonly child: ChildProcess
  /** Questions do not pile up at a frozen child. */
  private isAsking = false
  private settle: (state: unknown) => void = () => {}

  constructor(child: ChildProcess) {
    this.child = child
    child.on('message', (message: InquiryMessage) => {
      if (message.type === 'offer') this.isOffered = true
      if (message.type !== 'answer') return
      this.isAsking = false
      this.isOverdue = false
      this.settle(message.state)
    })
    child.on('close', () => this.settle(null))
  }

  /** Resolves to null if the child stops, or does not answer in time. One caller at a time. */
  ask(timeoutMs: number): Promise<unknown> {
    if (!this.isAsking) this.child.send({ type: 'question' }, () => undefined)
    this.isAsking = true
    return new Promise(resolve => {
      const timer = setTimeout(() => {
        this.isOverdue = true
        resolve(null)
      }, timeoutMs)
      this.settle = state => {
        clearTimeout(timer)
        resolve(state)
      }
    })
  }
}
