/**
 * `hanse troubleshoot call` reports what real Envoys do, where the stored configuration predicts something else.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer as createHttpServer } from 'node:http'
import { type AddressInfo, connect, createServer, type Server } from 'node:net'
import { test } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { CallProbe } from '#client'
import { ACLToken } from '#codec'
import { findFreePorts } from '#local'
import { type Envoy, OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'

const LOOPBACK = '127.0.0.1'
const MANAGEMENT = '11111111-2222-4333-8444-555555555555'

test('troubleshoot looks at the data plane', { concurrency: true }, async (context) => {
  const bed = new TestBed()
  context.after(() => bed.stop())
  const applications = {
    secure: createServer((socket) => socket.on('error', () => {}).end('hello')),
    api: createHttpServer(({ url }, response) => response.writeHead(url === '/bug' ? 500 : 200).end()),
    db: createServer((socket) => socket.on('error', () => {}).resume()),
    frozen: createServer((socket) => socket.on('error', () => {}).end('hello')),
    gone: createServer(),
    moved: createServer(),
  } satisfies Record<string, Server>
  type Name = keyof typeof applications
  const names = Object.keys(applications) as Name[]
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, ...free] = await findFreePorts(
    7 + 2 * names.length,
  )
  const datacenter = await bed.make({
    ...{ name: 'dc1', ports: { http, dns, server, serf_lan, serf_wan, grpc }, token: MANAGEMENT },
    settings: {
      acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT, agent: MANAGEMENT } },
    },
  })
  datacenter.startServer()
  await datacenter.ready()
  const { client } = datacenter
  const put = (path: string, body: object) => client.expect('PUT', `/v1/${path}`, { body })
  const intend = (Name: string, Action: string) =>
    put('config', { Kind: 'service-intentions', Name, Sources: [{ Name: 'web', Action }] })
  const Checks = [{ Name: 'ready', TTL: '1h', Status: 'passing' }]
  const register = (Name: string, Port: number, sidecar: object = {}) =>
    put('agent/service/register', { Name, Port, Connect: { SidecarService: { Port: free.pop(), Checks, ...sidecar } } })
  const ports = Object.fromEntries(names.map((name) => [name, free.pop() ?? 0])) as Record<Name, number>
  for (const Name of ['secure', 'api']) await put('config', { Kind: 'service-defaults', Name, Protocol: 'http' })
  for (const name of names) {
    await once(applications[name].listen(0, LOOPBACK).unref(), 'listening')
    await register(name, (applications[name].address() as AddressInfo).port)
    await intend(name, 'allow')
  }
  const Upstreams = names.map((name) => ({ DestinationName: name, LocalBindPort: ports[name] }))
  await register('web', 1, { Proxy: { Upstreams } })
  const envoys: Record<string, Envoy & { adminAddress: string }> = {}
  await Promise.all(
    ['web', ...names].map(async (ServiceName) => {
      const body = { ServiceIdentities: [{ ServiceName }] }
      const { SecretID: token } = await client.send('PUT', { path: '/v1/acl/token', kind: ACLToken }, { body })
      const options = { folder: bed.root, datacenter, token, id: `${ServiceName}-sidecar-proxy` }
      envoys[ServiceName] = await startEnvoy(bed.programs, {
        ...options,
        extraStats: ['cluster.*.version_text'],
        ...(ServiceName === 'db' && { binary: OLD_ENVOY }),
      })
    }),
  )
  const admin = `-envoy-admin-endpoint=${envoys['web']?.adminAddress}`
  const env = { CONSUL_HTTP_ADDR: `${LOOPBACK}:${http}`, CONSUL_HTTP_TOKEN: MANAGEMENT }
  const run = (line: string) => bed.programs.hanse(line.split(' '), env)
  const says = (line: string, status: number, patterns: readonly RegExp[], before?: () => Promise<unknown>) =>
    eventually(
      `${line} prints ${patterns[0]}`,
      async () => {
        await before?.()
        const ran = await run(line)
        for (const pattern of patterns) assert.match(ran.output, pattern)
        assert.equal(ran.code, status, ran.output)
      },
      { timeoutMs: 60_000, pollMs: 1_000 },
    )
  const closed = (socket: ReturnType<typeof connect>) =>
    new Promise((resolve) =>
      socket
        .on('error', () => {})
        .on('close', resolve)
        .resume(),
    )

  const tlsOnHttp = async () => {
    await says('troubleshoot call web secure', 0, [
      /^web can call secure\n/,
      /! no new call .*\[observed\]/,
      /is inferred/,
    ])
    const callWithTls = () => closed(connectTls({ host: LOOPBACK, port: ports.secure }))
    const failure = /^web cannot call secure: .* protocol errors?\): web sends TLS .* expects http\n.*protocol to tcp/
    await says('troubleshoot call web secure', 1, [failure, /uses protocol http in dc1 \[inferred\]/], callWithTls)
    const note = /connections from web to secure failed with protocol errors/
    await says('traffic -edges -service secure', 0, [/^web +dc1 +secure +dc1 .* [1-9]\d* +- +-$/m, note])
    assert.match((await run('intention suggest')).output, new RegExp(`WARNING: ${note.source}`))
    await put('config', { Kind: 'service-defaults', Name: 'secure', Protocol: 'tcp' })
    await says('troubleshoot call web secure -live', 0, [/^web can call secure\n/, /✓ live: the application sent data/])
  }

  const liveHttp = async () => {
    const mtls = /✓ live: the destination answered through the sidecar's mTLS connection \[observed\]/
    await says('troubleshoot call web api -live', 0, [mtls, /Observed calls support this result/])
    await says('troubleshoot call web api -live -path /ok', 0, [mtls, /✓ live: GET \/ok returned 200/])
    await says('troubleshoot call web api -live -path /bug', 1, [mtls, /✗ live: GET \/bug returned 500/])
    const { output } = await run(`troubleshoot probe -listener -http -path / localhost:${ports.api}`)
    const steps = CallProbe.fromJson(JSON.parse(output), '', { unknownKeys: 'skip' }).Hops
    assert.match(steps[0]?.Text ?? '', /localhost resolves to/)
    await says('troubleshoot call web api -live -path no-slash', 1, [/starts with \//])
    await says('troubleshoot call web api -live -method POST', 1, [/only GET/])
    await intend('api', 'deny')
    await says('troubleshoot call web api -live -path /ok', 1, [
      /^web cannot call api: the intention/,
      /403: RBAC/,
      mtls,
    ])
  }

  const liveTcp = async () => {
    const open = /✓ live: the destination kept the connection open/
    await says(`troubleshoot call web db -live ${admin}`, 0, [/✓ live: .* handshake .* Envoy's counters/, open])
    await says('troubleshoot call web db -live', 0, [/✓ live: .* handshake .* traffic reports/, open])
    await intend('db', 'deny')
    await says(`troubleshoot call web db -live ${admin}`, 1, [/✗ live: the connection was closed without any data/])
  }

  const frozenDestination = async () => {
    const { pid } = envoys['frozen']!.program
    await says('troubleshoot call web frozen', 0, [/✓ the sidecar of frozen has its configuration .*\[observed\]/])
    process.kill(pid, 'SIGSTOP')
    await intend('frozen', 'deny')
    const doubt =
      /^cannot determine .* denies it, but the sidecar "frozen-sidecar-proxy" of frozen is behind since .* may still let/
    await says('troubleshoot call web frozen', 2, [doubt])
    process.kill(pid, 'SIGCONT')
    await says('troubleshoot call web frozen', 1, [
      /^web cannot call frozen: the intention from "web" to "frozen" denies it\n/,
    ])
  }

  const deadDestination = async () => {
    await envoys['gone']!.program.stop('SIGKILL')
    // Its health check still passes, so only a call shows that it is not running.
    await says('troubleshoot call web gone', 2, [/^cannot determine .* of gone is disconnected from the servers/])
    await says(`troubleshoot call web gone -live ${admin}`, 1, [
      /✓ live: connected/,
      /✗ live: the sidecar could not open an mTLS/,
    ])
    const call = () => closed(connect(ports.gone, LOOPBACK))
    await says(
      'troubleshoot call web gone',
      1,
      [/^web cannot call gone: .* failed in the last 15 seconds .*failed connection/],
      call,
    )
  }

  const deadApplication = async () => {
    applications.moved.close()
    const call = () => closed(connect(ports.moved, LOOPBACK))
    await says(
      'troubleshoot call web moved',
      1,
      [/^web cannot call moved: .* cannot connect to its application\n/],
      call,
    )
  }

  await Promise.all([
    context.test('an application that does not listen is named, although no check notices', deadApplication),
    context.test('TLS on an HTTP port is counted, named and suggested, until the port is TCP', tlsOnHttp),
    context.test('a live call to an HTTP service shows mTLS and the response', liveHttp),
    context.test('a live call to a silent TCP service finds evidence of the handshake', liveTcp),
    context.test('a deny is uncertain while the destination is behind', frozenDestination),
    context.test('a sidecar that accepts the connection does not hide a dead destination', deadDestination),
  ])
})
