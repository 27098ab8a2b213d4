// What each Grafana tile shows for three shardmasters, two groups of three replicas and 64 shards:
// healthy, and after all of group 2 was killed. A tile that is missing here fails the tests.

const sinceStart = (value, { startedAt }) => value >= startedAt && value <= Date.now()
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
  'Error budget used in the last hour': { healthy: [0, 'green'], dead: [null, 'gray'] },
  'Groups failing probes': { healthy: [0, 'green'], dead: [1, 'red'] },
  'Audit violations': always(0, 'green'),
  Configuration: always(2, 'plain'),
  'Shards in transit': always(0, 'plain'),
  'Last configuration change': always(
    (value, { configAt }) => Math.round(value) === configAt,
    'plain',
  ),
  'Spans in the archive': always(
    (value, { spansBefore, spans }) => value > 0 && value >= spansBefore && value <= spans,
    'plain',
  ),
  'Oldest archived span': always(sinceStart, 'plain'),
}
