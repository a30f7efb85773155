/**
 * Runs the controller's pod tasks in a separate process, for pods.ts.
 */
import { readFileSync } from 'node:fs'
import { type PodTasksOptions, startPodTasks } from '../../src/kubernetes/testing/pod-tasks-fixture.ts'

/** Resource usage so far, sent in reply to each message. */
export interface Used {
  readonly cpuUs: number
  readonly anonymousMib: number
  /** The highest resident memory so far, without the mapped files, which the kernel can reclaim. */
  readonly peakMib: number
}

const used = (): Used => {
  const { user, system } = process.cpuUsage()
  const status = readFileSync('/proc/self/status', 'utf8')
  const mib = (field: string) => Number(new RegExp(`^${field}:\\s+(\\d+)`, 'm').exec(status)?.[1] ?? 0) / 1_024
  return { cpuUs: user + system, anonymousMib: mib('RssAnon'), peakMib: mib('VmHWM') - mib('RssFile') }
}

process.once('message', async (told: PodTasksOptions) => {
  await startPodTasks(told)
  process.on('message', () => process.send?.(used()))
  process.send?.(used())
})
process.on('disconnect', () => process.exit())
