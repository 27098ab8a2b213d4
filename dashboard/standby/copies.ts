// What one dashboard copies from another: logins, the audit log, events and samples. Each merge is
// safe to repeat and works in both directions, so a dashboard may start over at any time.

import { createHash, randomUUID } from 'node:crypto'
import * as z from 'zod'
import { ACT_LINE } from '../../server/process/act-line.ts'
import type { Audit } from '../auth/audit.ts'
import { LOGIN, type Sessions } from '../auth/session.ts'
import { BASELINE } from '../recorder/changes.ts'
import { EVENT } from '../recorder/event-log.ts'
import type { Recorder } from '../recorder/recorder.ts'
import { SAMPLE } from '../recorder/sample.ts'

/** How far a dashboard has copied. The defaults ask for everything. */
export const CURSOR = z.object({
  /** The start of the source's process to which the positions belong. */
  boot: z.string().default(''),
  logins: z.number().default(0),
  audit: z.number().default(0),
  events: z.number().default(0),
  /** A hash of the baseline. */
  baseline: z.string().default(''),
  /** The time of the newest sample. */
  latest: z.number().default(0),
  /** Files of samples are copied newest first: those before this time remain, or none if 0. */
  detail: z.number().default(Number.MAX_SAFE_INTEGER),
  rollups: z.number().default(Number.MAX_SAFE_INTEGER),
})

/** Members that only a newer release knows are kept, and records that only it can read skipped. */
export const COPY = z.object({
  cursor: CURSOR,
  hasMore: z.boolean(),
  logins: readable(LOGIN.loose()),
  audit: readable(ACT_LINE),
  events: readable(EVENT.loose()),
  baseline: BASELINE.nullable().catch(null),
  latest: readable(SAMPLE.loose()),
  detail: readable(SAMPLE.loose()),
  rollups: readable(SAMPLE.loose()),
})

export type Cursor = z.infer<typeof CURSOR>
export type Copy = z.infer<typeof COPY>

export const FIRST_CURSOR: Cursor = CURSOR.parse({})

type Stores = { readonly sessions: Sessions; readonly audit: Audit; readonly recorder: Recorder }

export class Copies {
  private readonly stores: Stores
  private readonly boot = randomUUID()

  constructor(stores: Stores) {
    this.stores = stores
  }

  /** The next part of what a dashboard with this cursor lacks. */
  async after(given: Cursor): Promise<Copy> {
    const { boot, stores } = this
    const { store, eventLog, changes } = stores.recorder
    const isFirst = given.boot !== boot
    const from = isFirst ? FIRST_CURSOR : given
    // The first part has no files, since a starting dashboard waits for it.
    const fileOf = (kind: 'detail' | 'rollups') =>
      isFirst ? { records: [], next: from[kind] } : store[kind].segmentBefore(from[kind])
    const [detail, rollups] = [await fileOf('detail'), await fileOf('rollups')]
    const logins = stores.sessions.logins.after(from.logins)
    const audit = stores.audit.lines.after(from.audit)
    const events = eventLog.feed.after(from.events)
    const baseline = createHash('sha256').update(JSON.stringify(changes.baseline)).digest('hex')
    return {
      cursor: {
        ...{ boot, baseline, latest: store.lastAt ?? 0 },
        ...{ logins: logins.position, audit: audit.position, events: events.position },
        ...{ detail: detail.next, rollups: rollups.next },
      },
      hasMore: audit.hasMore || events.hasMore || detail.next > 0 || rollups.next > 0,
      ...{ logins: logins.records, audit: audit.records, events: events.records },
      baseline: baseline === from.baseline ? null : changes.baseline,
      latest: store.latestAfter(from.latest),
      ...{ detail: detail.records, rollups: rollups.records },
    }
  }

  /** Resolves to whether the disk took the records. */
  async merge(copy: Copy): Promise<boolean> {
    const { sessions, audit, recorder } = this.stores
    sessions.merge(copy.logins)
    const isLogged = await audit.merge(copy.audit)
    return (await recorder.merge(copy)) && isLogged
  }
}

function readable<T>(schema: z.ZodType<T>): z.ZodType<readonly T[]> {
  return z.array(z.unknown()).transform(all => all.flatMap(one => schema.safeParse(one).data ?? []))
}
