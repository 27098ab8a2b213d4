// A chaos client that transfers amounts between accounts in any groups, and now and then reads all
// of them at once. Their sum must be 0, or a transaction was applied in part.

import { type Clerk, ShardglassError } from '../../../server/client/clerk.ts'
import type { Random } from '../history/random.ts'
import { ChaosViolation } from './arena.ts'
import { pause } from './command.ts'

export const ACCOUNTS = Array.from({ length: 5 }, (_, index) => `account-${index}`)
const AMOUNT_MAX = 1_000
const REST_MS = 200
/** Share of turns. */
const AUDITS = 0.2

/** Until it is over. Gives how many audits were answered. */
export async function keepAccounts(
  clerk: Clerk,
  random: Random,
  isOver: () => boolean,
): Promise<number> {
  let audits = 0
  while (!isOver()) {
    const isAudit = random.chance(AUDITS)
    try {
      await (isAudit ? audit(clerk) : transfer(clerk, random))
      if (isAudit) audits += 1
    } catch (error) {
      if (!(error instanceof ShardglassError)) throw error // no answer: it happened whole, or not at all
    }
    await pause(random.between(0, REST_MS))
  }
  return audits
}

async function transfer(clerk: Clerk, random: Random): Promise<void> {
  const [from = '', to = ''] = random.shuffled(ACCOUNTS)
  const amount = random.between(1, AMOUNT_MAX)
  const debit = { op: 'add', key: from, amount: -amount } as const
  await clerk.atomic([], [debit, { op: 'add', key: to, amount }])
}

export async function audit(clerk: Clerk): Promise<void> {
  const entries = await clerk.transact(all => Promise.all(ACCOUNTS.map(key => all.get(key))))
  const amounts = entries.map(entry => Number(entry?.toString() ?? 0))
  const sum = amounts.reduce((total, amount) => total + amount)
  if (sum !== 0) throw new ChaosViolation(`the accounts ${amounts.join(', ')} have a sum of ${sum}`)
}
