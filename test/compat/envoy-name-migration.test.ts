/**
 * Takes pods with real Envoys through the migration from flat names, forwards and back, with the registrations, records
 * and config entries that the controller writes. No step may drain a connection, and a deny must still close it.
 */
import assert from 'node:assert/strict'
import { connect, type Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { after, describe, test } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { connect as connectTls } from 'node:tls'
import { NAMING_MODES, type NamingMode } from '#base'
import { configEntryToJson, IndexedCARoots, KubernetesService } from '#codec'
import { buildDesiredConfigEntries, CUSTOM_RESOURCE_KINDS } from '#kubernetes'
import { findFreePorts } from '#local'
import { TestCluster, testPod, testService } from '../../src/kubernetes/registration/testing/cluster-fixture.ts'
import { type Envoy, startEnvoy } from '../support/envoy.ts'
import { identityOf } from '../support/envoy-service.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import {
  assertEchoes,
  grpcChannel,
  hasEnded,
  STREAM_APPLICATIONS,
  type StreamProtocol,
  startStream,
} from '../support/held-stream.ts'
import { application, closeApplications, LOOPBACK } from '../support/shared-sidecar.ts'

const [WEB, ORDERS] = ['web-0-web-sidecar-proxy', 'orders-0-orders-sidecar-proxy']
/** Longer than Envoy's drain time in this test, and than the server's delay before it closes a lane. */
const SETTLE_MS = 2_500
/** The server keeps the resources of a removed port for 10 seconds. */
const PORT_GRACE_MS = 10_000
const beds: TestBed[] = []
const sockets: Socket[] = []

after(async () => {
  for (const socket of sockets) socket.destroy()
  closeApplications()
  for (const bed of beds) await bed.stop()
})

