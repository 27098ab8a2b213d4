import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir, totalmem } from 'node:os'
import { dirname, join } from 'node:path'
import { suite } from 'uvu'
import { cpuUsage, memoryUsage } from '../../../server/process/system-usage.ts'

const test = suite('the usage of CPU and memory')
const STAT = { 'proc/stat': 'cpu  100 0 50 700 100 10 20 20 40 0\ncpu0 1 2 3\n' }

function usageWith(files: Record<string, string>) {
  const root = mkdtempSync(join(tmpdir(), 'usage-'))
  try {
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(root, path)), { recursive: true })
      writeFileSync(join(root, path), text)
    }
    return { cpu: cpuUsage(root, 10), memory: memoryUsage(root) }
  } finally {
    rmSync(root, { recursive: true })
  }
}

test("without limits it is the host's, and waiting for a disk is idle time", () => {
  const { cpu, memory } = usageWith(STAT)
  assert.deepEqual(cpu, { used: 2, capacity: 10 })
  assert.equal(memory.capacity, totalmem())
})

test('without /proc it comes from Node', () => {
  for (const { used, capacity } of Object.values(usageWith({})))
    assert.ok(used >= 0 && used <= capacity)
})

test('under limits it is that of the limiting cgroup, v1 or v2, without cached files', () => {
  const v2 = {
    'proc/self/cgroup': '0::/pod/app\n',
    'sys/fs/cgroup/pod/app/cpu.max': 'max 100000\n',
    'sys/fs/cgroup/pod/cpu.max': '50000 100000\n',
    'sys/fs/cgroup/pod/cpu.stat': 'usage_usec 4000000\n',
    'sys/fs/cgroup/pod/app/memory.max': '2000\n',
    'sys/fs/cgroup/pod/memory.max': '1000\n',
    'sys/fs/cgroup/pod/memory.current': '900\n',
    'sys/fs/cgroup/pod/memory.stat': 'inactive_file 400\nactive_file 200\n',
  }
  const v1 = {
    'proc/self/cgroup': '3:cpu,cpuacct:/\n2:memory:/\n',
    'sys/fs/cgroup/cpu/cpu.cfs_quota_us': '50000\n',
    'sys/fs/cgroup/cpu/cpu.cfs_period_us': '100000\n',
    'sys/fs/cgroup/cpu/cpuacct.usage': '4000000000\n',
    'sys/fs/cgroup/memory/memory.limit_in_bytes': '1000\n',
    'sys/fs/cgroup/memory/memory.usage_in_bytes': '900\n',
    'sys/fs/cgroup/memory/memory.stat':
      'active_file 1\ntotal_inactive_file 400\ntotal_active_file 200\n',
  }
  const expected = { cpu: { used: 4, capacity: 5 }, memory: { used: 300, capacity: 1000 } }
  for (const files of [v1, v2]) assert.deepEqual(usageWith({ ...STAT, ...files }), expected)
})

test.run()
