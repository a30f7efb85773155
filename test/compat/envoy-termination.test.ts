/**
 * Pods and gateways terminate under load with real Envoys, and the catalog never learns of it. The test acts as the
 * kubelet, and runs the hooks of the injector and the chart. The long form adds a caller in another datacenter.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, request } from 'node:http'
import { connect, createServer as createHttp2Server, type Http2Session } from 'node:http2'
import { createServer as createTcpServer } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, before, describe, test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { connect as connectTls } from 'node:tls'
import { promisify } from 'node:util'
import { AccessLogsConfig } from '#codec'
import { findFreePorts } from '#local'
import { POD_HOOK_KEY, podConfigOf, REFUSED_HEADER, TERMINATING_CHECK_NOTES } from '#mesh'
import { buildBootstrap, linuxVersion } from '#xds'
import { injectedSidecar } from '../../src/kubernetes/injection/testing/running-pod-fixture.ts'
import { type Datacenter, readEachOther } from '../support/datacenter.ts'
import { bootstrapConfigOf, ENVOY, OLD_ENVOY } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { LONG, longTest } from '../support/long.ts'

const Address = '127.0.0.1'
const PROTOCOLS = { http: 'http', grpc: 'grpc', tcp: 'tcp', last: 'http', alive: 'http' } as const
type Service = keyof typeof PROTOCOLS
const SERVICES = Object.keys(PROTOCOLS) as Service[]
const PATIENT = { timeoutMs: 45_000 }
const injected = injectedSidecar({ metadata: { name: 'pod' }, spec: { containers: [{ name: 'app' }] } }, () => 0)
const appHook = injected.pod.spec.containers[0]?.lifecycle?.preStop?.httpGet
const KEY = appHook?.httpHeaders?.[0]?.value ?? ''

const bed = new TestBed()
const xdsPorts = new Map<Datacenter, number>()
const cleanups: (() => void)[] = []
/** Each caller's upstream ports, in the order of SERVICES. */
const callers: (readonly number[])[] = []
/** The paths of the requests that the applications have received. */
const received: string[] = []
let dc1: Datacenter
let gateway: Awaited<ReturnType<typeof startProxy>>
let sent = 0

async function post(port: number, path: string, headers = {}): Promise<string> {
  const asked = request({ host: Address, port, path, headers, method: 'POST', agent: false })
  const [response] = await once(asked.end(), 'response')
  return `${response.statusCode} ${await text(response)}`.trim()
}

async function call(service: Service, ports: readonly number[], path = `/call/${sent++}`): Promise<string> {
  const port = ports[SERVICES.indexOf(service)] ?? 0
  if (service !== 'grpc') return post(port, path)
  const session = connect(`http://${Address}:${port}`).on('error', () => {})
  try {
    const stream = session.request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc' })
    const [headers] = await once(stream.end(Buffer.alloc(5)), 'response')
    return `${headers['grpc-status'] ?? headers[':status']} ${headers['grpc-message'] ?? (await text(stream))}`
  } finally {
    session.close()
  }
}

async function startDatacenter(name: string, primaryGateways?: readonly string[]): Promise<Datacenter> {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await findFreePorts(6)
  const ports = { http, dns, server, serf_lan, serf_wan, grpc }
  const datacenter = await bed.make({ name, ports, ...(primaryGateways && { primaryGateways }) })
  xdsPorts.set(datacenter, grpc)
  datacenter.startServer()
  await datacenter.ready()
  return datacenter
}

async function startProxy(datacenter: Datacenter, ID: string, fields: object, binary = ENVOY) {
  const [Port = 0, admin = 0, ready = 0] = await findFreePorts(3)
  const register = (more = {}) =>
    datacenter.client.expect('PUT', '/v1/agent/service/register', {
      body: { Kind: 'connect-proxy', ID, Name: ID, Address, Port, ...fields, ...more },
    })
  await register()
  const at = (port = 0) => ({ host: Address, port })
  const bootstrap = buildBootstrap({
    ...{
      proxyId: ID,
      service: ID,
      datacenter: datacenter.name,
      server: { at: at(xdsPorts.get(datacenter)), token: '' },
    },
    ...{ admin: at(admin), ready: at(ready), servesLifecycle: true, prometheus: { path: '/metrics' } },
    ...{
      omitDeprecatedTags: true,
      config: await bootstrapConfigOf(datacenter.client, ID),
      accessLogs: AccessLogsConfig.of(),
      linux: linuxVersion(),
      environment: {},
    },
  })
  const flags = '--concurrency 2 --log-level warning --disable-hot-restart --drain-strategy immediate'.split(' ')
  const command = [binary, '--config-yaml', JSON.stringify(bootstrap), ...flags]
  const envoy = bed.programs.start(ID, command, { env: { [POD_HOOK_KEY.variable]: KEY } })
  await eventually(
    `${ID} is ready`,
    async () => assert.equal(await post(ready, '/ready').catch(() => envoy.output), '200 LIVE'),
    PATIENT,
  )
  const hook = (path = '', key = KEY) => post(ready, path, { [POD_HOOK_KEY.header]: key })
  return { envoy, Port, admin, ready, register, hook }
}