/** `web` calls `orders` by its ClusterIP and by an explicit upstream. `job` calls it through a mesh gateway. */
async function startShop(protocol: StreamProtocol, annotatesPort: boolean, first: NamingMode) {
  const bed = new TestBed()
  beds.push(bed)
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, ...free] = await findFreePorts(12)
  const [outbound = 0, explicit = 0, gateway = 0, ofWeb = 0, ofOrders = 0, unused = 0] = free
  const datacenter = await bed.make({ name: 'dc1', ports: { http, dns, server, serf_lan, serf_wan, grpc } })
  const firstServer = datacenter.startServer()
  await datacenter.ready()
  // Envoy's abstract sockets are named after its node, and the stories run at the same time.
  const node = `node-${http}`
  const { client } = datacenter
  const put = (path: string, body: object) => client.expect('PUT', `/v1/${path}`, { body })
  const { TrustDomain } = await client.get({ path: '/v1/connect/ca/roots', kind: IndexedCARoots })
  const targetPort = await application(STREAM_APPLICATIONS[protocol]())
  const isFlat = first === 'flat'
  const objects = [
    testPod('shop/web-0', {
      isFlat,
      podIP: LOOPBACK,
      annotations: { 'connect-service': 'web', 'connect-service-upstreams': `orders:${explicit}` },
    }),
    testPod('shop/orders-0', {
      isFlat,
      podIP: annotatesPort ? '127.0.0.2' : LOOPBACK,
      ports: { main: targetPort },
      annotations: annotatesPort ? { 'connect-service-port': `${targetPort}` } : {},
    }),
    // Without a redirect, the original destination of a connection is the listener's own address.
    testService('shop/orders', [{ port: outbound, targetPort }], { clusterIP: LOOPBACK }),
  ]
  const Service = { Kind: 'mesh-gateway', ID: 'gateway', Service: 'gateway', Address: LOOPBACK, Port: gateway }
  await put('catalog/register', { Node: node, Address: LOOPBACK, Service })
  await put('config', { Kind: 'service-intentions', Name: '*', Sources: [{ Name: '*', Action: 'deny' }] })
  let written = { instances: [] as string[], records: [] as string[], entries: [] as string[] }
  let mode: NamingMode

  async function writeEntries(allowed: readonly string[]): Promise<string[]> {
    const naming = { ...NAMING_MODES[mode], releaseNamespace: 'consul', reservedNames: [] }
    const sources = allowed.map((name) => ({ name, action: 'allow' }))
    const specs = {
      'service-defaults': { protocol },
      'service-intentions': { destination: { name: 'orders' }, sources },
    }
    const paths: string[] = []
    for (const [entryKind, spec] of Object.entries(specs)) {
      const kind = CUSTOM_RESOURCE_KINDS.find((each) => each.entryKind === entryKind)!
      const object = { metadata: { namespace: 'shop', name: 'orders' }, spec }
      for (const { name, entry } of buildDesiredConfigEntries({ kind, object }, 'dc1', naming).entries) {
        await put('config', Object(configEntryToJson(entry!)))
        paths.unshift(`/v1/config/${entryKind}/${name}`)
      }
    }
    return paths
  }

  async function enter(next: NamingMode): Promise<void> {
    mode = next
    const { hasQualifiedNames: qualifiedNames, isMigrating } = NAMING_MODES[mode]
    const cluster = new TestCluster({ qualifiedNames, nameMigration: isMigrating ? mode : '' }).put(...objects)
    cluster.sync()
    const entries = await writeEntries(['web', 'job'])
    const services = [...cluster.registered.values()].flat().map(({ Service }) => {
      const isWeb = Service.Meta['pod-name'] === 'web-0'
      const TransparentProxy = { OutboundListenerPort: isWeb ? outbound : unused }
      const proxy = { ...Object(Service['Proxy']), TransparentProxy }
      return Service['Kind'] ? { ...Service, Port: isWeb ? ofWeb : ofOrders, Proxy: proxy } : Service
    })
    const records = [...cluster.published.values()].flat()
    const now = { instances: services.map(({ ID }) => ID), records: records.map(({ ID }) => ID), entries }
    const gone = (kind: keyof typeof now) => written[kind].filter((each) => !now[kind].includes(each))
    await put('txn', [
      ...services.map((Service) => ({ Service: { Verb: 'set', Node: node, Service } })),
      ...gone('instances').map((ID) => ({ Service: { Verb: 'delete', Node: node, Service: { ID } } })),
    ])
    const Put = records.map((record) => KubernetesService.toJson(record))
    await put('internal/kubernetes-services', { Put, Delete: gone('records') })
    for (const path of gone('entries')) await client.expect('DELETE', path)
    written = now
  }

  await enter(first)
  const flags = ['--drain-time-s', '1']
  const envoys = await Promise.all(
    [WEB, ORDERS, 'gateway'].map((id) => startEnvoy(bed.programs, { folder: bed.root, datacenter, id, node, flags })),
  )
  // Envoy would otherwise pass a connection through to itself.
  await envoys[0]!.admin.expect(
    'POST',
    '/runtime_modify?circuit_breakers.original-destination.default.max_connections=0',
  )

  async function dial(path: 'ClusterIP' | 'upstream' | 'gateway'): Promise<Socket> {
    const prefix = NAMING_MODES[mode].callsUseFlatNames ? '' : 'shop_'
    const servername = `${prefix}orders.default.dc1.internal.${TrustDomain}`
    const socket =
      path === 'gateway'
        ? connectTls({ host: LOOPBACK, port: gateway, servername, ...(await identityOf(datacenter, `${prefix}job`)) })
        : connect(path === 'upstream' ? explicit : outbound, LOOPBACK)
    sockets.push(socket.on('error', () => undefined))
    return socket
  }
  async function restartServer(): Promise<void> {
    await firstServer.stop()
    datacenter.startServer()
    await datacenter.ready()
  }

  return { envoys, enter, writeEntries, dial, restartServer }
}

const statistic = async ({ admin }: Envoy, filter: string) =>
  String((await admin.request('GET', `/stats?filter=${encodeURIComponent(filter)}`)).body)

