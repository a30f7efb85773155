/**
 * Gives threads of a process a share of one core each, so that a machine with few cores can tell what many would do. It needs the
 * right to make control groups (`cpu`, version 1), which root has on this kind of machine.
 */
import { mkdirSync, readdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'

const CONTROLLER = '/sys/fs/cgroup/cpu'
const PERIOD_US = 20_000

/** @returns gives the threads their freedom back */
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