const startGateway = (datacenter: Datacenter, id: string) =>
  startProxy(datacenter, id, { Kind: 'mesh-gateway', Name: 'mesh-gateway', Meta: { 'consul-wan-federation': '1' } })

async function startCaller(datacenter: Datacenter): Promise<void> {
  const ports = await findFreePorts(SERVICES.length)
  const Upstreams = SERVICES.map((DestinationName, at) => ({
    DestinationName,
    Datacenter: 'dc1',
    LocalBindPort: ports[at],
  }))
  await startProxy(datacenter, 'web', { Proxy: { DestinationServiceName: 'web', Upstreams } })
  callers.push(ports)
}

/** Starts an application that answers with its name, and its sidecar. A request for `/slow` waits for `finish`. */
async function startPod(service: Service, name: string, binary = ENVOY) {
  const [LocalServicePort = 0] = await findFreePorts(1)
  const slow = Promise.withResolvers<void>()
  const sessions: Http2Session[] = []
  const answer = async (
    { url = '' }: { url?: string | undefined },
    response: { setHeader(name: string, value: string): unknown; end(body: string): unknown },
  ) => {
    received.push(url)
    if (url === '/slow') await slow.promise
    // An application may pass on the headers of a response that it got.
    response.setHeader(REFUSED_HEADER, 'copied')
    response.end(name)
  }
  const app =
    service === 'grpc' ? createHttp2Server(answer).on('session', (each) => sessions.push(each)) : createServer(answer)
  await once(app.listen(LocalServicePort, Address), 'listening')
  const stopListening = () => {
    for (const each of [app, ...sessions]) each.close()
  }
  cleanups.push(stopListening)
  const proxy = { DestinationServiceName: service, LocalServicePort }
  const sidecar = await startProxy(dc1, `${service}-${name}`, { Proxy: proxy }, binary)
  for (const ports of callers)
    await eventually(`${name} answers`, async () => assert.equal(await call(service, ports), `200 ${name}`), PATIENT)
  return { ...sidecar, proxy, stopListening, finish: slow.resolve }
}

/** Runs the steps while the callers call the services. No call may fail or run twice. */
async function underLoad(
  services: readonly Service[],
  steps: (moreCalls: () => Promise<unknown>) => Promise<unknown>,
  from = callers,
) {
  const results: string[] = []
  let isRunning = true
  const loops = services.flatMap((service) =>
    [...from, ...from].map(async (ports) => {
      for (; isRunning; await pause(40))
        results.push(`${await call(service, ports).catch(String)} (${service}, caller ${callers.indexOf(ports)})`)
    }),
  )
  const moreCalls = (wanted = results.length + 15 * loops.length) =>
    eventually('more calls end', () => results.length > wanted, PATIENT)
  await steps(moreCalls).finally(() => {
    isRunning = false
  })
  await Promise.all(loops)
  assert.deepEqual(
    results.filter((each) => !each.startsWith('200 ')),
    [],
  )
  assert.equal(new Set(received).size, received.length)
}

before(async () => {
  dc1 = await startDatacenter('dc1')
  const write = (body: object) => dc1.client.expect('PUT', '/v1/config', { body })
  await write({ Kind: 'proxy-defaults', Name: 'global', MeshGateway: { Mode: 'local' } })
  for (const Name of SERVICES) await write({ Kind: 'service-defaults', Name, Protocol: PROTOCOLS[Name] })
  await startCaller(dc1)
  if (!LONG) return
  gateway = await startGateway(dc1, 'gateway')
  const dc2 = await startDatacenter('dc2', [`${Address}:${gateway.Port}`])
  await startGateway(dc2, 'gateway')
  await readEachOther([dc1, dc2])
  await startCaller(dc2)
})

after(async () => {
  for (const cleanup of cleanups) cleanup()
  await bed.stop()
})

