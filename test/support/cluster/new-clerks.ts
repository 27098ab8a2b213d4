// A stampede of clients, as after the restart of an application.

import type { Clerk } from '../../../server/client/clerk.ts'

/** Each Clerk puts a key and reads it back. Resolves to one message per Clerk that failed. */
export async function callFromNewClerks(count: number, create: () => Clerk): Promise<string[]> {
  const clerks = Array.from({ length: count }, create)
  const outcomes = await Promise.allSettled(
    clerks.map(async (clerk, index) => {
      await clerk.put(`new/${index}`, `${index}`)
      const value = String((await clerk.get(`new/${index}`))?.value)
      if (value !== `${index}`) throw new Error(`new/${index} has the value ${value}`)
    }),
  )
  await Promise.all(clerks.map(clerk => clerk.close()))
  return outcomes.flatMap(one => (one.status === 'rejected' ? [one.reason.message] : []))
}
