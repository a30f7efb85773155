/**
 * Runs the controller's pod tasks in a separate process, for bench/pods.ts.
 */
import { readFileSync } from 'node:fs'
import { type PodTasksOptions, startPodTasks } from '../src/kubernetes/testing/pod-tasks-fixture.ts'

/** Resource usage so far, sent in reply to each message. */
export interface Used {
  readonly cpuUs: number
  readonly anonymousMib: number
}

const used = (): Used => {
  const { user, system } = process.cpuUsage()
  const [, kib = '0'] = /^RssAnon:\s+(\d+)/m.exec(readFileSync('/proc/self/status', 'utf8')) ?? []
  return { cpuUs: user + system, anonymousMib: Number(kib) / 1_024 }
}

process.once('message', async (told: PodTasksOptions) => {
  await startPodTasks(told)
  process.on('message', () => process.send?.(used()))
  process.send?.(used())
})
process.on('disconnect', () => process.exit())