describe('a terminating pod', { concurrency: true }, () => {
  for (const service of ['http', 'grpc', 'tcp'] as const) {
    test(`fails no ${service} call without a catalog update`, async () => {
      const [pod] = await Promise.all([
        startPod(service, 'leaving', service === 'grpc' ? OLD_ENVOY : ENVOY),
        startPod(service, 'staying'),
      ])
      const terminate = async (moreCalls: () => Promise<unknown>) => {
        const sidecarHook = pod.hook(injected.preStop)
        assert.equal(await pod.hook(appHook?.path), '200')
        pod.stopListening()
        assert.equal(await sidecarHook, '200', pod.envoy.output)
        await moreCalls()
        assert.deepEqual(await pod.envoy.stop(), { code: 0, signal: null })
        await moreCalls()
      }
      // A mesh gateway cannot see that the sidecar refuses, and may give it every attempt of a TCP connection.
      await underLoad([service], terminate, service === 'tcp' ? callers.slice(0, 1) : callers)
      await underLoad([service], (moreCalls) => moreCalls())
    })
  }

  longTest('serves again if it outlives a cancelled hook, and refuses only once', async () => {
    const pod = await startPod('alive', 'alive')
    const answers = (status: RegExp) =>
      eventually(
        `calls get ${status}`,
        async () => assert.match(await call('alive', callers[0] ?? []), status),
        PATIENT,
      )
    const startHook = () =>
      request({ host: Address, port: pod.ready, path: injected.preStop, headers: { [POD_HOOK_KEY.header]: KEY } })
        .on('error', () => {})
        .end()
    const first = startHook()
    await answers(/^503/)
    first.destroy()
    await answers(/^200/)
    startHook()
    await underLoad(['alive'], async (moreCalls) => {
      assert.equal(await pod.hook(appHook?.path), '200')
      await moreCalls()
    })
    assert.deepEqual(await pod.envoy.stop(), { code: 0, signal: null })
  })

  test('serves while no other is ready, and finishes a running request', async () => {
    const pod = await startPod('last', 'only')
    const [local = []] = callers
    assert.equal(await pod.hook(injected.preStop, 'wrong'), '403')
    const Check = { TTL: '1h', Status: 'critical', Notes: TERMINATING_CHECK_NOTES }
    await pod.register({ Check, Proxy: { ...pod.proxy, Config: { pod_terminating: true } } })
    const running = call('last', local, '/slow')
    const stopped = pod.hook(injected.preStop).then(() => pod.envoy.stop())
    await underLoad(['last'], async (moreCalls) => {
      assert.equal(await pod.hook(appHook?.path), '200')
      await moreCalls()
    })
    pod.stopListening()
    await eventually('the sidecar refuses connections', async () => {
      assert.match(await call('last', local), /^503/)
      assert.match(await post(pod.admin, '/stats?filter=downstream_cx_overflow'), /: [1-9]/)
    })
    pod.finish()
    assert.equal(await running, '200 only')
    await stopped
  })
})

const TEMPLATE = readFileSync(new URL('../../charts/hanse/templates/_termination.tpl', import.meta.url), 'utf8')
const MESH_GATEWAY_HOOK = 'accepts=1 drains=35 limit=0 stops_listening=true'
const INGRESS_GATEWAY_HOOK = 'accepts=1 drains=35 limit=0 stops_listening=false'
/** The chart's defaults. Each sleep takes a twentieth of its time, and advances the shell's clock by all of it. */
const WAITING_HOOK = `accepts=20 drains=35 limit=86400 stops_listening=true
  sleep() { local s=\${1/0.5/1}; command sleep $(( s * 5 ))e-2; (( SECONDS += s )); echo "time $SECONDS"; }`

/** Runs the script of the chart's preStop hook with these variables. `outlasts()` reads the clock of WAITING_HOOK. */
function runGatewayHook(admin: number, variables: string) {
  const script = / admin\(\).* done\n/s.exec(TEMPLATE)?.[0] ?? assert.fail('the chart has no hook')
  const ended = promisify(execFile)('bash', ['-c', `${variables}\n${script.replace('19000', String(admin))}`], {
    maxBuffer: 1 << 26,
  })
  let seconds = 0
  ended.child.stdout?.on('data', (output: string) => {
    seconds = Number([...output.matchAll(/time (\d+)\n/g)].at(-1)?.[1] ?? seconds)
  })
  cleanups.push(() => ended.child.kill())
  const outlasts = (more: number, until = seconds + more) =>
    Promise.race([
      eventually(`the hook has run for ${until} s`, () => seconds > until, PATIENT),
      ended.then(() => assert.fail(`the hook has ended after ${seconds} s`)),
    ])
  return Object.assign(ended, { outlasts })
}

longTest('a terminating mesh gateway fails no call without a catalog update', async () => {
  const services = ['http', 'grpc', 'tcp'] as const
  for (const each of services) await dc1.client.expect('PUT', `/v1/agent/service/deregister/${each}-leaving`)
  const spare = await startGateway(dc1, 'spare')
  await underLoad(services, async (moreCalls) => {
    await eventually(
      'the other datacenter uses both gateways',
      async () => /: [1-9]/.test(await post(spare.admin, '/stats?filter=internal.*upstream_cx_total')),
      PATIENT,
    )
    await runGatewayHook(gateway.admin, MESH_GATEWAY_HOOK)
    assert.doesNotMatch(
      await post(gateway.admin, '/stats?filter=mesh_gateway_local.default.*cx_active|internal.*upstream_cx_active'),
      /: [1-9]/,
    )
    await gateway.envoy.stop()
    await moreCalls()
  })
})

