import { Readable } from 'node:stream'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type FileOptions, pairsIn } from '../../ops/shardctl/import-files.ts'

const test = suite('files to import')

async function* eachPair(input: Readable, options: FileOptions) {
  for await (const pairs of pairsIn(input, options)) yield* pairs
}

async function read(file: string | Buffer, options: FileOptions = {}): Promise<string[]> {
  const bytes = Buffer.from(file)
  // In small pieces, as a pipe may bring them.
  const pieces = Array.from({ length: Math.ceil(bytes.length / 7) }, (_, index) =>
    bytes.subarray(index * 7, index * 7 + 7),
  )
  const found: string[] = []
  for await (const { key, value } of eachPair(Readable.from(pieces), options)) {
    found.push(`${key}=${Buffer.from(value)}`)
  }
  return found
}

async function refusal(file: string | Buffer, options?: FileOptions): Promise<string> {
  try {
    await read(file, options)
  } catch (error) {
    return error instanceof Error ? error.message : String(error)
  }
  throw new Error('it was read')
}

const utf16 = (text: string, isBig = false) => {
  const bytes = Buffer.from(`\ufeff${text}`, 'utf16le')
  return isBig ? bytes.swap16() : bytes
}
const WANTED = ['a=1', 'größe=x;y', 'c=']

test('lines of JSON, in whatever encoding, with whatever ends', async () => {
  const lines = [
    '{"key":"a","value":"1"}',
    '',
    '{"key":"größe","base64":"eDt5"}',
    '{"key":"c","value":""}',
  ]
  assert.equal(await read(`[${lines.filter(Boolean).join()}]`), WANTED, 'as one list')
  for (const end of ['\n', '\r\n', '\r']) {
    const text = lines.join(end)
    for (const file of [text, `\ufeff${text}${end}`, utf16(text), utf16(text, true)]) {
      assert.equal(await read(file), WANTED)
    }
  }
})

test('a table of long values, though only its beginning is looked at first', async () => {
  const long = 'many words, "in quotes"\n'.repeat(40_000)
  const rows = Array.from({ length: 5 }, (_, index) => {
    return `key ${index},"${long.replaceAll('"', '""')}"\n`
  })
  const keys: string[] = []
  for await (const { key, value } of eachPair(
    Readable.from(rows.map(row => Buffer.from(row))),
    {},
  )) {
    assert.is(value, long)
    keys.push(key)
  }
  assert.equal(keys, ['key 0', 'key 1', 'key 2', 'key 3', 'key 4'])
})

test('tables with their columns in any order, with any separator, under a title', async () => {
  const tables = [
    'key,value\na,1\n"größe","x;y"\nc,\n',
    'Key;Value\r\na;1\r\n\r\ngröße;"x;y"\r\nc;\r\n',
    'My settings\n\nowner\tVALUE\tkey\nme\t1\ta\nme\tx;y\tgröße\nme\t\tc\n',
    'a,1\ngröße,x;y\nc,\n',
    'key,value\r\na,1\ngröße,x;y\rc,',
  ]
  for (const table of tables) {
    assert.equal(await read(table), WANTED, table)
    assert.equal(await read(utf16(table)), WANTED, `${table} in UTF-16`)
    const latin = Buffer.from(table, 'latin1')
    assert.equal(await read(latin, { encoding: 'windows-1252' }), WANTED, `${table} in Latin 1`)
  }
})

test('dumps of etcd and Consul', async () => {
  const base64 = (text: string) => Buffer.from(text).toString('base64')
  const pairs = [
    ['a', '1'],
    ['größe', 'x;y'],
    ['c', ''],
  ] as const
  const kvs = pairs.map(([key, value]) => ({ key: base64(key), version: 1, value: base64(value) }))
  const etcd = { header: { revision: 9 }, kvs, count: 3 }
  const consul = pairs.map(([key, value]) => ({ key, flags: 0, value: base64(value) }))
  for (const dump of [etcd, consul]) {
    assert.equal(await read(JSON.stringify(dump)), WANTED)
    assert.equal(await read(JSON.stringify(dump, null, '\t')), WANTED)
  }
  assert.equal(await read('{"header":{"revision":9}}'), [], 'nothing was there')
})

test('what cannot be read is named with its place', async () => {
  const cases: readonly (readonly [string | Buffer, string])[] = [
    [Buffer.from('key,value\ngr\xf6\xdfe,1', 'latin1'), '--encoding windows-1252'],
    ['{"key":"a","value":"1"}\nnothing', 'line 2 is no JSON'],
    ['{"key":"a","value":"1"}\n{"value":"1"}', 'line 2 has no "key"'],
    ['name,text,more\na,1,2\n', 'name them in its first row'],
    ['key,value\na,1\nb\n', 'line 3 has 1 columns'],
    ['key,value\na,1,\nb,Hello, world\n', 'line 3 has 3 columns, and not 2'],
    ['key,base64\na,MQ==\nb,#NAME?\n', 'line 3 has text where base64'],
    ['{"key":"a","base64":"MQ==MQ=="}', 'line 1 has text where base64'],
    ['[{"key":"a","flags":0,"value":"10.0.0.1"}]', 'entry 1 has text where base64'],
    ['[{"value":"MQ=="}]', 'entry 1 has no "key"'],
    ['{\n"some": "thing"\n}', 'no dump of etcd or Consul'],
  ]
  for (const [file, text] of cases) assert.match(await refusal(file), text)
  assert.match(await refusal('a,1', { encoding: 'klingon' }), 'nobody knows "klingon"')
  assert.equal(await read(''), [])
})

