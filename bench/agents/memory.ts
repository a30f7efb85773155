/**
 * Memory benchmark: resident memory of `hanse agent` and its child processes when idle, with a catalog of 5,500
 * instances, and when idle after the very first start (the compile cache is empty, so the compiler stays in memory).
 * Also measures an idle mesh gateway and sidecar, and the server's anonymous memory after the runtime has released what
 * only startup needed.
 *
 * Baseline: an empty Node process. It reaches 50 MB with the first HTTP request that it sends, and 50 MB is the goal
 * for a whole proxy: most of it is pages of the Node binary, which all processes on a machine share.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { freePort, ServerProcess } from '../../test/e2e-agent/server-process.ts'
import { HANSE, Programs } from '../../test/support/programs.ts'
import { fillServer } from '../support/fill-server.ts'
import { memoryOf, residentOf } from '../support/process-use.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'

/** Long enough for the startup timers to fire and for startup garbage to be collected. */
const SETTLE_MS = sized(5_000, 0)
/** Time until all startup garbage has been collected. */
const REST_MS = sized(35_000, 0)
const IDLE_GOAL_MB = 110
const OWN_GOAL_MB = 45
const PROXY_GOAL_MB = 50
const KB_PER_MB = 1024

const sleep = (ms: number) => new Promise<void>((resolve) => setTimeout(resolve, ms))

const residentMb = (pid: number) => residentOf(pid) / KB_PER_MB ** 2
const anonymousMb = (pid: number) => memoryOf(pid) / KB_PER_MB ** 2

async function bareNode(): Promise<ChildProcess> {
  const program = "console.log('up'); setInterval(() => {}, 1e6)"
  const child = spawn(process.execPath, ['-e', program], { stdio: ['ignore', 'pipe', 'inherit'] })
  if (child.stdout) await once(child.stdout, 'data')
  return child
}

/** Resident memory of a mesh gateway and of a sidecar, each measured on its second start. */
async function proxiesMb(): Promise<{ readonly gateway: number; readonly sidecar: number }> {
  const service = { name: 'web', port: 1, connect: { sidecar_service: { port: await freePort() } } }
  const server = await ServerProcess.start({ connect: { enabled: true }, service })
  const programs = new Programs()
  const idle = async (says: RegExp, ...words: readonly string[]): Promise<number> => {
    const command = [HANSE, 'connect', 'proxy', `-http-addr=127.0.0.1:${server.httpPort}`, ...words]
    for (let runs = 1; ; runs++) {
      const program = programs.start('a proxy', command)
      await program.says(says)
      await sleep(SETTLE_MS)
      const mb = residentMb(program.pid)
      await program.stop()
      if (runs === 2) return mb
    }
  }
  try {
    return {
      gateway: await idle(/gateway listening/, '-gateway=mesh', `-address=127.0.0.1:${await freePort()}`),
      sidecar: await idle(/listener open/, '-sidecar-for=web'),
    }
  } finally {
    await programs.stop()
    await server.stop()
  }
}

/** Memory of an idle server. The compile cache is empty on the first start and warm on the second. */
async function idleMb(cache: string, settleMs = SETTLE_MS, mbOf = residentMb): Promise<number> {
  const server = await ServerProcess.start({}, { XDG_CACHE_HOME: cache })
  try {
    await sleep(settleMs)
    return mbOf(server.pid)
  } finally {
    await server.stop()
  }
}

async function filledMb(): Promise<number> {
  const server = await ServerProcess.start()
  try {
    await fillServer(server.httpPort)
    await sleep(SETTLE_MS)
    return residentMb(server.pid)
  } finally {
    await server.stop()
  }
}

export async function run(): Promise<readonly BenchResult[]> {
  const cache = mkdtempSync(join(tmpdir(), 'hanse-bench-'))
  const bare = await bareNode()
  try {
    const firstMb = await idleMb(cache)
    const laterMb = await idleMb(cache)
    const ownMb = await idleMb(cache, REST_MS, anonymousMb)
    const bareMb = residentMb(bare.pid ?? 0)
    const what = 'resident memory of a server'
    const baseline = 'baseline: an empty Node process'
    const proxies = await proxiesMb()
    const proxyGoal = { valueAtMost: PROXY_GOAL_MB }
    return [
      benchResult(`${what}, idle; ${baseline}`, 'MB', laterMb, bareMb, { valueAtMost: IDLE_GOAL_MB }),
      benchResult(`${what}, idle after the first start ever; ${baseline}`, 'MB', firstMb, bareMb),
      benchResult(`anonymous memory of an idle server; ${baseline}`, 'MB', ownMb, anonymousMb(bare.pid ?? 0), {
        valueAtMost: OWN_GOAL_MB,
      }),
      benchResult(`resident memory of a mesh gateway, idle; ${baseline}`, 'MB', proxies.gateway, bareMb, proxyGoal),
      benchResult(`resident memory of a sidecar, idle; ${baseline}`, 'MB', proxies.sidecar, bareMb, proxyGoal),
      benchResult(`${what}, 5,500 instances; ${baseline}`, 'MB', await filledMb(), bareMb),
    ]
  } finally {
    bare.kill()
    rmSync(cache, { recursive: true, force: true })
  }
}
