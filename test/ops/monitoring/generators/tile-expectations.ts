// What each Grafana tile shows for three shardmasters, two groups of three replicas and 64 shards:
// healthy, and after all of group 2 was killed. A tile that is missing here fails the tests.

const always = (value, color) => ({ healthy: [value, color], dead: [value, color] })

/** [value or a test of it, color]. Null: no data. */
export const TILES = {
  'Groups without a leader': { healthy: [0, 'green'], dead: [1, 'red'] },
  'Unavailable shards': { healthy: [0, 'green'], dead: [32, 'red'] },
  'Critical alerts': {
    healthy: [0, 'green'],
    dead: [(value, { criticalAlerts }) => value === criticalAlerts, 'red'],
  },
  'Replicas that are down': { healthy: [0, 'green'], dead: [3, 'red'] },
  'Fault tolerance of the weakest group': { healthy: [1, 'green'], dead: [-2, 'red'] },
  'Failed requests in the last hour': { healthy: [0, 'green'], dead: [null, 'gray'] },
  'Groups failing probes': { healthy: [0, 'green'], dead: [1, 'red'] },
  'Audit violations': always(0, 'green'),
}
