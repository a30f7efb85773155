/**
 * What it costs to start the release: CPU of commands, and of a server until it answers. Each program ran before, so that its
 * code is compiled.
 *
 * Yardstick: an empty Node process.
 *
 * What was loaded for nothing, and is not any more: the WebSocket client and `fetch` that an import of `node:http` brings
 * along (the release is CommonJS for that); all of a folder for one function of it, as its index.ts names all (the bundler
 * follows each name); TLS by commands that speak plain HTTP; the wire form of some 300 types that a program declares and does
 * not send; a gRPC client by servers without etcd; the whole server by `hanse validate`.
 */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ServerProcess, serverSettings } from '../test/e2e-agent/server-process.ts'
import { HANSE } from '../test/support/programs.ts'
import { median } from './child.ts'
import { type BenchResult, benchResult } from './result.ts'

const RUNS = 20
const SERVER_STARTS = 5
const COMMAND_GOAL_S = 0.12
const VALIDATE_GOAL_S = 0.25
const SERVER_GOAL_S = 0.6
/** Of the times in /proc. */
const TICKS_PER_S = 100

/** CPU time of one run of a command with all that it starts, in seconds: the mean of many, as the shell counts them. */
function cpuOf(...command: readonly string[]): number {
  const loop = `i=0; while [ $i -lt ${RUNS} ]; do "$@" > /dev/null 2>&1 < /dev/null; i=$((i + 1)); done; times`
  const { stdout } = spawnSync('sh', ['-c', loop, 'sh', ...command], { encoding: 'utf8' })
  const [, ofChildren = ''] = stdout.trim().split('\n')
  const times = [...ofChildren.matchAll(/(\d+)m([\d.]+)s/g)]
  return times.reduce((sum, [, minutes, seconds]) => sum + Number(minutes) * 60 + Number(seconds), 0) / RUNS
}

/** CPU time that a server has used when it answers, in seconds. */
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

/** Asks all of it. */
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
