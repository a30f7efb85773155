/**
 * CPU and memory usage of a process and its descendants, read from /proc.
 */
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'

const TICK_US = 1e6 / Number(execFileSync('getconf', ['CLK_TCK'], { encoding: 'utf8' }))
const BYTES_PER_KB = 1024

/** A process and its descendants. */
export function withChildren(pid: number): readonly number[] {
  const tasks = `/proc/${pid}/task`
  const children = readdirSync(tasks).flatMap((task) =>
    readFileSync(`${tasks}/${task}/children`, 'utf8').trim().split(' ').filter(Boolean).map(Number),
  )
  return [pid, ...children.flatMap(withChildren)]
}

const sum = (values: readonly number[]) => values.reduce((total, value) => total + value, 0)

/** Returns the fields after the process name, which may contain spaces, and ends at the last parenthesis. */
const statFields = (stat: string) => stat.replace(/^.*\) /s, '').split(' ')
const cpuTicks = (fields: readonly string[]) => Number(fields[11]) + Number(fields[12])

/** CPU time of all threads since the start, in microseconds. */
export function cpuUsOf(pid: number): number {
  const ticks = withChildren(pid).map((each) => cpuTicks(statFields(readFileSync(`/proc/${each}/stat`, 'latin1'))))
  return sum(ticks) * TICK_US
}

/** CPU time of one process's live threads, in microseconds. The scheduler's figures are finer than clock ticks. */
export function scheduledUsOf(pid: number): number {
  const files = readdirSync(`/proc/${pid}/task`).map((task) => `/proc/${pid}/task/${task}/schedstat`)
  return sum(files.map((file) => Number.parseInt(readFileSync(file, 'latin1'), 10))) / 1_000
}

/** The scheduler's figures for a process's main thread, since its start. */
export interface MainThread {
  readonly pid: number
  readonly cpuMs: number
  /** The time for which the thread was runnable, but had no CPU. */
  readonly waitMs: number
  /** Whether it is running or waiting for a CPU now. */
  readonly isRunnable: boolean
  /** The CPU time of all the process's threads, without its children. */
  readonly processCpuMs: number
}

/** Returns undefined if the process has exited. */
export function mainThreadOf(pid: number): MainThread | undefined {
  const [cpuNs, waitNs] = readProcessFile(pid, 'schedstat').split(' ')
  const stat = statFields(readProcessFile(pid, 'stat'))
  if (waitNs === undefined || stat.length === 1) return undefined
  const processCpuMs = (cpuTicks(stat) * TICK_US) / 1_000
  return { pid, cpuMs: Number(cpuNs) / 1e6, waitMs: Number(waitNs) / 1e6, isRunnable: stat[0] === 'R', processCpuMs }
}

/** Reads a file in a process's directory in /proc. The text is empty if the process or the thread has exited. */
export function readProcessFile(pid: number, file: string): string {
  try {
    return readFileSync(`/proc/${pid}/${file}`, 'latin1')
  } catch {
    return ''
  }
}

/** Anonymous memory (neither file-backed nor shared), in bytes. */
export function memoryOf(pid: number): number {
  return bytesOf(pid, 'smaps_rollup', /^Anonymous:\s+(\d+) kB$/m)
}

/** Resident memory, including file-backed pages, in bytes. */
export function residentOf(pid: number): number {
  return bytesOf(pid, 'status', /^VmRSS:\s+(\d+) kB$/m)
}

/** The highest resident memory so far, without the mapped files, which the kernel can reclaim, in bytes. */
export function peakMemoryOf(pid: number): number {
  return bytesOf(pid, 'status', /^VmHWM:\s+(\d+) kB$/m) - bytesOf(pid, 'status', /^RssFile:\s+(\d+) kB$/m)
}

function bytesOf(pid: number, file: string, line: RegExp): number {
  const kb = withChildren(pid).map((each) => Number(line.exec(readFileSync(`/proc/${each}/${file}`, 'latin1'))?.[1]))
  return sum(kb) * BYTES_PER_KB
}
