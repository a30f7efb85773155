/**
 * Tests the controller against a real server: a ServiceExport creates a ServiceImport, and deleting it cleans up.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { type TestContext, test } from 'node:test'
import { MINUTE_MS, silentLogger, systemClock, systemRandom } from '#base'
import { HttpClient } from '#client'
import { eventually } from '../../../test/support/eventually.ts'
import { KubeServer } from '../../../test/support/kube-api.ts'
import { testServers } from '../../../test/support/servers.ts'
import { KubeApi, type KubeObject, type KubeResourceType, type ListOptions, type ObjectMeta } from '../api/kube-api.ts'
import { NAMESPACES, SERVICES } from '../api/resources.ts'
import { kubernetesError } from '../errors.ts'
import { RECORD_APIS } from '../record-apis.ts'
import { ENDPOINT_SLICES, SERVICE_NAME_LABEL } from '../registration/trimmed-objects.ts'
import { withdrawServiceExports } from './export-writes.ts'
import { MultiClusterController } from './multi-cluster-controller.ts'
import { IMPORTED_BY_LABEL, SERVICE_EXPORTS, SERVICE_IMPORTS } from './objects.ts'

/** The fake API server has no label selectors, so the Services' own EndpointSlices are a resource of their own. */
const SOURCE_SLICES = { ...ENDPOINT_SLICES, plural: 'sourceslices' }
const selected = (resource: KubeResourceType, selector?: string) =>
  selector === SERVICE_NAME_LABEL ? SOURCE_SLICES : resource
const pathOf = ({ group, version, plural }: KubeResourceType, name: string) =>
  `${group === '' ? '/api' : `/apis/${group}`}/${version}/${plural}/${name}`

/** A JSON merge patch (RFC 7386). */
function patched(value: unknown, patch: unknown): unknown {
  if (typeof patch !== 'object' || patch === null || Array.isArray(patch)) return patch
  const fields = new Map(Object.entries(value ?? {}))
  for (const [key, each] of Object.entries(patch)) {
    if (each === null) fields.delete(key)
    else fields.set(key, patched(fields.get(key), each))
  }
  return Object.fromEntries(fields)
}

/** Adds merge patches to the fake API server, and the ServiceImport CRD's schema. Ignores namespaces. */
class Cluster extends KubeApi {
  readonly kube: KubeServer
  writes = 0
  /** The CRD of mcs-api v0.1.0 lacks the field `ipFamilies`, and allows one IP. */
  hasOldCrd = true

  constructor(kube: KubeServer) {
    super(kube.optionsOf('controller'))
    this.kube = kube
  }

  read(resource: KubeResourceType, name: string) {
    return JSON.parse(JSON.stringify(this.kube.objects.get(pathOf(resource, name)) ?? null))
  }

  change(resource: KubeResourceType, name: string, patch: object) {
    const before = this.read(resource, name)
    const after = patched(before ?? { metadata: { name, ...(resource.namespaced && { namespace: 'shop' }) } }, patch)
    const isOld = this.hasOldCrd && resource.kind === 'ServiceImport'
    const text = JSON.stringify(after, (key, value) => (isOld && key === 'ipFamilies' ? undefined : value))
    if (isOld && JSON.parse(text).spec?.ips?.length > 1) {
      const reason = `ServiceImport.multicluster.x-k8s.io "${name}" is invalid: spec.ips: Too many: 2: must have at most 1 item`
      throw kubernetesError('KUBE_STATUS', { method: 'PATCH', path: pathOf(resource, name), statusCode: 422, reason })
    }
    if (text !== JSON.stringify(before)) this.kube.put(pathOf(resource, name), JSON.parse(text))
    return this.read(resource, name)
  }

  override list<T extends KubeObject>(resource: KubeResourceType, namespace?: string, options?: ListOptions<T>) {
    return super.list(selected(resource, options?.labelSelector), namespace, options)
  }

  override watch<T extends KubeObject>(...[resource, since, options]: Parameters<KubeApi['watch']>) {
    return super.watch<T>(selected(resource, options.labelSelector), since, options)
  }

  override async create<T extends KubeObject>(resource: KubeResourceType, object: T): Promise<T | undefined> {
    this.writes++
    const { name } = object.metadata
    return this.read(resource, name) === null ? this.change(resource, name, object) : undefined
  }

  override async merge<T>(
    resource: KubeResourceType,
    { name }: Pick<ObjectMeta, 'name'>,
    patch: KubeObject,
  ): Promise<T> {
    this.writes++
    assert.equal(patch.metadata.resourceVersion, this.read(resource, name)?.metadata.resourceVersion)
    return this.change(resource, name, patch)
  }

  override remove(resource: KubeResourceType, name: string) {
    this.writes++
    return super.remove(resource, name)
  }
}

