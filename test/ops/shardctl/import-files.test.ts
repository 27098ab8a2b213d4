import { Readable } from 'node:stream'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type FileOptions, pairsIn } from '../../../ops/shardctl/import/files.ts'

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

test('JSON lines are read in any encoding and with any line ending', async () => {
  const lines = [
    '{"key":"a","value":"1"}',
    '',
    '{"key":"größe","base64":"eDt5"}',
    '{"key":"c","value":""}',
  ]
  assert.equal(await read(`[${lines.filter(Boolean).join()}]`), WANTED, 'as one list')
  for (const end of ['\n', '\r\n', '\r']) {
    const text = lines.join(end)
    for (const file of [text, `\ufeff${text}${end}`]) assert.equal(await read(file), WANTED)
    assert.equal(await read(utf16(text), { encoding: 'utf-16' }), WANTED)
    assert.equal(await read(utf16(text, true), { encoding: 'utf-16be' }), WANTED)
  }
})

test('a table of long values is recognised from its beginning alone', async () => {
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

test('tables are read with columns in any order, any separator, and a title line', async () => {
  const tables = [
    'key,value\na,1\n"größe","x;y"\nc,\n',
    'Key;Value\r\na;1\r\n\r\ngröße;"x;y"\r\nc;\r\n',
    'My settings\n\nowner\tVALUE\tkey\nme\t1\ta\nme\tx;y\tgröße\nme\t\tc\n',
    'a,1\ngröße,x;y\nc,\n',
    'key,value\r\na,1\ngröße,x;y\rc,',
  ]
  for (const table of tables) {
    assert.equal(await read(table), WANTED, table)
    assert.equal(await read(utf16(table), { encoding: 'utf-16' }), WANTED, `${table} in UTF-16`)
    const latin = Buffer.from(table, 'latin1')
    assert.equal(await read(latin, { encoding: 'windows-1252' }), WANTED, `${table} in Latin 1`)
  }
})

test('dumps of etcd and Consul are read', async () => {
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

test('unreadable input is reported with its position', async () => {
  const cases: readonly (readonly [string | Buffer, string])[] = [
    [Buffer.from('key,value\ngr\xf6\xdfe,1', 'latin1'), '--encoding windows-1252'],
    ['{"key":"a","value":"1"}\nnothing', 'line 2 is not valid JSON'],
    ['{"key":"a","value":"1"}\n{"value":"1"}', 'line 2 has no "key"'],
    ['name,text,more\na,1,2\n', 'add a header row'],
    ['key,value\na,1\nb\n', 'line 3 has only 1 of 2 columns'],
    ['key,value\na,1,\nb,Hello, world\n', 'line 3 has 3 columns instead of 2'],
    ['key,base64\na,MQ==\nb,#NAME?\n', 'line 3: "#NAME?" is not a base64'],
    ['{"key":"a","base64":"MQ==MQ=="}', 'line 1: "MQ==MQ==" is not a base64'],
    ['[{"key":"a","flags":0,"value":"10.0.0.1"}]', 'entry 1: a Consul value must be a base64'],
    ['[{"value":"MQ=="}]', 'entry 1 has no "key"'],
    ['{\n"some": "thing"\n}', 'the document at line 1 has no "key"'],
  ]
  for (const [file, text] of cases) assert.match(await refusal(file), text)
  assert.match(await refusal('a,1', { encoding: 'klingon' }), 'unknown encoding "klingon"')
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

test("a key's remaining TTL is imported", async () => {
  const lines = '{"key":"a","value":"1","ttl":1.5}\n{"key":"b","value":"2"}\n'
  for (const file of [lines, `[${lines.replace('\n', ',')}]`]) {
    const found: (number | undefined)[] = []
    for await (const { ttlMs } of eachPair(Readable.from([Buffer.from(file)]), {}))
      found.push(ttlMs)
    assert.equal(found, [1_500, undefined])
  }
  assert.match(await refusal('{"key":"a","value":"1","ttl":"soon"}'), /line 1: "ttl"/)
})

test('a key that had expired when it was exported expires at once, and the import goes on', async () => {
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

test("a node's list as lines is read, and reported as partial if its last line is missing", async () => {
  const lines =
    '{"key":"a","version":1,"value":"1"}\n{"key":"b","version":2,"value":{"base64":"Mg=="}}\n'
  assert.equal(await read(`${lines}{"next":null}\n`), ['a=1', 'b=2'])
  assert.equal(await read('{"next":null}\n'), [])
  assert.is(await notesOn(`${lines}{"next":null}\n`), '')
  assert.match(await notesOn(lines), 'may be cut off')
  assert.match(await refusal('{"keys":[{"key":"a","value":"1"}],"next":null}'), 'has no "key"')
})

test('dump metadata that the import drops is reported', async () => {
  assert.match(await notesOn(JSON.stringify({ header: {}, kvs: [], more: true })), '--limit')
  assert.match(await notesOn('[{"key":"a","flags":42,"value":""}]'), /^entry 1: Consul flags/)
  assert.is(await notesOn('[{"key":"a","flags":0,"value":""}]'), '')
})

test('spaces beside separators stay in the values, which is reported', async () => {
  assert.equal(await read('key, value\na, 1\n'), ['a= 1'])
  assert.match(await notesOn('key, value\na, 1\n'), 'are kept')
  assert.is(await notesOn('key,value\na,1 2\n'), '')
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

const ETCD = [
  { key: 'Yw==', create_revision: 2, mod_revision: 2, version: 1 },
  { key: 'YQ==', create_revision: 3, mod_revision: 3, version: 1, value: 'MQ==' },
]
const CONSUL = [
  { key: 'c', flags: 0, value: '' },
  { key: 'a', flags: 0, value: 'MQ==' },
]
const CONSUL_API = [
  { Key: 'c', Flags: 0, Value: null },
  { Key: 'a', Flags: 0, Value: 'MQ==', ModifyIndex: 7 },
]

/** As jq prints an array, its elements and its slices, with and without -c. */
function reshaped(entries) {
  return [[entries], entries, entries.map(entry => [entry])].flatMap(documents =>
    [0, 2].map(indent =>
      documents.map(document => JSON.stringify(document, null, indent)).join('\n'),
    ),
  )
}

test('dumps are decoded in every shape that jq or cat gives them', async () => {
  const pages = ETCD.map(entry => JSON.stringify({ header: {}, kvs: [entry], count: 1 })).join('\n')
  for (const file of [pages, ...[ETCD, CONSUL, CONSUL_API].flatMap(reshaped)]) {
    assert.equal([await read(file), await notesOn(file)], [['c=', 'a=1'], ''], file)
  }
})

test('an etcd dump without values is refused before its first key', async () => {
  const kvs = ETCD.map(({ value: _, ...entry }) => entry)
  for (const file of [JSON.stringify({ header: {}, kvs }), ...reshaped(kvs)]) {
    assert.match(
      await eachPair(Readable.from([file]), {})
        .next()
        .catch(String),
      '--keys-only',
    )
    assert.equal(await read(file, { allowEmptyValues: true }), ['c=', 'a='])
  }
})

test('values are imported exactly as written', async () => {
  for (const value of ['8080', '1.10', '12345678901234567890', '-1e400', 'false']) {
    const entry = `{"key": "\\"value\\": 1}", "value": ${value}, "ttl": null}`
    for (const file of [entry, `[${entry}]`])
      assert.equal(await read(file), [`"value": 1}=${value}`])
  }
  for (const header of ['', 'key\tvalue\n']) {
    assert.equal(await read(`${header}a\t{"x":1,"y":""}\n`), ['a={"x":1,"y":""}'])
  }
  assert.equal(await read('key,value,base64\na,1,\nb,,Mg==\nc,,\n'), ['a=1', 'b=2', 'c='])
  assert.equal(await read(Buffer.from('a,\x80', 'latin1'), { encoding: 'windows-1252' }), ['a=€'])
})

test('a TTL is read from every format', async () => {
  for (const file of [
    'key,value,ttl\na,1,90',
    'TTL;key;value\n1min 30s;a;1',
    'key,value,ttl,ttl_ms\na,1,,90000',
    '{"key":"a","value":"1","ttlMs":90000}',
    '[{"key":"a","flags":0,"value":"MQ==","ttl":"90"}]',
  ]) {
    assert.is((await eachPair(Readable.from([file]), {}).next()).value.ttlMs, 90_000, file)
  }
})

test('contradictory and ambiguous input is refused with its position', async () => {
  const consul = value => `[{"key":"a","flags":0,"value":${value}}]`
  for (const value of ['8080', '"8080"', '"hello"', '"hello world"', '"my-host1"', 'true']) {
    assert.match(await refusal(consul(value)), /^entry 1: .*Consul value/)
  }
  for (const [file, message, options] of [
    ['[{"key":"a","flags":0}]', 'entry 1: a Consul value'],
    ['key,value,base64\na,1,Mg==', 'line 2 has both'],
    ['{"key":"a","value":"1","base64":"Mg=="}', 'line 1 has both'],
    ['{"key":"a","value":"1","ttl":1,"ttlMs":5}', 'line 1 has both'],
    ['{"key":"a","value":"1","value":"2"}', 'line 1 has "value" twice'],
    ['{"key":"a","value":null}', 'line 1: "value" must be'],
    ['{"key":"a","base64":"hello"}', 'line 1: "hello" is not'],
    ['key,value,Value\na,1,2', 'column "value" twice'],
    ['key,value,ttl\na,1,0', 'line 2: "ttl" must be'],
    ['key,value,ttl\na,1,-1', 'line 2: "ttl" must be'],
    ['key;value;ttl\na;1;3.600', 'may group thousands'],
    ['// users\n{"key":"a","value":"1"}', 'starts with "// users"'],
    ['a\t1,2\n', '--delimiter'],
    ['[]\n[{"key":"a","value":"1"}', 'line 2 is not valid JSON'],
    [Buffer.from('1f8b0800', 'hex'), 'compressed'],
    ['\ufeffa,ö', 'is not latin1 text', { encoding: 'latin1' }],
    [utf16('a,1'), '--encoding utf-16'],
    [Buffer.from('a,1', 'utf16le'), '--encoding utf-16'],
    [utf16('ключ,1'), 'is not latin1 text', { encoding: 'latin1' }],
    [utf16('a,1', true), 'is not utf-16 text', { encoding: 'utf-16' }],
    ['[]', 'only to csv', { format: 'json', header: false }],
  ]) {
    assert.match(await refusal(file, options), message)
  }
})

test('everything that is skipped or assumed gets a note', async () => {
  for (const [file, note] of [
    ['a,1\nb,2\nkey,value\nc,3', /line 1: skipped "a,1".*line 2: skipped "b,2"/],
    ['key,value,expires\na,1,5\nb,2,6', 'line 2 and 1 more: column "expires" is ignored'],
    ['{"key":"a","value":"1","TTL":5}', 'line 1: the member "TTL" is ignored'],
    ['{"key":"a","value":"1","ttl":0}', 'expires at once'],
    ['name,setting\na,1', '"name" is a key'],
    ['key,value\na,1\nkey,value', 'line 3: a row that looks like a header'],
    ['key,value\n#a,1', 'line 2: a row that starts with #'],
    ['key,value\na,1\na,2', 'line 3: a key is repeated'],
    ['{"key":"YQ==","value":"MQ=="}', '--format etcd'],
    [JSON.stringify([...CONSUL, { key: 'b', value: 'Mg==' }]), 'entry 3: the format changes'],
    ['YQ==,////\nYg==,MQ==', 'look like base64'],
    ['{"header":{},"count":7}', '--count-only'],
    ['key\tvalue\na\t"x"', 'quotes around fields are removed'],
    ['key\tvalue\na\tx\\ny', 'backslash escapes'],
    ['\n', 'empty'],
  ]) {
    assert.match(await notesOn(file), note)
  }
})

test('options override what would be detected', async () => {
  for (const [file, options, pairs] of [
    ['{"key":"YQ==","value":"MQ=="}', { format: 'etcd' }, ['a=1']],
    ['{"key":"a","value":"MQ=="}', { format: 'consul' }, ['a=1']],
    ['{"key":"a","flags":0,"value":"MQ=="}', { format: 'json' }, ['a=MQ==']],
    ['[a],1', { format: 'csv' }, ['[a]=1']],
    ['a\t"1,2\nb\t"x"', { format: 'tsv' }, ['a="1,2', 'b="x"']],
    ['a:1,2', { delimiter: ':' }, ['a=1,2']],
    ['a,1\nkey,value', { header: false }, ['a=1', 'key=value']],
  ]) {
    assert.equal(await read(file, options), pairs)
  }
})

test.run()