/** Lists an Envoy's filter chains as `listener chain`, to name those that a step removes. */
async function chainsOf({ admin }: Envoy): Promise<string[]> {
  const { body } = await admin.request('GET', '/config_dump?resource=dynamic_listeners')
  type Dumped = { name: string; active_state?: { listener: { filter_chains?: { name: string }[] } } }
  return JSON.parse(String(body)).configs.flatMap(({ name, active_state }: Dumped) =>
    (active_state?.listener.filter_chains ?? []).map((chain) => `${name} ${chain.name}`),
  )
}

/** The pods are injected in the first step of each story. */
const STORIES: readonly (readonly [StreamProtocol, annotatesPort: boolean, steps: readonly NamingMode[]])[] = [
  ['tcp', false, ['prepare', 'switch', 'prepare', 'switch', 'qualified', 'switch', 'qualified']],
  ['grpc', false, ['prepare', 'switch', 'qualified']],
  ['http', true, ['prepare', 'switch', 'qualified']],
  ['tcp', true, ['prepare', 'switch', 'qualified']],
  ['grpc', false, ['switch', 'prepare', 'flat']],
  ['tcp', false, ['flat', 'prepare', 'flat']],
]

describe('a name migration', { concurrency: 3 }, () => {
  for (const [protocol, annotatesPort, [first = 'prepare', ...steps]] of STORIES) {
    const title = `${protocol}${annotatesPort ? ' with connect-service-port' : ''}, from ${first} to ${steps.join(', ')}`
    test(`${title}: only a deny closes a stream`, { timeout: 120_000 }, async () => {
      const { envoys, enter, writeEntries, dial, restartServer } = await startShop(protocol, annotatesPort, first)
      const held = new Map<string, Duplex>()
      const hold = async (when: string) => {
        for (const path of ['ClusterIP', 'upstream', 'gateway'] as const) {
          await eventually(`${path} works in ${when}`, async () => {
            const stream = await startStream(protocol, await dial(path))
            await assertEchoes(stream)
            held.set(`${path} since ${when}`, stream)
          })
        }
      }
      const ended = () => [...held].flatMap(([name, stream]) => (hasEnded(stream) ? name : []))
      const assertOpen = async (when: string, removed: readonly string[] = []) => {
        assert.deepEqual({ when, removed, ended: ended() }, { when, removed: [], ended: [] })
        for (const stream of held.values()) await assertEchoes(stream)
      }
      await hold('the start')
      // These channels are idle during all steps, so they cannot learn that they should reconnect.
      const channels = protocol === 'grpc' ? [await dial('ClusterIP'), await dial('upstream')].map(grpcChannel) : []
      for (const call of channels) await assertEchoes(call())

      for (const [index, step] of steps.entries()) {
        const before = (await Promise.all(envoys.map(chainsOf))).flat()
        await enter(step)
        await setTimeout(SETTLE_MS + (index === steps.length - 1 ? PORT_GRACE_MS : 0))
        const now = (await Promise.all(envoys.map(chainsOf))).flat()
        await assertOpen(
          `after ${step}`,
          before.filter((chain) => !now.includes(chain)),
        )
        await hold(`step ${index + 1}`)
      }
      for (const call of channels) await assertEchoes(call())

      await restartServer()
      for (const envoy of envoys)
        await eventually(
          'Envoy reconnects',
          async () => assert.match(await statistic(envoy, 'connected_state'), /: 1/),
          {
            timeoutMs: 40_000,
          },
        )
      await setTimeout(SETTLE_MS)
      await assertOpen('after a server restart')

      await writeEntries(['job'])
      const ofWeb = [...held.keys()].filter((name) => !name.startsWith('gateway'))
      await eventually('the streams of web end', () => assert.deepEqual(ended(), ofWeb))
      for (const name of ofWeb) held.delete(name)
      await setTimeout(SETTLE_MS)
      await assertOpen('after the deny')
      await writeEntries(['web'])
      await eventually('the streams of job end', () => assert.deepEqual(ended(), [...held.keys()]))
      for (const envoy of envoys) assert.doesNotMatch(envoy.program.output, /rejected/)
    })
  }
})
