-- wrk's side of the comparison: requests on random keys, and the result as one line of JSON.
-- Arguments: dialect (shardglass, etcd, http), a name in MIXES, number of keys, bytes of a value,
-- eight hex digits that no other run has, token. NODES lists host:port for each thread.

local alphabet = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/'

local function base64(text)
  local out = {}
  for at = 1, #text, 3 do
    local a, b, c = text:byte(at, at + 2)
    local bits = a * 65536 + (b or 0) * 256 + (c or 0)
    for place = 3, 0, -1 do
      local six = math.floor(bits / 64 ^ place) % 64
      local isPadding = (place == 1 and not b) or (place == 0 and not c)
      out[#out + 1] = isPadding and '=' or alphabet:sub(six + 1, six + 1)
    end
  end
  return table.concat(out)
end

--- Of ten requests. `app`: what an application sends.
local MIXES = {
  put = { put = 10 },
  get = { get = 10 },
  mix = { get = 5, put = 5 },
  app = { get = 5, expiring = 2, conditional = 2, idempotent = 1 },
}
--- Granted by peers.ts.
local ETCD_LEASE = 1
local KEY = 'load-########'
local ETCD_KEY = base64(KEY)
local ID = '########-####-####-####-############'

local function with(headers, name, value)
  local copy = { [name] = value }
  for other, text in pairs(headers) do copy[other] = text end
  return copy
end

local function ownRequests(value, headers)
  local path = '/v1/kv/' .. KEY
  return {
    get = wrk.format('GET', path, headers),
    expiring = wrk.format('PUT', path .. '?ttl=3600', headers, value),
    conditional = wrk.format('PUT', path, with(headers, 'If-Match', '*'), value),
    idempotent = wrk.format('PUT', path, with(headers, 'Idempotency-Key', ID), value),
    put = wrk.format('PUT', path, headers, value),
  }
end

--- etcd has no idempotency keys: it gets a plain put instead.
local function etcdRequests(value, headers)
  local key = '"key":"' .. ETCD_KEY .. '"'
  local entry = key .. ',"value":"' .. base64(value) .. '"'
  local exists = '{' .. key .. ',"target":"VERSION","result":"GREATER","version":0}'
  local conditional = '"compare":[' .. exists .. '],"success":[{"requestPut":{' .. entry .. '}}]'
  local function post(path, members)
    local json = with(headers, 'Content-Type', 'application/json')
    return wrk.format('POST', '/v3/kv/' .. path, json, '{' .. members .. '}')
  end
  return {
    get = post('range', key),
    expiring = post('put', entry .. ',"lease":' .. ETCD_LEASE),
    conditional = post('txn', conditional),
    idempotent = post('put', entry),
    put = post('put', entry),
  }
end

local function around(text, mark)
  local from, to = text:find(mark, 1, true)
  if not from then return text, nil end
  return text:sub(1, from - 1), text:sub(to + 1)
end

local threads = 0

--- One thread for each node.
function setup(thread)
  threads = threads + 1
  thread:set('number', threads)
  local count = 0
  for host, port in (os.getenv('NODES') or ''):gmatch('([^,:]+):(%d+)') do
    count = count + 1
    if count == threads then thread.addr = wrk.lookup(host, port)[1] end
  end
end

local kinds, names, keys, isEtcd = {}, {}, 0, false
local run, ids = '', 0

--- Must be quick: wrk starts each thread before it prepares the next, and its clock after the last.
function init(args)
  isEtcd, keys = args[1] == 'etcd', tonumber(args[3])
  math.randomseed(number)
  run = string.format('%s-%04x-4000-8000-', args[5], number)
  local headers = args[6] and { Authorization = 'Bearer ' .. args[6] } or {}
  local value = string.rep('v', tonumber(args[4]))
  local requests = (isEtcd and etcdRequests or ownRequests)(value, headers)
  for name, count in pairs(MIXES[args[2]]) do
    local head, rest = around(requests[name], isEtcd and ETCD_KEY or KEY)
    local middle, tail = around(rest, isEtcd and ETCD_KEY or ID)
    for _ = 1, count do kinds[#kinds + 1] = { head, middle, tail } end
  end
end

local function nameOf(key)
  local name = string.format('load-%08d', key - 1)
  names[key] = isEtcd and base64(name) or name
  return names[key]
end

function request()
  local kind, key = kinds[math.random(#kinds)], math.random(keys)
  local name = names[key] or nameOf(key)
  if not kind[3] then return kind[1] .. name .. kind[2] end
  ids = ids + 1
  local second = isEtcd and name or string.format('%s%012x', run, ids)
  return kind[1] .. name .. kind[2] .. second .. kind[3]
end

function done(summary, latency)
  local errors = summary.errors
  local failed = errors.connect + errors.read + errors.write + errors.status + errors.timeout
  io.write(string.format(
    'JSON {"operations":%d,"micros":%d,"failed":%d,"p50":%.3f,"p90":%.3f,"p99":%.3f,"max":%.3f}\n',
    summary.requests, summary.duration, failed, latency:percentile(50) / 1000,
    latency:percentile(90) / 1000, latency:percentile(99) / 1000, latency.max / 1000))
end