async function startCluster(context: TestContext, config: object = {}) {
  const ending = new AbortController()
  context.after(() => ending.abort(new Error('the test has ended')))
  const api = new Cluster(await KubeServer.start(context))
  context.after(() => api.close())
  const { client } = await (await testServers(context, { bootstrap_expect: 1, ...config })).start('s1')
  const warnings: string[] = []
  const log = { ...silentLogger, warn: (message: string) => void warnings.push(message) }
  const dependencies = { api, clock: systemClock, random: systemRandom, log, signal: ending.signal }
  const options = { datacenter: 'dc1', isInMesh: () => true, onExportChange() {}, onImportChange() {} }
  api.change(NAMESPACES, 'shop', {})
  return { api, client, warnings, dependencies, options }
}

const reconciling = (controller: MultiClusterController) => (what: string, check: () => void) =>
  eventually(what, async () => {
    await controller.reconcileExports()
    await controller.reconcileImports()
    check()
  })

test('the controller', { timeout: 60_000 }, async (context) => {
  const { api, client, warnings, dependencies, options } = await startCluster(context)
  for (const name of ['cart', 'taken']) {
    api.change(SERVICES, name, { spec: { ports: [{ name: 'http', port: 80 }] } })
    api.change(SERVICE_EXPORTS, name, { spec: { exportedLabels: { team: 'a' } } })
  }
  api.change(SOURCE_SLICES, 'cart-1', {
    metadata: { labels: { [SERVICE_NAME_LABEL]: 'cart' } },
    ...{ addressType: 'IPv4', ports: [{ name: 'http', port: 8080 }], endpoints: [{ addresses: ['10.0.0.1'] }] },
  })
  const foreign = api.change(SERVICE_IMPORTS, 'taken', { spec: { type: 'Headless' } })
  const controller = new MultiClusterController({ ...options, client: async () => client }, dependencies)
  const until = reconciling(controller)
  const imported = () => api.read(SERVICE_IMPORTS, 'cart')
  const slices = () =>
    [...api.kube.objects].flatMap(([path, { metadata }]) =>
      path.startsWith(pathOf(ENDPOINT_SLICES, '')) ? [api.read(ENDPOINT_SLICES, metadata.name)] : [],
    )

  await context.test('imports an export, with a virtual IP and an EndpointSlice', async () => {
    await until('the import is ready', () => assert.equal(imported().status.conditions[0].status, 'True'))
    const { metadata, spec, status } = imported()
    assert.match(spec.ips.join(), /^240\.[\d.]+$/)
    assert.deepEqual([spec.type, spec.ports], ['ClusterSetIP', [{ name: 'http', protocol: 'TCP', port: 80 }]])
    assert.deepEqual(
      [metadata.labels, status.clusters],
      [{ team: 'a', [IMPORTED_BY_LABEL]: 'dc1' }, [{ cluster: 'dc1' }]],
    )
    const [slice, ...others] = slices()
    assert.deepEqual([slice.endpoints[0].addresses, slice.ports[0].port, others], [['10.0.0.1'], 8080, []])
    assert.equal(slice.metadata.ownerReferences[0].uid, metadata.uid)
    assert.equal(slice.metadata.labels[SERVICE_NAME_LABEL], undefined, 'kube-proxy would use the slice')
  })

  await context.test('reports the export as ready, although the cluster is not federated', async () => {
    await until('the export is ready', () => {
      const [valid, ready] = api.read(SERVICE_EXPORTS, 'cart').status.conditions
      assert.deepEqual([valid.reason, ready.status, ready.reason], ['Valid', 'True', 'Exported'])
    })
  })

  await context.test("leaves another implementation's import unchanged, and warns once", () => {
    assert.deepEqual(api.read(SERVICE_IMPORTS, 'taken'), foreign)
    assert.equal(warnings.filter((message) => message.includes('ServiceImport')).length, 1)
  })

  await context.test('stops writing, although the CRD drops a field', async () => {
    let before = -1
    await until('a run writes nothing', () => {
      const isQuiet = api.writes === before
      before = api.writes
      assert.ok(isQuiet)
    })
  })

  await context.test('removes a label that is no longer exported, but no other', async () => {
    api.change(SERVICE_IMPORTS, 'cart', { metadata: { labels: { added: 'b' } } })
    api.change(SERVICE_EXPORTS, 'cart', { spec: null })
    const labels = { added: 'b', [IMPORTED_BY_LABEL]: 'dc1' }
    await until('the label is gone', () => assert.deepEqual(imported().metadata.labels, labels))
  })

  await context.test('deletes nothing before it has heard from the servers', async () => {
    const started = new MultiClusterController({ ...options, client: () => new Promise(() => {}) }, dependencies)
    await started.reconcileImports()
    assert.deepEqual([imported()?.metadata.name, slices().length], ['cart', 1])
  })

  await context.test('deletes nothing while a secondary waits for replication', async (inner) => {
    const server = createServer((request, response) => {
      if (request.url?.includes('index=')) return
      response.setHeader('X-Consul-Index', 1).end(JSON.stringify({ Enabled: true, AwaitsReplication: true }))
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const stop = new AbortController()
    inner.after(() => {
      stop.abort(new Error('the test has ended'))
      server.close().closeAllConnections()
    })
    const secondary = new HttpClient({ address: `http://127.0.0.1:${(server.address() as AddressInfo).port}` })
    const isWatching = new Promise((resolve) =>
      server.on('request', ({ url }) => url?.includes('index=') && resolve(0)),
    )
    const started = new MultiClusterController(
      { ...options, client: async () => secondary },
      { ...dependencies, signal: stop.signal },
    )
    await isWatching
    await started.reconcileImports()
    assert.deepEqual([imported()?.metadata.name, slices().length], ['cart', 1])
  })

  await context.test('deletes the import and its EndpointSlice with the last export', async () => {
    api.kube.delete(pathOf(SERVICE_EXPORTS, 'cart'))
    await until('both are gone', () => assert.deepEqual([imported(), slices()], [null, []]))
    assert.deepEqual(api.read(SERVICE_IMPORTS, 'taken'), foreign)
  })

  await context.test('withdraws the exports when the setting is turned off', async () => {
    const stored = async () => {
      const { Enabled, Exports, Imports } = await client.get(RECORD_APIS.multiClusterServices)
      return [Enabled, Exports?.length ?? 0, Imports?.length ?? 0]
    }
    assert.deepEqual(await stored(), [true, 1, 1])
    await withdrawServiceExports(client, false)
    assert.deepEqual(await stored(), [false, 0, 0])
  })
})

test('a dual-stack import lists its primary IP until the CRD allows both', { timeout: 60_000 }, async (context) => {
  const config = { pod_ips: 'fd00::1,10.0.0.1', dns_config: { ipv6_virtual_ips: true } }
  const { api, client, warnings, dependencies, options } = await startCluster(context, config)
  let skippedMs = 0
  const clock = Object.assign(Object.create(systemClock), { nowMs: () => systemClock.nowMs() + skippedMs })
  api.change(SERVICES, 'cart', { spec: { ports: [{ port: 80 }] } })
  api.change(SERVICE_EXPORTS, 'cart', {})
  const until = reconciling(
    new MultiClusterController({ ...options, client: async () => client }, { ...dependencies, clock }),
  )
  const spec = () => api.read(SERVICE_IMPORTS, 'cart').spec
  await until('the import has an IP', () => assert.match(spec().ips.join(), /^fd68:616e:7365::f000:\w+$/))
  await until('another run ends', () => {})
  assert.equal(warnings.filter((message) => message.includes('only their primary IP')).length, 1)

  api.hasOldCrd = false
  skippedMs = 10 * MINUTE_MS
  await until('the import has both IPs', () => assert.match(spec().ips.join(), /^fd68:[\w:]+,240\.[\d.]+$/))
  assert.deepEqual(spec().ipFamilies, ['IPv6', 'IPv4'])
})

test('an IPv6-only cluster imports an IPv4 Service, unless it is headless', { timeout: 60_000 }, async (context) => {
  const config = { pod_ips: 'fd00::1', dns_config: { ipv6_virtual_ips: true } }
  const { api, client, dependencies, options } = await startCluster(context, config)
  api.hasOldCrd = false
  const services = {
    cart: { ipFamilies: ['IPv4'] },
    db4: { ipFamilies: ['IPv4'], clusterIP: 'None' },
    db6: { ipFamilies: ['IPv6'], clusterIP: 'None' },
  }
  for (const [name, spec] of Object.entries(services)) {
    api.change(SERVICES, name, { spec: { ...spec, ports: [{ port: 80 }] } })
    api.change(SERVICE_EXPORTS, name, {})
  }
  api.change(SOURCE_SLICES, 'db6-1', {
    metadata: { labels: { [SERVICE_NAME_LABEL]: 'db6' } },
    addressType: 'IPv6',
    endpoints: [{ addresses: ['fd00::7'] }],
  })
  const until = reconciling(new MultiClusterController({ ...options, client: async () => client }, dependencies))
  const summaryOf = (name: string) => {
    const { spec, status } = api.read(SERVICE_IMPORTS, name)
    return [spec.ipFamilies.join(), spec.ips?.join().slice(0, 4), status.conditions[0].reason]
  }
  await until('all imports are written', () => {
    assert.deepEqual(Object.keys(services).map(summaryOf), [
      ['IPv6', 'fd68', 'Ready'],
      ['IPv4', undefined, 'IPFamilyNotSupported'],
      ['IPv6', undefined, 'Ready'],
    ])
    const [, slice] = [...api.kube.objects].find(([path]) => path.startsWith(pathOf(ENDPOINT_SLICES, 'db6-'))) ?? []
    assert.match(JSON.stringify(slice), /"addressType":"IPv6".*"addresses":\["fd00::7"\]/)
  })
})