longTest('a terminating ingress gateway asks clients to reconnect, and finishes a request', async () => {
  const [Port = 0] = await findFreePorts(1)
  const Listeners = [{ Port, Protocol: 'http', Services: [{ Name: 'last', Hosts: ['*'] }] }]
  await dc1.client.expect('PUT', '/v1/config', { body: { Kind: 'ingress-gateway', Name: 'edge', Listeners } })
  const pod = await startPod('last', 'next')
  const edge = await startProxy(dc1, 'edge', { Kind: 'ingress-gateway' })
  const answersWith = (connection: string | null) =>
    eventually(`the Connection header is ${connection}`, async () => {
      const response = await fetch(`http://${Address}:${Port}/`)
      assert.deepEqual([await response.text(), response.headers.get('connection')], ['next', connection])
    })
  await answersWith(null)
  const running = post(Port, '/slow')
  const stopped = runGatewayHook(edge.admin, INGRESS_GATEWAY_HOOK).then(() => edge.envoy.stop())
  await answersWith('close')
  assert.equal(await Promise.race([stopped, pause(3_000, 'waiting')]), 'waiting')
  pod.finish()
  assert.equal(await running, '200 next')
  assert.deepEqual(await stopped, { code: 0, signal: null })
})

describe('a replaced mesh gateway', { concurrency: true }, () => {
  const waits = { Proxy: { Config: podConfigOf({ waitsForConnections: true }) } }

  /** Starts a gateway with one open connection. The gateway reads only its SNI, so the service need not respond. */
  async function startWithConnection(name: string, more: object = waits) {
    const app = createTcpServer((socket) => socket.on('error', () => {}).resume())
    const [Port = 0] = await findFreePorts(1)
    await once(app.listen(Port, Address), 'listening')
    const body = {
      Kind: 'connect-proxy',
      Name: `${name}-proxy`,
      Address,
      Port,
      Proxy: { DestinationServiceName: name },
    }
    await dc1.client.expect('PUT', '/v1/agent/service/register', { body })
    const proxy = await startProxy(dc1, `gateway-${name}`, { Kind: 'mesh-gateway', Name: 'replaced', ...more })
    let servername = ''
    await eventually('the gateway knows the service', async () => {
      const clusters = await post(proxy.admin, '/clusters')
      servername =
        new RegExp(`^(${name}\\.default\\S+?)::${Address}:`, 'm').exec(clusters)?.[1] ?? assert.fail(clusters)
    })
    const open = async () => {
      const accepted = once(app, 'connection')
      const socket = connectTls({ host: Address, port: proxy.Port, servername }).on('error', () => {})
      cleanups.push(() => socket.destroy())
      await accepted
      return socket
    }
    cleanups.push(() => app.close())
    return { ...proxy, open, connection: await open() }
  }

  longTest('keeps listening while a connection is open, and stops after the last', async () => {
    const { admin, open, connection } = await startWithConnection('lasting')
    const hook = runGatewayHook(admin, WAITING_HOOK)
    await hook.outlasts(130)
    const late = await open()
    connection.destroy()
    await hook.outlasts(5)
    late.destroy()
    await hook
  })

  longTest('drains as usual once it may no longer wait, or at its limit', async () => {
    const [withdrawn, limited, unmarked] = await Promise.all([
      startWithConnection('withdrawn'),
      startWithConnection('limited'),
      startWithConnection('unmarked', {}),
    ])
    const hook = runGatewayHook(withdrawn.admin, WAITING_HOOK)
    const others = [
      runGatewayHook(limited.admin, WAITING_HOOK.replace('86400', '100')),
      runGatewayHook(unmarked.admin, WAITING_HOOK),
    ]
    await Promise.all([hook.outlasts(70), others[0]?.outlasts(70)])
    await withdrawn.register({ Proxy: {} })
    await hook.outlasts(20)
    await Promise.all([hook, ...others])
    for (const { connection } of [withdrawn, limited, unmarked]) assert.equal(connection.destroyed, false)
  })

  longTest('drains as usual a minute after its deregistration has ended its xDS stream', async () => {
    const { admin } = await startWithConnection('orphaned')
    const hook = runGatewayHook(admin, WAITING_HOOK)
    await hook.outlasts(40)
    await dc1.client.expect('PUT', '/v1/agent/service/deregister/gateway-orphaned')
    await hook.outlasts(60)
    await hook
  })
})
