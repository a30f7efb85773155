/**
 * The CPU and memory limits of this process's cgroup, v1 or v2. This file reads the cgroup files directly, because
 * Node.js ignores v1 CPU quotas and the limits of parent cgroups, such as a pod's or a systemd slice's.
 *
 * Source: cgroups(7), proc_pid_mountinfo(5); the kernel's documentation of the cpu and memory controllers.
 */
import { readFileSync } from 'node:fs'
import { posix } from 'node:path'

/** The lowest limits of a cgroup and its ancestors; infinite if there is no limit. */
export interface CgroupLimits {
  /** CPU quota divided by its period; may be a fraction. */
  readonly cores: number
  readonly memoryBytes: number
}

/** Returns a file's text, or '' if it cannot be read. */
type ReadFile = (path: string) => string

/** cgroup v1 reports "no limit" as a number near 2^63. */
const UNLIMITED_THRESHOLD = 2 ** 62

/** Reads the current limits, which an operator or the kubelet can change while the process runs. */
export function cgroupLimits(read: ReadFile = readOrEmpty): CgroupLimits {
  const cores = groupsOf('cpu', read).flatMap((group) => {
    const [quota, period] = read(`${group}/cpu.max`).split(' ')
    const v1 = Number(read(`${group}/cpu.cfs_quota_us`)) / Number(read(`${group}/cpu.cfs_period_us`))
    return [Number(quota) / Number(period), v1]
  })
  const memory = groupsOf('memory', read).flatMap((group) => [
    ...['memory.max', 'memory.high', 'memory.limit_in_bytes'].map((file) => Number(read(`${group}/${file}`))),
    // `hierarchical_memory_limit` also covers the ancestor cgroups that a container cannot see.
    Number(/^hierarchical_memory_limit (\d+)$/m.exec(read(`${group}/memory.stat`))?.[1]),
  ])
  return { cores: lowest(cores), memoryBytes: lowest(memory) }
}

/** A memory limit, and how much of it is in use. */
export interface MemoryUsage {
  readonly limitBytes: number
  readonly usedBytes: number
}

/**
 * Returns a function that reads the usage of each cgroup of this process that has a hard memory limit. The usage
 * includes the group's other processes, but not the caches that the kernel would reclaim before it kills one.
 */
export function createCgroupMemoryReader(read: ReadFile = readOrEmpty): () => MemoryUsage[] {
  const groups = groupsOf('memory', read)
  return () =>
    groups.flatMap((group) => {
      const file = (name: string) => Number(read(`${group}/memory.${name}`))
      const stats = read(`${group}/memory.stat`)
      const sum = (...names: string[]) =>
        names.reduce((total, name) => total + Number(new RegExp(`^${name} (\\d+)$`, 'm').exec(stats)?.[1] ?? 0), 0)
      const limitBytes = lowest([file('max'), sum('hierarchical_memory_limit')])
      if (!Number.isFinite(limitBytes)) return []
      // cgroup v1 does not report how much of its kernel memory is reclaimable, so none of it counts.
      const v1 = sum('total_rss', 'total_shmem')
      return { limitBytes, usedBytes: v1 || file('current') - sum('active_file', 'inactive_file', 'slab_reclaimable') }
    })
}

const lowest = (limits: readonly number[]): number =>
  Math.min(...limits.filter((limit) => limit > 0 && limit < UNLIMITED_THRESHOLD))

/**
 * Returns the directories of this process's cgroup and of its visible ancestors, in the cgroup hierarchy that has
 * `controller`.
 */
function groupsOf(controller: string, read: ReadFile): string[] {
  const memberships = read('/proc/self/cgroup')
    .split('\n')
    .map((line) => /^\d+:([^:]*):(.*)$/.exec(line) ?? [])
  const v1 = memberships.find(([, controllers]) => controllers?.split(',').includes(controller))
  const path = (v1 ?? memberships.find(([, controllers]) => controllers === ''))?.[2]
  if (path === undefined) return []
  return read('/proc/self/mountinfo')
    .split('\n')
    .flatMap((line) => {
      const [mount = '', fileSystem = ''] = line.split(' - ')
      const [type, , options = ''] = fileSystem.split(' ')
      const isHierarchy = v1 ? type === 'cgroup' && options.split(',').includes(controller) : type === 'cgroup2'
      if (!isHierarchy) return []
      const [, , , root = '', mountPoint = ''] = mount.split(' ').map(unescaped)
      // Resolve the cgroup path relative to the mount's root, because in a container that root is often the container's
      // own cgroup.
      const below = posix.relative(root, path).split('/').filter(Boolean)
      const names = below.includes('..') ? [] : below
      return [mountPoint, ...names.map((_, at) => posix.join(mountPoint, ...names.slice(0, at + 1)))]
    })
}

/**
 * Decodes the octal escapes that mountinfo uses for spaces and backslashes. Backslashes occur in systemd's cgroup
 * names.
 */
const unescaped = (field: string): string =>
  field.replace(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)))

function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}
