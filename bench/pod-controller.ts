/**
 * For bench/pods.ts: what the controller does about pods, in a process of its own.
 */
import { readFileSync } from 'node:fs'
import { type PodTasksOptions, startPodTasks } from '../src/kubernetes/testing/pod-duties-fixture.ts'

/** What it has used so far; told for each message. */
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
