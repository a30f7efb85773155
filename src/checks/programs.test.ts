/**
 * Tests script, OS service and Docker probes, with real processes and a fake Docker API on a Unix socket.
 */
import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { ManualClock, seededRandom } from '#base'
import { eventually } from '../../test/support/eventually.ts'
import { DockerStreamDecoder, probeDocker } from './docker.ts'
import { probeOsService, probeScript } from './programs.ts'
import { runProbe } from './testing/probe-fixture.ts'

const env = { PATH: process.env.PATH }

function directory(context: TestContext): string {
  const path = mkdtempSync(join(tmpdir(), 'hanse-check-'))
  context.after(() => rmSync(path, { recursive: true }))
  return path
}

/** Whether a `sleep` process has exited. Its PID may have been reused, and a zombie has an empty command line. */
function hasEnded(pid: number): boolean {
  try {
    return !readFileSync(`/proc/${pid}/cmdline`, 'utf8').startsWith('sleep')
  } catch {
    return true
  }
}

test('probeScript() maps the exit status to the check status and captures the output, without a shell', async () => {
  const run = (...Args: string[]) => runProbe(probeScript, { Args }, { env })
  assert.deepEqual(await run('echo', '$HOME; ok'), { status: 'passing', output: '$HOME; ok' })
  assert.deepEqual(await run('sh', '-c', 'echo hot >&2; exit 1'), { status: 'warning', output: 'hot' })
  assert.deepEqual(await run('sh', '-c', 'exit 2'), { status: 'critical', output: '' })
  assert.match((await run('/no/such/program')).output, /^Cannot run "\/no\/such\/program": .*ENOENT/)
  assert.equal((await run('echo', 'a\0b')).status, 'critical')
  const old = await runProbe(probeScript, { ScriptArgs: ['echo', 'old name'] }, { env })
  assert.equal(old.output, 'old name')
})

test('probeScript() keeps a bounded part of an endless output', async () => {
  const Args = ['sh', '-c', 'yes | head -c 1000000']
  const { output } = await runProbe(probeScript, { Args, OutputMaxSize: 4 }, { env })
  assert.equal(output, 'y\ny\n ... (captured 4 of 1000000 bytes)')
})

test('probeScript() kills a command and its children on timeout, and logs it', async (context) => {
  const file = join(directory(context), 'pid')
  const lines: string[] = []
  const warn = (message: string) => void lines.push(message)
  const clock = new ManualClock()
  const Args = ['sh', '-c', `trap "" TERM; echo begun; sleep 300 & echo $! > ${file}; wait`]
  const probe = runProbe(probeScript, { Args, Timeout: 1e9 }, { env, warn, clock })
  await eventually('the command is running', () => existsSync(file) && readFileSync(file, 'utf8') !== '')
  clock.advance(1_000)
  assert.deepEqual(await probe, { status: 'critical', output: 'Timed out (1000 ms) running check: begun' })
  await eventually('the command has exited', () => hasEnded(Number(readFileSync(file, 'utf8'))))
  const killed = await runProbe(probeScript, { Args: ['sh', '-c', 'kill -9 $$'] }, { env, warn })
  assert.deepEqual(killed, { status: 'critical', output: 'The command was killed by SIGKILL' })
  assert.deepEqual(lines, ['script check timed out and was killed', 'script check was killed by another process'])
})

test('probeScript() neither waits for nor kills a daemon that the command leaves running', async (context) => {
  const file = join(directory(context), 'said')
  const daemon = `while sleep 0.1; do echo alive; echo $$ > ${file}; done`
  const result = await runProbe(probeScript, { Args: ['sh', '-c', `sh -c '${daemon}' & echo done`] }, { env })
  assert.equal(result.status, 'passing')
  rmSync(file, { force: true })
  // Wait until the daemon has printed again and is still alive.
  await eventually('the daemon is running', () => existsSync(file) && readFileSync(file, 'utf8') !== '')
  process.kill(Number(readFileSync(file, 'utf8')), 'SIGKILL')
})

test("a script check does not inherit the agent's secrets", async () => {
  const secrets = { CONSUL_HTTP_TOKEN: 'a', HANSE_REPLICATION_TOKEN: 'b', CONSUL_HTTP_AUTH: 'c' }
  const { output } = await runProbe(
    probeScript,
    { Args: ['env'] },
    { env: { ...env, ...secrets, CONSUL_HTTP_ADDR: 'd' } },
  )
  assert.match(output, /^CONSUL_HTTP_ADDR=d$/m)
  assert.doesNotMatch(output, /TOKEN|AUTH/)
})

test("probeOsService() reports the systemd unit's state, and warns if systemd cannot be queried", async (context) => {
  // Tests run in containers without systemd, so a script replaces systemctl.
  const folder = directory(context)
  const systemctl = `#!/bin/sh
case "$4" in
  up) echo LoadState=loaded; echo ActiveState=active;;
  down) echo LoadState=loaded; echo ActiveState=failed;;
  none) echo LoadState=not-found; echo ActiveState=inactive;;
  *) echo "Failed to connect to bus" >&2; exit 1;;
esac`
  writeFileSync(join(folder, 'systemctl'), systemctl, { mode: 0o755 })
  const ask = (OSService: string) => runProbe(probeOsService, { OSService }, { env: { PATH: `${folder}:${env.PATH}` } })
  assert.deepEqual(await Promise.all(['up', 'down', 'none', 'x'].map(ask)), [
    { status: 'passing', output: 'The service "up" is active' },
    { status: 'critical', output: 'The service "down" is failed' },
    { status: 'critical', output: 'The service "none" does not exist' },
    { status: 'warning', output: 'Failed to query systemd for the service "x": Failed to connect to bus' },
  ])
  const missing = await runProbe(probeOsService, { OSService: 'up' }, { env: { PATH: '/nowhere' } })
  assert.match(missing.output, /^Failed to query systemd for the service "up": .*ENOENT/)
})

