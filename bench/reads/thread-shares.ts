/**
 * Limits each thread of a process to a share of one core, so that a machine with few cores can show how more would
 * scale. Requires the privilege to create cgroups (v1, `cpu` controller), which usually means root.
 */
import { mkdirSync, readdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'

const CONTROLLER = '/sys/fs/cgroup/cpu'
const PERIOD_US = 20_000

/** @returns a function that removes the limits */
export function shareOut(pid: number, names: readonly string[], shareOfCore: number): () => void {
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
  return () => {
    for (const { id, group } of groups) {
      writeFileSync(`${CONTROLLER}/tasks`, id)
      rmdirSync(group)
    }
  }
}
