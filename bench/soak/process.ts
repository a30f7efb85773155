/**
 * The process of a benchmark that runs the real controller: its namespaces, and how it ends.
 */
import { spawnSync } from 'node:child_process'
import { readlinkSync } from 'node:fs'
import type { Programs } from '../../test/support/programs.ts'
import { setUpNetwork } from '../fleet/real-pods.ts'

/**
 * Returns only in a copy of this process that has its own mount and network namespaces. The benchmark mounts over system
 * files, which it must never do in its caller's namespace.
 */
export function enterNamespaces(): void {
  if (
    process.env.HANSE_SOAK_PARENT !== `${process.ppid}` ||
    readlinkSync('/proc/self/ns/mnt') === readlinkSync(`/proc/${process.ppid}/ns/mnt`)
  ) {
    const command = ['setpriv', '--pdeathsig=TERM', process.execPath, ...process.execArgv, ...process.argv.slice(1)]
    const env = { ...process.env, HANSE_SOAK_PARENT: `${process.pid}` }
    process.exit(spawnSync('unshare', ['--net', '--mount', ...command], { stdio: 'inherit', env }).status ?? 1)
  }
  setUpNetwork()
}

/** Returns a function that calls `stop` and exits. After a signal or an uncaught error, it first prints the programs' logs. */
export function stopOnExit(programs: Programs, stop: () => Promise<unknown>): (code: number) => Promise<void> {
  let isExiting = false
  async function exit(code: number): Promise<void> {
    if (isExiting) return
    isExiting = true
    for (const { name, output } of code === 0 ? [] : programs.started)
      process.stderr.write(`${name}:\n${output.slice(-2_000)}\n`)
    await stop()
    process.exit(code)
  }
  process.on('SIGTERM', () => exit(1)).on('SIGINT', () => exit(1))
  process.on('uncaughtException', (error) => {
    process.stderr.write(`${error.stack}\n`)
    void exit(1)
  })
  return exit
}
