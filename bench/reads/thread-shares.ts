/**
 * Limits each thread of a process to a share of one core, so that a machine with few cores can show how more would
 * scale. Requires the privilege to create cgroups (v1, `cpu` controller), which usually means root.
 */
import { mkdirSync, readdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'

const CONTROLLER = '/sys/fs/cgroup/cpu'
const PERIOD_US = 20_000

/** @returns how many threads have one of the names, and a function that removes their limits */
export function shareOut(pid: number, names: readonly string[], shareOfCore: number) {
  const nameOf = (id: string) => readFileSync(`/proc/${pid}/task/${id}/comm`, 'latin1').trim()
  const threads = readdirSync(`/proc/${pid}/task`).filter((id) => names.includes(nameOf(id)))
  const groups = threads.map((id) => {
    const group = `${CONTROLLER}/hanse-bench-${id}`
    mkdirSync(group)
    writeFileSync(`${group}/cpu.cfs_period_us`, String(PERIOD_US))
    writeFileSync(`${group}/cpu.cfs_quota_us`, String(Math.round(PERIOD_US * shareOfCore)))
    writeFileSync(`${group}/tasks`, id)
    return { id, group }
  })
  const free = () => {
    for (const { id, group } of groups) {
      writeFileSync(`${CONTROLLER}/tasks`, id)
      rmdirSync(group)
    }
  }
  return { threads: threads.length, free }
}
