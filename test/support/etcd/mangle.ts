// Damages valid input, for the fuzzers of etcd's protocol.

import type { Random } from '../random.ts'

const ODD_BYTES = [0, 1, 0x0a, 0x12, 0x22, 0x5c, 0x7b, 0x7d, 0x7f, 0x80, 0xff]
const ODD_JSON = [
  ...[
    'null',
    'true',
    '0',
    '-0',
    '-1',
    '1.5',
    '1e400',
    '1e21',
    '[]',
    '[[]]',
    '[null]',
    '{}',
    '[{}]',
  ],
  ...['""', '"="', '"a"', '"AA=="', '"\\ud800"', '"-1"', '"0x10"', '"DESCEND"', '"constructor"'],
  ...['9223372036854775807', '9223372036854775808', '"-9223372036854775809"', '4294967296'],
  '{"__proto__":{"key":"YQ=="}}',
]

export function mangled(random: Random, input: Uint8Array): Buffer {
  let bytes = Buffer.from(input)
  for (let left = random.skewed(1, 6); left > 0; left--) {
    const from = random.between(0, bytes.length)
    const to = random.skewed(from, bytes.length)
    const [head, middle, tail] = [[0, from], [from, to], [to]].map(span => bytes.subarray(...span))
    const byte = Buffer.of(random.chance(0.5) ? random.pick(ODD_BYTES) : random.between(0, 255))
    const choices = [
      [head, byte, bytes.subarray(from + 1)],
      [head, byte, bytes.subarray(from + 1)],
      [head, byte, middle, tail],
      [head, Buffer.alloc(random.between(6, 11), 0xff), byte, tail],
      [head, middle, middle, tail],
      [head, tail],
      [head],
    ]
    bytes = Buffer.concat(random.pick(choices))
  }
  return bytes
}

/** Mostly stays JSON, with values of other types and sizes. */
export function mangledJson(random: Random, text: string): Buffer {
  if (random.chance(0.25)) return mangled(random, Buffer.from(text))
  const scalar = /(?<=:)(?:"[^"]*"|true|\d+)/g
  const chance = 1.5 / (text.match(scalar)?.length ?? 1)
  return Buffer.from(
    text.replace(scalar, same => (random.chance(chance) ? random.pick(ODD_JSON) : same)),
  )
}