test('all rows before a wrong quote are read, each with its line', async () => {
  const rows = Array.from({ length: 20 }, (_, index) => `k${index},v\n`).join('')
  for (const wrong of ['b,"open', 'b,x"y\nc,3\n']) {
    const input = Readable.from([Buffer.from(`key,value\n${rows}\na,"1\n2"\n${wrong}`)])
    const places: string[] = []
    const readAll = async () => {
      for await (const { where } of eachPair(input, {})) places.push(where)
    }
    assert.match(String(await readAll().catch(String)), /the table cannot be read: .* line 25/)
    assert.equal([places.length, places[0], places.at(-1)], [21, 'line 2', 'line 24'])
  }
})

test('a wrong quote in one of the first rows is named, too', async () => {
  assert.match(
    await refusal('key,value\na,1\nb,"open'),
    /cannot be read: Quote Not Closed.* line 3/,
  )
})

test('how long a key has left is taken along', async () => {
  const lines = '{"key":"a","value":"1","ttl":1.5}\n{"key":"b","value":"2"}\n'
  for (const file of [lines, `[${lines.replace('\n', ',')}]`]) {
    const found: (number | undefined)[] = []
    for await (const { ttlMs } of eachPair(Readable.from([Buffer.from(file)]), {}))
      found.push(ttlMs)
    assert.equal(found, [1_500, undefined])
  }
  assert.match(await refusal('{"key":"a","value":"1","ttl":"soon"}'), /line 1: "ttl"/)
})

test('a key whose time was over when it was exported ends at once, and the file goes on', async () => {
  const file = Buffer.from('{"key":"a","value":"1","ttl":0}\n{"key":"b","value":"2"}\n')
  const found: (number | undefined)[] = []
  for await (const { ttlMs } of eachPair(Readable.from([file]), {})) found.push(ttlMs)
  assert.equal(found, [1, undefined])
})

async function notesOn(file: string): Promise<string> {
  const notes: string[] = []
  await read(file, { onNote: text => notes.push(text) })
  return notes.join('; ')
}

test('the lines of a node are read, and said to be a part where their last one is missing', async () => {
  const lines =
    '{"key":"a","version":1,"value":"1"}\n{"key":"b","version":2,"value":{"base64":"Mg=="}}\n'
  assert.equal(await read(`${lines}{"next":null}\n`), ['a=1', 'b=2'])
  assert.equal(await read('{"next":null}\n'), [])
  assert.is(await notesOn(`${lines}{"next":null}\n`), '')
  assert.match(await notesOn(lines), 'this does not')
  assert.match(await refusal('{"keys":[{"key":"a","value":"1"}],"next":null}'), 'has no "key"')
})

test('what a dump has and its keys will lack is said', async () => {
  const kvs = [{ key: 'YQ==', lease: 7587 }, { key: 'Yg==' }]
  assert.match(await notesOn(JSON.stringify({ header: {}, kvs })), /^keys with a lease .*: 1$/)
  assert.match(await notesOn(JSON.stringify({ header: {}, kvs: [], more: true })), '--limit')
  assert.match(await notesOn('[{"key":"a","flags":42,"value":""}]'), /flags of Consul.*: 1$/)
  assert.is(await notesOn('[{"key":"a","flags":0,"value":""}]'), '')
})

test('spaces beside separators stay in the values, which is said', async () => {
  assert.equal(await read('key, value\na, 1\n'), ['a= 1'])
  assert.match(await notesOn('key, value\na, 1\n'), 'they are kept')
  assert.is(await notesOn('key,value\na, 1\n'), '')
})

/** Of a large file, in these pieces. */
async function lateRefusal(...pieces: (string | Buffer)[]): Promise<string> {
  try {
    for await (const _ of eachPair(Readable.from(pieces), {}));
  } catch (error) {
    return String(error)
  }
  return 'it was read'
}

test('a table whose first wrong byte comes after megabytes names its encoding, too', async () => {
  const rows = `key,value\n${`k,${'v'.repeat(100_000)}\n`.repeat(30)}`
  assert.match(await lateRefusal(rows, Buffer.from('größe,1\n', 'latin1')), '--encoding')
})

test('a line or a quote without an end is refused before all of the file is in memory', async () => {
  const endless = Array.from({ length: 10 }, () => 'v'.repeat(1_000_000))
  assert.match(await lateRefusal('{"key":"', ...endless), 'line 1 has more than')
  const table = `key,value\n${'k,v\n'.repeat(20)}k,"`
  assert.match(await lateRefusal(table, ...endless), 'Max Record Size')
})

test.run()
