/**
 * Slow readers delay only themselves on every path, and real Envoys stay within their memory limit beside them.
 */
import assert from 'node:assert/strict'
import { createServer, type IncomingMessage } from 'node:http'
import { connect as connectHttp2, constants, createServer as createHttp2Server } from 'node:http2'
import { connect, type Socket } from 'node:net'
import type { Readable, Writable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { after, before, type TestContext, test } from 'node:test'
import { peakMemoryOf } from '../../bench/support/process-use.ts'
import { ENVOY, OLD_ENVOY } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { LONG } from '../support/long.ts'
import { inProcess, LOOPBACK, PATHS } from './fidelity/exchange.ts'
import { FidelityWorld } from './fidelity/world.ts'
import { GatewayWorld } from './gateway-world.ts'

const MIB = 2 ** 20
const STALLED = 100
/** The chart's limit for gateways, the injector's for a Guaranteed pod's sidecar, and lower ones that are quick to reach. */
const LIMITS_MIB = { gateway: 500, sidecar: 256, crowded: 300, crowdedByHttp1Downloads: 100 }
const CHUNK = Buffer.alloc(64 * 1024)
/** An upload of this size stays in the gateway, which could still have to retry it. */
const RETRIED_BYTES = MIB - CHUNK.length
const TIMEOUT = { timeout: 180_000 }
const ignore = () => undefined

let sentBytes = 0
let refusesNext = false
/** Counts the stalled streams that closed before their test ended. */
let closedStreams = 0
/** The responses of the stalled streams that are open in the applications. */
const stalled = new Set<Writable>()

/** Writes as fast as the stream accepts, and never ends it. */
function pour(stream: Writable, bytes = Number.POSITIVE_INFINITY): void {
  if (bytes <= 0 || stream.destroyed) return
  sentBytes += CHUNK.length
  stream.write(CHUNK, (error) => error || pour(stream, bytes - CHUNK.length))
}

/** Echoes `/echo`, and reads no other request. */
function serve(request: Readable & Pick<IncomingMessage, 'url'>, response: Writable): void {
  if (request.url === '/echo') return void buffer(request).then((body) => response.end(body), ignore)
  stalled.add(response)
  response.on('close', () => stalled.delete(response) && closedStreams++).on('error', ignore)
  request.on('error', ignore)
  if (request.url === '/download') pour(response)
}
const http2Application = () =>
  createHttp2Server({ maxSessionMemory: 1_000 }, (request, response) => {
    if (!refusesNext || request.url !== '/echo') return serve(request, response)
    refusesNext = false
    request.resume().on('end', () => request.stream.close(constants.NGHTTP2_REFUSED_STREAM))
  })

/** A busy machine can end this early, so a test first waits for the events that it asserts. */
async function untilNothingFlows(): Promise<void> {
  let earlier = -1
  const isStill = () => {
    const before = earlier
    earlier = sentBytes
    return before === sentBytes
  }
  await eventually('all buffers are full', isStill, { pollMs: 500, timeoutMs: 120_000 })
}

function openSession(context: TestContext, port: number) {
  const session = connectHttp2(`http://${LOOPBACK}:${port}`, { maxSessionMemory: 1_000 }).on('error', ignore)
  context.after(() => session.destroy())
  return (path: string) =>
    session.request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc' }).on('error', ignore)
}
type Call = ReturnType<typeof openSession>

/** The body needs flow-control credit in both directions. */
const smallCall = async (call: Call) => assert.equal((await buffer(call('/echo').end(CHUNK))).length, CHUNK.length)

function stall(call: Call, direction: string, count: number, uploadBytes?: number): void {
  for (let opened = 0; opened < count; opened++)
    if (direction === 'download') call('/download').end()
    else pour(call('/upload'), uploadBytes)
}

const federation = new FidelityWorld()
const world = new GatewayWorld()
const ports = new Map<string, number>()

async function ingressGateway(Name: string, limitMib: number) {
  const ports = { http: world.port(), grpc: world.port() }
  const Listeners = Object.entries(ports).map(([Protocol, Port]) => ({
    ...{ Port, Protocol },
    Services: [{ Name: Protocol, Hosts: ['*'] }],
  }))
  await world.write({ Kind: 'ingress-gateway', Name, Listeners })
  await world.gateway('ingress-gateway', Name, { memory: { limitMib, isPublic: true } })
  return ports
}

function assertWithin(id: string, limitMib: number): void {
  const peakMib = peakMemoryOf(world.envoys.get(id)!.program.pid) / MIB
  assert.ok(peakMib < limitMib, `${id} took ${peakMib} MiB`)
}

async function startFederation(): Promise<void> {
  const application = inProcess('files', 'grpc', http2Application())
  await federation.start([application])
  await federation.write({ Kind: 'service-resolver', Name: 'files', RequestTimeout: '-1s' })
  for (const path of PATHS) ports.set(path, federation.ports.get(application)![path])
}

async function startGateways(): Promise<void> {
  await world.start()
  for (const [Name, Protocol] of Object.entries({ http: 'http', grpc: 'grpc', cloud: 'http2', limited: 'http2' }))
    await world.write(
      { Kind: 'service-defaults', Name, Protocol },
      { Kind: 'service-resolver', Name, RequestTimeout: '-1s' },
    )
  await world.external('cloud', await world.listen(http2Application()))
  await world.write({ Kind: 'terminating-gateway', Name: 'exit', Services: [{ Name: 'cloud' }] })
  ports.set('terminating gateway', world.port()).set('limited', world.port())
  const upstreams = [
    { DestinationName: 'cloud', LocalBindPort: ports.get('terminating gateway') },
    { DestinationName: 'limited', LocalBindPort: ports.get('limited') },
  ]
  await Promise.all([
    world.sidecar('http', await world.listen(createServer(serve))),
    world.sidecar('grpc', await world.listen(http2Application())),
    world.sidecar('limited', await world.listen(http2Application()), [], { memory: { limitMib: LIMITS_MIB.sidecar } }),
    world.sidecar('caller', 1, upstreams),
    world.gateway('terminating-gateway', 'exit', { memory: { limitMib: LIMITS_MIB.gateway } }),
    ingressGateway('ingress', LIMITS_MIB.gateway).then(({ grpc }) => ports.set('ingress gateway', grpc)),
  ])
}

before(() => Promise.all([startFederation(), startGateways()]))
after(() => Promise.all([federation.bed.stop(), world.stop()]))

async function connectedTo(context: TestContext, port: number): Promise<Call> {
  const call = openSession(context, port)
  context.after(() => {
    for (const response of stalled) response.destroy()
    stalled.clear()
  })
  await eventually('a call succeeds', () => smallCall(call))
  return call
}

const SHORT_FORM = ['sidecars download', 'sidecars upload', 'ingress gateway download']
for (const path of [...PATHS, 'ingress gateway', 'terminating gateway'])
  for (const direction of ['download', 'upload']) {
    if (!LONG && !SHORT_FORM.includes(`${path} ${direction}`)) continue
    test(`${path}: a call succeeds beside ${STALLED} stalled ${direction}s`, TIMEOUT, async (context) => {
      const call = await connectedTo(context, ports.get(path)!)
      stall(call, direction, STALLED)
      await eventually('all streams reach the application', () => stalled.size === STALLED)
      await untilNothingFlows()
      await smallCall(call)
      assert.equal(stalled.size, STALLED, 'Envoy has reset no stream')
      for (const id of ['ingress', 'exit']) assertWithin(id, LIMITS_MIB.gateway)
    })
  }

test('requests that exceed the window or buffer of their listener are retried', TIMEOUT, async (context) => {
  const [call, large] = [await connectedTo(context, ports.get('sidecars')!), Buffer.alloc(4 * MIB - CHUNK.length)]
  refusesNext = true
  assert.equal((await buffer(call('/echo').end(large))).length, large.length)
  refusesNext = true
  const body = Buffer.alloc(RETRIED_BYTES)
  const response = await fetch(`http://${LOOPBACK}:${ports.get('ingress gateway')}/echo`, { method: 'POST', body })
  assert.equal((await buffer(response.body!)).length, body.length)
})

for (const [age, binary] of Object.entries({ oldest: OLD_ENVOY, newest: ENVOY }))
  test(
    `a gateway with a memory limit passes whole bodies, also to an extension: ${age} Envoy`,
    TIMEOUT,
    async (context) => {
      const [Name, Port] = [`lua-${age}`, world.port()]
      await world.write(
        { Kind: 'api-gateway', Name, Listeners: [{ Name: 'http', Port, Protocol: 'http' }] },
        { Kind: 'http-route', Name, Parents: [{ Name }], Rules: [{ Services: [{ Name: 'http' }] }] },
      )
      await world.gateway('api-gateway', Name, { binary, memory: { limitMib: LIMITS_MIB.gateway, isPublic: true } })
      context.after(() => world.envoys.get(Name)!.program.stop('SIGKILL'))
      const echoes = (header: string | null) => async () => {
        const request = { method: 'POST', body: Buffer.alloc(RETRIED_BYTES) }
        const { status, headers, body } = await fetch(`http://${LOOPBACK}:${Port}/echo`, request)
        assert.deepEqual([status, (await buffer(body!)).length, headers.get('x-bytes')], [200, RETRIED_BYTES, header])
      }
      await eventually('the gateway forwards the body', echoes(null))
      const Script = `function envoy_on_request(h) h:body() end
      function envoy_on_response(h) local bytes = h:body():length() h:headers():add("x-bytes", bytes) end`
      const Arguments = { ProxyType: 'api-gateway', Listener: 'inbound', Script }
      await world.write({ Kind: 'service-defaults', Name, EnvoyExtensions: [{ Name: 'builtin/lua', Arguments }] })
      await eventually('the extension reads both bodies', echoes(String(RETRIED_BYTES)))
    },
  )

test('a sidecar resets stalled streams instead of exceeding its memory limit', TIMEOUT, async (context) => {
  const call = await connectedTo(context, ports.get('limited')!)
  const earlier = closedStreams
  stall(call, 'download', 2 * STALLED)
  await eventually('Envoy resets a stream', () => closedStreams > earlier)
  await untilNothingFlows()
  await eventually('a call succeeds', () => smallCall(call))
  assertWithin('limited-sidecar-proxy', LIMITS_MIB.sidecar)
})

const CROWD = 700

async function stallHttp1(context: TestContext, port: number, direction: string, count: number): Promise<Socket[]> {
  const sockets: Socket[] = []
  const answers: Promise<unknown>[] = []
  while (sockets.length < count) {
    const socket = connect(port, LOOPBACK).on('error', ignore)
    context.after(() => socket.destroy())
    const bytes = direction === 'upload' ? RETRIED_BYTES : 0
    socket.write(`POST /${direction} HTTP/1.1\r\nHost: files\r\nContent-Length: ${2 * bytes}\r\n\r\n`)
    pour(socket, bytes)
    // Envoy cannot refuse downloads that all begin before the first has filled its buffers.
    if (direction === 'download')
      answers.push(new Promise((resolve) => socket.once('readable', resolve).once('close', resolve)))
    if (sockets.push(socket) % 25 === 0) await Promise.all(answers)
  }
  return sockets
}

/** Starts a gateway for one test. `check` waits until no more data flows. */
async function crowdedGateway(context: TestContext, name: string, limitMib: number) {
  const ports = await ingressGateway(name, limitMib)
  context.after(() => world.envoys.get(name)!.program.stop('SIGKILL'))
  const check = () => untilNothingFlows().then(() => assertWithin(name, limitMib))
  return { ...ports, check }
}

const untilCallSucceeds = (context: TestContext, port: number) =>
  eventually('a call succeeds', () => smallCall(openSession(context, port)), { pollMs: 250 })

for (const direction of ['download', 'upload']) {
  test(`a gateway stays within its memory limit beside ${CROWD} HTTP/2 ${direction}s`, TIMEOUT, async (context) => {
    const { grpc, check } = await crowdedGateway(context, `http2-${direction}`, LIMITS_MIB.crowded)
    stall(await connectedTo(context, grpc), direction, CROWD, RETRIED_BYTES)
    await check()
    await untilCallSucceeds(context, grpc)
  })

  test(`a gateway stays within its memory limit beside ${CROWD} HTTP/1.1 ${direction}s`, TIMEOUT, async (context) => {
    const limitMib = direction === 'download' ? LIMITS_MIB.crowdedByHttp1Downloads : LIMITS_MIB.crowded
    const { http, check } = await crowdedGateway(context, `http1-${direction}`, limitMib)
    const call = await connectedTo(context, http)
    await stallHttp1(context, http, direction, STALLED)
    await check()
    await smallCall(call)
    const crowd = await stallHttp1(context, http, direction, CROWD - STALLED)
    await check()
    // Envoy keeps the buffered part of a response for as long as its client stays connected.
    if (direction === 'download') for (const socket of crowd) socket.destroy()
    await untilCallSucceeds(context, http)
  })
}
