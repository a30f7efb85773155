/**
 * Startup cost of the release: CPU time of commands, and of a server until its first response. Each command has run
 * before, so the compile cache is warm.
 *
 * Baseline: an empty Node process.
 *
 * Startup avoids loading these: the WebSocket client and `fetch`, which an ES import of `node:http` pulls in (hence the
 * release is CommonJS); a whole folder for one function that its index.ts re-exports (the bundler resolves each name);
 * TLS in commands that use plain HTTP; the codecs of some 300 types that a command declares but does not send; the gRPC
 * client in servers without etcd; the whole server in `hanse validate`.
 */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ServerProcess, serverSettings } from '../../test/e2e-agent/server-process.ts'
import { HANSE } from '../../test/support/programs.ts'
import { median } from '../support/child.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'

const RUNS = sized(20, 2)
const SERVER_STARTS = sized(5, 1)
const COMMAND_GOAL_S = 0.12
const VALIDATE_GOAL_S = 0.25
const SERVER_GOAL_S = 0.6
/** Unit of the CPU times in /proc. */
const TICKS_PER_S = 100

/** Mean CPU time of a command and its child processes over many runs, in seconds, as reported by the shell. */
function cpuOf(...command: readonly string[]): number {
  const loop = `i=0; while [ $i -lt ${RUNS} ]; do "$@" > /dev/null 2>&1 < /dev/null; i=$((i + 1)); done; times`
  const { stdout } = spawnSync('sh', ['-c', loop, 'sh', ...command], { encoding: 'utf8' })
  const [, ofChildren = ''] = stdout.trim().split('\n')
  const times = [...ofChildren.matchAll(/(\d+)m([\d.]+)s/g)]
  return times.reduce((sum, [, minutes, seconds]) => sum + Number(minutes) * 60 + Number(seconds), 0) / RUNS
}

/** CPU time that a server has used by its first response, in seconds. */
async function cpuUntilServing(): Promise<number> {
  const server = await ServerProcess.start()
  try {
    const [, fields = ''] = readFileSync(`/proc/${server.pid}/stat`, 'utf8').split(') ')
    const [user = 0, system = 0, usersChildren = 0, systemsChildren = 0] = fields.split(' ').slice(11, 15).map(Number)
    return (user + system + usersChildren + systemsChildren) / TICKS_PER_S
  } finally {
    await server.stop()
  }
}

/** Runs all startup measurements. */
export async function run(): Promise<readonly BenchResult[]> {
  const directory = mkdtempSync(join(tmpdir(), 'hanse-bench-'))
  const server = await ServerProcess.start()
  try {
    const file = join(directory, 'server.json')
    writeFileSync(file, JSON.stringify(serverSettings(directory)))
    const at = `-http-addr=127.0.0.1:${server.httpPort}`
    const bareS = cpuOf(process.execPath, '-e', '0')
    const ask = (name: string, goalS: number, ...more: readonly string[]) => {
      const question = `CPU of hanse ${name}; baseline: an empty Node process`
      return benchResult(question, 's', cpuOf(HANSE, ...name.split(' '), ...more), bareS, { valueAtMost: goalS })
    }
    await server.ask('PUT', '/v1/kv/a', { body: 'x' })
    const commands = [
      ask('version', COMMAND_GOAL_S),
      ask('members', COMMAND_GOAL_S, at),
      ask('kv get', COMMAND_GOAL_S, at, 'a'),
      ask('validate', VALIDATE_GOAL_S, file),
    ]
    const starts: number[] = []
    while (starts.length < SERVER_STARTS) starts.push(await cpuUntilServing())
    const question = 'CPU of a server until its first response; baseline: an empty Node process'
    return [...commands, benchResult(question, 's', median(starts), bareS, { valueAtMost: SERVER_GOAL_S })]
  } finally {
    await server.stop()
    rmSync(directory, { recursive: true, force: true })
  }
}
