/**
 * Limits of cgroups v1 and v2, as hosts and containers mount them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { cgroupLimits, createCgroupMemoryReader } from './cgroup.ts'

const limitsOf = (files: Readonly<Record<string, string>>) => cgroupLimits((path) => files[path] ?? '')
const V1_UNLIMITED = '9223372036854771712\n'
const v1Mounts = (root: string) =>
  [
    `37 36 0:33 ${root} /sys/fs/cgroup/cpu,cpuacct rw shared:9 - cgroup cgroup rw,cpu,cpuacct`,
    `39 36 0:35 ${root} /sys/fs/cgroup/cpuset rw - cgroup cgroup rw,cpuset`,
    `40 36 0:36 ${root} /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory`,
    '46 36 0:42 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw',
  ].join('\n')

test('cgroup v1 in a container, whose mounts start at its own group', () => {
  const limits = limitsOf({
    '/proc/self/cgroup': '5:cpuset:/pods/a\\x2db\n4:memory:/pods/a\\x2db\n2:cpu,cpuacct:/pods/a\\x2db\n0::/\n',
    '/proc/self/mountinfo': v1Mounts('/pods/a\\134x2db'),
    '/sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us': '250000\n',
    '/sys/fs/cgroup/cpu,cpuacct/cpu.cfs_period_us': '100000\n',
    '/sys/fs/cgroup/memory/memory.limit_in_bytes': V1_UNLIMITED,
    '/sys/fs/cgroup/memory/memory.stat': 'cache 1\nhierarchical_memory_limit 268435456\n',
  })
  assert.deepEqual(limits, { cores: 2.5, memoryBytes: 268_435_456 })
})

test('cgroup v1 on a host: the lowest limit of the group and its ancestors counts', () => {
  const limits = limitsOf({
    '/proc/self/cgroup': '4:memory:/slice/unit\n2:cpu,cpuacct:/slice/unit\n',
    '/proc/self/mountinfo': v1Mounts('/'),
    '/sys/fs/cgroup/cpu,cpuacct/slice/cpu.cfs_quota_us': '50000\n',
    '/sys/fs/cgroup/cpu,cpuacct/slice/cpu.cfs_period_us': '100000\n',
    '/sys/fs/cgroup/cpu,cpuacct/slice/unit/cpu.cfs_quota_us': '-1\n',
    '/sys/fs/cgroup/cpu,cpuacct/slice/unit/cpu.cfs_period_us': '100000\n',
    '/sys/fs/cgroup/memory/slice/memory.limit_in_bytes': '2000\n',
    '/sys/fs/cgroup/memory/slice/unit/memory.limit_in_bytes': '1000\n',
  })
  assert.deepEqual(limits, { cores: 0.5, memoryBytes: 1_000 })
})

test('cgroup v2', () => {
  const limits = limitsOf({
    '/proc/self/cgroup': '0::/slice/unit\n',
    '/proc/self/mountinfo': '30 24 0:26 / /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw,nsdelegate\n',
    '/sys/fs/cgroup/slice/cpu.max': '400000 100000\n',
    '/sys/fs/cgroup/slice/memory.max': '3000\n',
    '/sys/fs/cgroup/slice/unit/cpu.max': 'max 100000\n',
    '/sys/fs/cgroup/slice/unit/memory.max': 'max\n',
  })
  assert.deepEqual(limits, { cores: 4, memoryBytes: 3_000 })
})

test('without cgroups there is no limit', () => {
  assert.deepEqual(limitsOf({}), { cores: Number.POSITIVE_INFINITY, memoryBytes: Number.POSITIVE_INFINITY })
})

test('memory usage covers the groups that have a hard limit, without reclaimable caches', () => {
  const usageOf = (files: Readonly<Record<string, string>>) => createCgroupMemoryReader((path) => files[path] ?? '')()
  const v1 = usageOf({
    '/proc/self/cgroup': '4:memory:/unit\n',
    '/proc/self/mountinfo': v1Mounts('/'),
    '/sys/fs/cgroup/memory/memory.stat': `hierarchical_memory_limit ${V1_UNLIMITED}total_rss 9000\n`,
    '/sys/fs/cgroup/memory/unit/memory.stat':
      'hierarchical_memory_limit 1000\ntotal_cache 400\ntotal_rss 590\ntotal_rss_huge 50\ntotal_shmem 10\n',
  })
  const v2 = usageOf({
    '/proc/self/cgroup': '0::/unit\n',
    '/proc/self/mountinfo': '30 24 0:26 / /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw\n',
    '/sys/fs/cgroup/unit/memory.max': 'max\n',
    '/sys/fs/cgroup/memory.max': '1000\n',
    '/sys/fs/cgroup/memory.current': '990\n',
    '/sys/fs/cgroup/memory.stat': 'anon 500\ninactive_file 200\nactive_file 100\nslab_reclaimable 90\n',
  })
  for (const usage of [v1, v2]) assert.deepEqual(usage, [{ limitBytes: 1_000, usedBytes: 600 }])
})
