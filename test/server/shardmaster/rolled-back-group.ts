// A group that has continued with a rolled-back replica: the replicas' vote histories and notes in
// real directories, and the shardmasters that they report to. There is no Paxos.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { RULES } from '../../../server/base/rules.ts'
import { VoteFile } from '../../../server/node/vote-file.ts'
import { LossReporter } from '../../../server/runtime/disk/loss-reporter.ts'
import { VoteWitness } from '../../../server/runtime/disk/vote-witness.ts'
import { quarantineDirectory } from '../../../server/runtime/quarantine.ts'
import { fixedRules } from '../../support/core/fixed-rules.ts'
import { Group } from './group.ts'

export const LOG = 'log-of-1'
const root = mkdtempSync(join(tmpdir(), 'rollback-'))

export function newDirectory(): string {
  return mkdtempSync(join(root, 'data-'))
}

export function removeDirectories(): void {
  rmSync(root, { recursive: true })
}

let incarnations = 0

/** A replica of group 1 with a real directory, wired as in runtime/disk/replica-disk.ts. */
class Replica {
  dir = newDirectory()
  count = 0
  records = 0
  sent = []
  quarantined = []

  constructor(replica, world) {
    this.world = world
    this.self = { gid: 1, replica, incarnation: (++incarnations).toString(16) }
    this.start()
  }

  start({ takesNotes = true } = {}) {
    const { dir, self, world } = this
    this.file?.close()
    this.file = new VoteFile(dir)
    this.witness = new VoteWitness({
      self,
      count: ++this.count,
      records: this.records,
      file: this.file,
      send: (_, message) => {
        for (const peer of this.listeners ?? []) peer.witness.onMessage(self, message)
      },
      later: (_, work) => world.timers.push(work),
      isReady: () => false,
      onLostWrites: rollback => {
        if (takesNotes) this.losses.onLostWrites(rollback)
        this.quarantined.push(quarantineDirectory(dir, 'peerRolledBack', incarnations))
        this.self = { ...self, incarnation: (++incarnations).toString(16) }
        this.start()
      },
    })
    this.losses = new LossReporter({
      dir,
      status: () => ({ ...self, formation: LOG, rules: { current: world.rules } }),
      historyOf: replica => this.witness.historyOf(replica),
      sendToShardmasters: message => this.sent.push(message),
      onUnsaved: error => assert.unreachable(String(error)),
    })
  }

  meet(peer) {
    return this.witness.admits(peer.self, peer.witness.histories())
  }

  vote(...listeners) {
    this.listeners = listeners
    this.witness.onDurable(++this.records)
    this.witness.onVoted()
    for (const work of this.world.timers.splice(0)) work()
  }

  /** Returns a function that starts the replica on the copy. */
  snapshot() {
    const { count, records } = this
    const votes = readFileSync(join(this.dir, 'votes'))
    return () => {
      writeFileSync(join(this.dir, 'votes'), votes)
      Object.assign(this, { count, records }).start()
    }
  }
}

/** Group 1 has five replicas. Only `first` and `second` saw the votes that `restored` forgets. */
export class World {
  timers = []
  masters = new Group({ replicas: 2 }).begin()

  constructor(rules) {
    this.setVersion(rules)
    for (const gid of [1, 2]) this.masters.join(gid)
    this.poll({ after: 2 })
    const all = [0, 1, 2, 3, 4].map(replica => new Replica(replica, this))
    ;[this.first, this.second, this.restored, this.absent, this.uninvolved] = all
    for (const one of all) for (const peer of all) if (peer !== one) one.meet(peer)
    this.rollBack(this.first, this.second)
  }

  rollBack(...witnesses) {
    const restore = this.restored.snapshot()
    for (let count = 0; count < 3; count++) this.restored.vote(...witnesses)
    restore()
    this.absent.meet(this.restored)
    this.restored.vote(this.absent)
  }

  setVersion(rules) {
    this.rules = rules
    this.masters.rules = fixedRules(RULES[rules])
  }

  poll(fields) {
    const poll = { type: 'configPoll', sizes: [], life: LOG, ...fields }
    this.masters.first.receive({ gid: 1, replica: 0 }, poll)
    this.masters.settle()
  }

  /** One period: the reports reach all shardmasters before the log decides any. */
  report(replicas, { isResponseLost = false } = {}) {
    for (const replica of replicas) {
      replica.losses.report()
      for (const message of replica.sent.splice(0))
        for (const master of this.masters.replicas) {
          master.sends.length = 0
          master.receive(replica.self, message)
          for (const { message: response } of isResponseLost ? [] : master.sends)
            replica.losses.onRecorded({ gid: 0, replica: 0 }, response.id)
        }
    }
    this.masters.settle()
  }

  /** Lets all reports end, and returns how often a loss has raised the epoch. */
  jumps() {
    const witnesses = [this.first, this.second, this.restored, this.absent]
    for (let period = 0; period < 2; period++) this.report(witnesses)
    for (const witness of witnesses) {
      witness.start()
      witness.losses.report()
      assert.equal(witness.sent, [], 'a recorded loss is reported no more')
    }
    assert.equal(this.masters.replicas[1].dump(), this.masters.first.dump())
    const configs = this.masters.ask({ type: 'history', limit: 100 }).configs
    return configs.filter(({ cause }) => cause.op === 'rollback').length
  }
}
