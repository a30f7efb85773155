/**
 * A memory limit for the fleet's server, in a new cgroup below this process's own. Requires root and cgroup v1.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { MIB } from './meter.ts'

export class MemoryLimit {
  /** Runs a command in the cgroup. */
  readonly prefix: readonly string[]
  readonly #group: string
  readonly #neighbor: ChildProcess | undefined

  /** @param neighborMib - the memory of another process in the cgroup, which stands for a managed etcd */
  constructor(limitMib: number, neighborMib: number) {
    const own = /^\d+:memory:(.*)$/m.exec(readFileSync('/proc/self/cgroup', 'utf8'))?.[1]
    if (own === undefined) throw new Error('--memory needs the memory controller of cgroup v1')
    this.#group = join('/sys/fs/cgroup/memory', own, `hanse-bench-${process.pid}`)
    mkdirSync(this.#group)
    writeFileSync(join(this.#group, 'memory.limit_in_bytes'), String(limitMib * MIB))
    this.prefix = ['sh', '-c', 'echo $$ > "$0" && exec "$@"', join(this.#group, 'cgroup.procs')]
    if (neighborMib === 0) return
    const hold = `globalThis.held = Buffer.alloc(${neighborMib * MIB}, 1); process.stdin.resume()`
    this.#neighbor = spawn('env', [...this.prefix, process.execPath, '-e', hold])
  }

  /** Removes the cgroup, once the server has stopped, and reports whether the kernel has killed a process in it. */
  async remove(): Promise<void> {
    if (this.#neighbor?.kill()) await once(this.#neighbor, 'exit')
    const kills = /^oom_kill (\d+)$/m.exec(readFileSync(join(this.#group, 'memory.oom_control'), 'utf8'))?.[1]
    process.stderr.write(`  ${kills} OOM kills\n`)
    rmdirSync(this.#group)
  }
}