/** Docker 1.12, which does not report its API version, and Docker 29. */
const ENGINES = [
  { says: undefined, oldest: 24, newest: 24 },
  { says: '1.52', oldest: 44, newest: 52 },
]

/** Fakes Docker's exec API. The command's arguments determine how it exits. */
async function docker(
  context: TestContext,
  { says, oldest, newest }: (typeof ENGINES)[number],
): Promise<{ DOCKER_HOST: string; commands: string[][] }> {
  const commands: string[][] = []
  const answer = async (request: IncomingMessage, response: ServerResponse) => {
    const text = Buffer.concat(await request.toArray()).toString()
    const [, , , name = '', action = ''] = (request.url ?? '').split('/')
    const say = (status: number, json: object) => response.writeHead(status).end(JSON.stringify(json))
    if (request.url === '/_ping') return response.writeHead(200, says ? { 'api-version': says } : {}).end('OK')
    const version = Number(/^\/v1\.(\d+)\//.exec(request.url ?? '')?.[1])
    if (!(version >= oldest && version <= newest)) return say(400, { message: `API 1.${version} is not spoken here` })
    if (request.url?.includes('/containers/')) {
      if (name !== 'web') return say(404, { message: `No such container: ${name}` })
      commands.push(JSON.parse(text).Cmd)
      return say(201, { Id: String(commands.length - 1) })
    }
    const [program = '', code = '0'] = commands[Number(name)] ?? []
    if (action === 'json') return say(200, { ExitCode: Number(code), Running: false })
    if (program === 'hang') return response.flushHeaders()
    const piece = (stream: number, said: string) => {
      const header = Buffer.from([stream, 0, 0, 0, 0, 0, 0, 0])
      header.writeUInt32BE(said.length, 4)
      return Buffer.concat([header, Buffer.from(said)])
    }
    return response.end(Buffer.concat([piece(1, 'out '), piece(2, 'err')]))
  }
  const path = join(directory(context), 'docker.sock')
  const server = createServer((request, response) => void answer(request, response))
  await new Promise<void>((resolve) => server.listen(path, resolve))
  context.after(() => {
    server.closeAllConnections()
    server.close()
  })
  return { DOCKER_HOST: `unix://${path}`, commands }
}

test('probeDocker() runs a command in a container, using a shell only if the check specifies one', async (context) => {
  for (const engine of ENGINES) await runsPrograms(context, engine)
})

async function runsPrograms(context: TestContext, engine: (typeof ENGINES)[number]): Promise<void> {
  const { DOCKER_HOST, commands } = await docker(context, engine)
  const ask = (DockerContainerID: string, Args: string[], more = {}) =>
    runProbe(probeDocker, { DockerContainerID, Args, ...more }, { env: { DOCKER_HOST } })
  assert.deepEqual(await ask('web', ['check', '0']), { status: 'passing', output: 'out err' })
  assert.deepEqual(await ask('web', ['check', '1']), { status: 'warning', output: 'out err' })
  assert.equal((await ask('web', ['check', '126'])).status, 'critical')
  await ask('web', ['check', '$X'], { Shell: '/bin/bash' })
  assert.deepEqual(commands.at(-1), ['/bin/bash', '-c', 'check $X'])
  const unknown = await ask('../other', ['check'])
  assert.equal(unknown.output, 'Docker, container "../other": No such container: ..%2Fother')
  const late = await ask('web', ['hang'], { Timeout: 200_000_000 })
  assert.deepEqual(late, { status: 'critical', output: 'Timed out (200 ms) running check' })
  const without = { env: { DOCKER_HOST: 'unix:///nowhere/docker.sock' } }
  const { output } = await runProbe(probeDocker, { DockerContainerID: 'web', Args: ['x'] }, without)
  assert.equal(output, 'Docker, container "web": the Docker socket does not exist on this host')
  assert.equal(existsSync('/nowhere'), false)
}

test('DockerStreamDecoder returns the frame payloads however the stream is split, and accepts any bytes', () => {
  const random = seededRandom(5)
  const stream = Buffer.from([1, 0, 0, 0, 0, 0, 0, 2, 65, 66, 2, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 1, 67])
  for (let round = 0; round < 500; round++) {
    const given: Buffer[] = []
    const pieces = new DockerStreamDecoder((piece) => void given.push(piece))
    for (let at = 0; at < stream.length;) {
      const end = at + 1 + random.int(6)
      pieces.take(stream.subarray(at, end))
      at = end
    }
    assert.equal(Buffer.concat(given).toString(), 'ABC')
    const noise = Buffer.from(Array.from({ length: random.int(64) }, () => random.int(256)))
    given.length = 0
    new DockerStreamDecoder((piece) => void given.push(piece)).take(noise)
    assert.ok(Buffer.concat(given).length <= noise.length)
  }
})
