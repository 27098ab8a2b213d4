import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { latestChanges } from '../../dashboard/model/observations.ts'

const test = suite('recent events')

function restart(gid: number, machine: string, more: object = {}): object {
  const [text, node] = [`kv${gid}-${machine} restarted.`, `https://${machine}:${4100 + gid}`]
  return {
    at: 100_000,
    kind: 'restart',
    level: 'note',
    href: null,
    gids: [gid],
    text,
    node,
    ...more,
  }
}

test('the restart of a host is one line, and hides no other event', () => {
  const gids = Array.from({ length: 16 }, (_, index) => index + 1)
  const election = { kind: 'election', node: undefined, text: 'A new leader.' }
  const events = [
    ...gids.flatMap(gid => [restart(gid, 'm3'), restart(gid, 'm1', election)]),
    restart(17, 'm3', { level: 'warn' }),
    restart(1, 'm2'),
    restart(2, 'm3', { at: 50_000 }),
  ]
  const texts = (gid: number | null) => latestChanges(events, 8, gid).map(({ text }) => text)
  assert.deepEqual(texts(null), [
    'kv1-m3 restarted (and 15 more on the same machine).',
    'A new leader (and 15 more elections).',
    'kv17-m3 restarted.',
    'kv1-m2 restarted.',
    'kv2-m3 restarted.',
  ])
  assert.deepEqual(texts(5), ['kv5-m3 restarted.', 'A new leader.'])
})

test.run()
