// Moves shards and kills leaders beside a test's clients. A round waits until the one before has
// settled and the clients have got on: otherwise they starve on a slow machine.

import { type TestCluster, until } from './cluster.ts'
import { settled } from './settled.ts'

/**
 * Runs `work` while a quarter of the shards at a time changes between groups 1 and 2. With
 * `killsLeaders`, a leader dies and restarts during each move. `progress` must rise between
 * two rounds. `work` can read the number of finished rounds.
 */
export async function whileShardsMove(
  cluster: TestCluster,
  { killsLeaders, progress }: { readonly killsLeaders: boolean; readonly progress: () => number },
  work: (rounds: () => number) => Promise<void>,
): Promise<void> {
  const masters = cluster.shardmasters()
  let [rounds, isOver] = [0, false]
  const churn = async (): Promise<void> => {
    for (; !isOver; rounds++) {
      const { shards } = await masters.query()
      const moves = shards.map((owner, shard) => ({ shard, gid: 3 - owner }))
      await masters.moves(moves.filter(({ shard }) => shard % 4 === rounds % 4))
      if (killsLeaders) {
        const { name } = await cluster.leader(1 + (rounds % 2))
        await cluster.kill(name)
        cluster.restart(name)
      }
      await settled(cluster)
      const before = progress()
      await until('the clients get on', () => isOver || progress() > before)
    }
  }
  const end = (): void => {
    isOver = true
  }
  await Promise.all([churn(), work(() => rounds).finally(end)])
}
