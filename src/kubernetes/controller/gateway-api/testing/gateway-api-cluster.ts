/**
 * A cluster with objects of every Gateway API kind, a server, and a controller that can restart without a permission.
 */
import type { TestContext } from 'node:test'
import { silentLogger, systemClock, systemRandom } from '#base'
import { KubernetesService } from '#codec'
import { eventually } from '../../../../../test/support/eventually.ts'
import { KubeServer } from '../../../../../test/support/kube-api.ts'
import { testServers } from '../../../../../test/support/servers.ts'
import { KubeApi } from '../../../api/kube-api.ts'
import { kubernetesError } from '../../../errors.ts'
import { GATEWAY_API_GROUP as group } from '../../../gateway-api/objects.ts'
import { GATEWAY_CONTROLLER_NAME } from '../../../gateway-api/statuses.ts'
import { CA_PEM, TLS_DATA } from '../../../gateway-api/testing/certificates.ts'
import type { EndpointSlice } from '../../../registration/trimmed-objects.ts'
import { ControllerSettings } from '../../settings.ts'
import { GatewayApiController } from '../api-gateways.ts'
import { GatewayApiRecordSync } from '../gateway-api-records.ts'

const GROUP = `/apis/${group}/v1`
const ports = [{ port: 80 }]
const BY_LABEL = { namespaces: { from: 'Selector', selector: { matchLabels: { open: 'yes' } } } }
const HTTP = { name: 'http', port: 80, protocol: 'HTTP' }
const TCP = { name: 'tcp', port: 5432, protocol: 'TCP' }
const PASSTHROUGH = { name: 'passthrough', port: 8443, protocol: 'TLS', tls: { mode: 'Passthrough' } }
const SELECTIVE = { name: 'selective', port: 82, protocol: 'HTTP', allowedRoutes: BY_LABEL }
const certificateRefs = [{ name: 'tls', namespace: 'consul' }]
const HTTPS = { name: 'https', port: 443, protocol: 'HTTPS', tls: { certificateRefs } }
const caCertificateRefs = [{ group: '', kind: 'ConfigMap', name: 'ca', namespace: 'consul' }]
const CLIENT_VALIDATION = { tls: { frontend: { default: { validation: { caCertificateRefs } } } } }
const ON_PLAIN = { name: 'plain', sectionName: 'http' }
const VAULT = { name: 'vault', namespace: 'consul' }

const manifests = ['ServiceAccount', 'Service', 'Deployment'].map((kind) => ({
  kind,
  metadata: { name: 'consul-GATEWAY-NAME', labels: { component: 'api-gateway', release: 'consul' } },
  spec: { template: { spec: { volumes: [], containers: [] } } },
}))

export type GatewayApiCluster = Awaited<ReturnType<typeof startGatewayApiCluster>>

export async function startGatewayApiCluster(context: TestContext, { allNamespaces }: { allNamespaces: boolean }) {
  const settings = ControllerSettings.fromJson(
    {
      name: 'consul',
      release: 'consul',
      namespace: 'consul',
      datacenter: 'dc1',
      injection: { allowNamespaces: ['*'], qualifiedNames: allNamespaces },
      multiClusterServices: { enabled: true },
      apiGateways: { enabled: true, className: 'consul', manifests, allNamespaces, meshRoutes: true },
    },
    '',
    { unknownKeys: 'refuse' },
  )
  const kube = await KubeServer.start(context)
  const { client } = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const api = new KubeApi(kube.optionsOf('controller'))
  let ending = new AbortController()
  context.after(() => {
    ending.abort(new Error('the test has ended'))
    api.close()
  })
  const [list, apply] = [api.list.bind(api), api.apply.bind(api)]
  let forbidden = ''
  api.list = ((...args: Parameters<typeof list>) => {
    const facts = { method: 'GET', path: GROUP, statusCode: 403, reason: `${forbidden} is forbidden` }
    return forbidden.split(', ').includes(args[0].kind)
      ? Promise.reject(kubernetesError('KUBE_STATUS', facts))
      : list(...args)
  }) as typeof list
  // The fake API server has no status subresource.
  api.apply = ((...[resource, object, subresource]: Parameters<typeof apply>) => {
    if (subresource === undefined) return apply(resource, object)
    const root = resource.group === group ? GROUP : `/apis/${resource.group}/${resource.version}`
    const path = `${root}/${resource.plural}/${object.metadata.name}`
    const there = kube.objects.get(path)
    return Promise.resolve(there && kube.put(path, { ...there, ...object, metadata: there.metadata }))
  }) as typeof apply

  let controller: GatewayApiController
  /** The EndpointSlices of Services without sidecars, by `namespace/name`. */
  const outside = new Map<string, readonly EndpointSlice[]>()
  /** The Services that have no record, by `namespace/name`. */
  const unready = new Set<string>()
  const read = async (path: string) => JSON.parse(String((await client.expect('GET', path)).body))
  const reconcile = async () => {
    await controller.loadLastGood(client)
    await controller.read()
    await controller.readMeshNames(client)
    await controller.publish(client)
    await controller.write(client, { datacenter: 'dc1', primaryDatacenter: 'dc1' })
    await controller.run()
    await controller.updateStatus()
    await controller.updateRouteStatus()
  }
  /** Later rounds plan from what the earlier ones have read and stored. */
  const settle = async () => {
    for (let round = 0; round < 3; round++) await reconcile()
  }
  /** Stops the controller, and returns the dependencies for a new one. @param kind - one or more, with commas */
  const forbid = (kind: string) => {
    ending.abort(new Error('the controller restarts'))
    ending = new AbortController()
    forbidden = kind
    return { api, clock: systemClock, random: systemRandom, log: silentLogger, signal: ending.signal }
  }
  const restart = async (kind: string) => {
    const dependencies = forbid(kind)
    controller = new GatewayApiController(settings, dependencies, () => {})
    controller.setServiceRecords(
      (ID) =>
        unready.has(ID) ? [] : [KubernetesService.of({ ID, Service: ID.split('/')[1]!, ClusterIPs: ['10.0.0.1'] })],
      (key) => ({ isOutside: outside.has(key), slices: outside.get(key) ?? [] }),
    )
    await settle()
    return controller
  }

  const put = (path: string, fields: object, namespace = 'team', labels = {}) => {
    const metadata = { name: path.split('/').at(-1)!, ...(namespace && { namespace }), uid: path, labels }
    kube.put(path, { ...kube.objects.get(path), metadata, ...fields })
  }
  const putGateway = (name: string, listeners: readonly object[], more: object = {}) =>
    put(`${GROUP}/gateways/${name}`, { spec: { gatewayClassName: 'consul', listeners, ...more } })
  const routeSpec = (parent: object, backend: object = {}) => ({
    spec: { parentRefs: [parent], rules: [{ backendRefs: [{ name: 'web', port: 80, ...backend }] }] },
  })
  const putRoute = (name: string, parent: object, backend?: object, namespace?: string) =>
    put(`${GROUP}/httproutes/${name}`, routeSpec(parent, backend), namespace)
  const putPolicy = (name: string, ca = 'ca') => {
    const validation = { hostname: 'vault.example', caCertificateRefs: [{ group: '', kind: 'ConfigMap', name: ca }] }
    const targetRefs = [{ group: '', kind: 'Service', name }]
    put(`${GROUP}/backendtlspolicies/${name}`, { spec: { targetRefs, validation } }, 'consul')
  }
  const putGrant = (name: string, namespace: string, kind: string, ...to: string[]) => {
    const spec = { from: [{ group, kind, namespace: 'team' }], to: to.map((each) => ({ group: '', kind: each })) }
    put(`${GROUP}/referencegrants/${name}`, { spec }, namespace)
  }
  const putObjects = () => {
    put(`${GROUP}/gatewayclasses/consul`, { spec: { controllerName: GATEWAY_CONTROLLER_NAME } }, '')
    put('/api/v1/namespaces/team', {}, '', { open: 'yes' })
    put('/api/v1/namespaces/consul/secrets/tls', { type: 'kubernetes.io/tls', data: TLS_DATA }, 'consul')
    put('/api/v1/namespaces/consul/configmaps/ca', { data: { 'ca.crt': CA_PEM } }, 'consul')
    for (const [name, namespace] of Object.entries({
      web: 'team',
      ledger: 'bank',
      safe: 'vip',
      vault: 'consul',
      plans: 'consul',
    }))
      put(`/api/v1/services/${name}`, { spec: { ports } }, namespace)
    put('/apis/multicluster.x-k8s.io/v1beta1/serviceimports/far', { spec: { type: 'ClusterSetIP', ports } })
    putGateway('plain', [{ ...HTTP, allowedRoutes: { namespaces: { from: 'All' } } }, TCP, SELECTIVE, PASSTHROUGH])
    putGateway('sets', [HTTP], { allowedListeners: BY_LABEL })
    putGateway('secure', [HTTPS, HTTP])
    putGateway('mutual', [HTTPS], CLIENT_VALIDATION)
    put(`${GROUP}/listenersets/more`, { spec: { parentRef: { name: 'sets' }, listeners: [{ ...HTTP, port: 81 }] } })
    putGrant('services', 'bank', 'HTTPRoute', 'Service')
    putGrant('secrets', 'consul', 'Gateway', 'Secret', 'ConfigMap')
    putPolicy('vault')
    putRoute('simple', ON_PLAIN)
    putRoute('selected', { name: 'plain', sectionName: 'selective' })
    putRoute('secure', { name: 'secure' })
    putRoute('mutual', { name: 'mutual' })
    putRoute('of-set', { kind: 'ListenerSet', name: 'more' })
    putRoute('granted', ON_PLAIN, { name: 'ledger', namespace: 'bank' })
    putRoute('imported', ON_PLAIN, { group: 'multicluster.x-k8s.io', kind: 'ServiceImport', name: 'far' })
    putRoute('encrypted', { ...ON_PLAIN, namespace: 'team' }, VAULT, 'consul')
    putRoute('producer', { group: '', kind: 'Service', name: 'web' }, { name: 'ledger', namespace: 'bank' })
    putRoute(
      'consumer',
      { group: '', kind: 'Service', name: 'safe', namespace: 'vip' },
      { name: 'safe', namespace: 'vip' },
    )
    putRoute('of-import', { group: 'multicluster.x-k8s.io', kind: 'ServiceImport', name: 'far' })
    put(`${GROUP}/grpcroutes/grpc`, routeSpec(ON_PLAIN))
    put(`${GROUP}/tcproutes/tcp`, routeSpec({ name: 'plain' }))
    put(`${GROUP}/tlsroutes/tls`, routeSpec({ name: 'plain' }))
  }

  /** Lists each permitted access as a line of text, without the namespaces of qualified names. */
  const facts = async (): Promise<readonly string[]> => {
    const { Gateways, Routes } = await read('/v1/internal/gateway-api')
    const all = new Set<string>()
    for (const { Service, Listeners } of Gateways ?? []) {
      for (const { Name, Port, Certificates, ClientCAs } of Listeners ?? [])
        all.add(`listener ${Service}/${Name} ${Port} ${Certificates ?? ''} ${ClientCAs && 'mTLS'}`)
    }
    const closed = (gateway: string, listener: string) =>
      Gateways?.some(({ Service }: { Service: string }) => Service === gateway) &&
      ![...all].some((fact) => fact.startsWith(`listener ${gateway}/${listener} `))
    for (const route of Routes ?? []) {
      const parents = [...(route.Gateways ?? []), ...(route.Services ?? [])]
      for (const { Service, Gateway = 'mesh', Listener = Service } of parents) {
        if (Gateway !== 'mesh' && closed(Gateway, Listener)) continue
        for (const { Target } of route.Rules[0].Backends) {
          const backend = `${Target.Service}${Target.TLS ? ' TLS' : ''}`
          if (Target.Service && !Target.InvalidTLS) all.add(`route ${route.Name} ${Gateway}/${Listener} ${backend}`)
        }
      }
    }
    for (const kind of ['api-gateway', 'http-route', 'tcp-route', 'file-system-certificate']) {
      for (const { Name, Listeners, Parents, Rules, Services } of await read(`/v1/config/${kind}`)) {
        const backend = (Services ?? Rules?.[0].Services)?.[0].Name
        for (const each of Listeners ?? []) all.add(`entry ${Name}/${each.Name}`)
        for (const each of Parents ?? []) {
          const listener = `${each.Name}/${each.SectionName}`
          if (all.has(`entry ${listener}`)) all.add(`entry ${Name} ${listener} ${backend}`)
        }
        if (!Listeners && !Parents) all.add(`entry ${kind} ${Name}`)
      }
    }
    for (const path of kube.objects.keys())
      if (path.includes('/deployments/')) all.add(`workload ${path.split('/').at(-1)}`)
    return [...all].map((fact) => fact.replaceAll(/\w+_/g, '')).sort()
  }
  const deleteRecords = async () => {
    const records = new GatewayApiRecordSync()
    await records.read(client)
    await records.write(client, { gateways: [], routes: [] })
  }

  return {
    kube,
    client,
    settings,
    forbid,
    outside,
    unready,
    https: HTTPS,
    clientValidation: CLIENT_VALIDATION,
    put,
    putGateway,
    putRoute,
    putPolicy,
    putGrant,
    facts,
    restart,
    deleteRecords,
    delete: (path: string) => kube.delete(path.startsWith('/') ? path : `${GROUP}/${path}`),
    /** Restores the initial objects, and lets a controller with all permissions publish them. */
    async reset() {
      for (const path of [...kube.objects.keys()]) kube.delete(path)
      putObjects()
      await deleteRecords()
      await restart('')
    },
    /** Gives the running controller its permission back. */
    async allow() {
      forbidden = ''
      await eventually('the kind is listed', async () => {
        await controller.read()
        controller.assertNothingUnknown()
      })
      // Secrets and ConfigMaps are read only once a plan refers to them.
      await eventually('the plan is complete', async () => {
        await settle()
        controller.assertNothingUnknown()
      })
    },
    /** The objects whose status says that a kind is forbidden, as `PLURAL/NAME`. */
    heldObjects: (kind: string) =>
      [...kube.objects]
        .flatMap(([path, object]) =>
          JSON.stringify(object).includes(`may not list ${kind}`) ? path.slice(GROUP.length + 1) : [],
        )
        .sort(),
  }
}

/** An edit of the initial objects. */
export interface Change {
  readonly name: string
  /** The kinds without which the controller may hold the change back. */
  readonly needs: readonly string[]
  /** The facts that the change removes or adds. */
  readonly removes?: RegExp
  readonly adds?: RegExp
  apply(cluster: GatewayApiCluster): void
}

const deletion = (name: string, path: string, needs: readonly string[], removes: RegExp): Change => ({
  name: `delete ${name}`,
  needs,
  removes,
  apply: (cluster) => cluster.delete(path),
})
const NEW_ROUTE = ['HTTPRoute', 'Gateway', 'BackendTLSPolicy']

export const CHANGES: readonly Change[] = [
  deletion('a route', 'httproutes/simple', ['HTTPRoute'], /simple/),
  deletion('a GRPCRoute', 'grpcroutes/grpc', ['GRPCRoute'], /^route grpc/),
  deletion('a TCPRoute', 'tcproutes/tcp', ['TCPRoute'], /^(route |entry team\.)tcp/),
  deletion('a TLSRoute', 'tlsroutes/tls', ['TLSRoute'], /^route tls/),
  deletion('a Gateway', 'gateways/mutual', ['Gateway'], /mutual\//),
  deletion('a ListenerSet', 'listenersets/more', ['ListenerSet'], /^route.*\/more\//),
  deletion('the grant for a backend', 'referencegrants/services', ['ReferenceGrant'], /ledger/),
  deletion('the grant for a Secret', 'referencegrants/secrets', ['ReferenceGrant', 'Gateway'], /^route .*\/https/),
  deletion('a ServiceImport', '/apis/multicluster.x-k8s.io/v1beta1/serviceimports/far', ['ServiceImport'], /[ /]far\b/),
  deletion(
    'a CA',
    '/api/v1/namespaces/consul/configmaps/ca',
    ['ConfigMap', 'ReferenceGrant', 'Gateway'],
    /^route mutual/,
  ),
  {
    name: 'delete a listener',
    needs: ['Gateway'],
    removes: /^(route|entry).* secure\/http /,
    apply: (cluster) => cluster.putGateway('secure', [HTTPS]),
  },
  {
    name: 'remove the label of a namespace',
    needs: ['Namespace', 'Gateway'],
    removes: /selected|\/more\//,
    apply: (cluster) => cluster.put('/api/v1/namespaces/team', {}, ''),
  },
  {
    name: 'narrow allowedRoutes',
    needs: ['Gateway'],
    removes: /encrypted/,
    apply: (cluster) => cluster.putGateway('plain', [HTTP, TCP, SELECTIVE, PASSTHROUGH]),
  },
  { name: 'add a route', needs: NEW_ROUTE, adds: /added/, apply: (cluster) => cluster.putRoute('added', ON_PLAIN) },
  {
    name: 'add a route without a grant',
    needs: [],
    adds: /ungranted/,
    apply: (cluster) => cluster.putRoute('ungranted', ON_PLAIN, { name: 'safe', namespace: 'vip' }),
  },
  {
    name: 'add a route that no selector admits',
    needs: [],
    adds: /outsider/,
    apply: (cluster) =>
      cluster.putRoute(
        'outsider',
        { name: 'plain', namespace: 'team', sectionName: 'selective' },
        { name: 'safe' },
        'vip',
      ),
  },
  {
    name: 'add a route and its policy',
    needs: [...NEW_ROUTE, 'ConfigMap'],
    adds: /^route .* plans/,
    apply(cluster) {
      cluster.putPolicy('plans')
      cluster.putRoute('plans', { ...ON_PLAIN, namespace: 'team' }, { name: 'plans' }, 'consul')
    },
  },
  {
    name: 'add a Gateway',
    needs: ['Gateway', 'GatewayClass', 'Deployment', 'ServiceAccount'],
    adds: /fresh/,
    apply: (cluster) => cluster.putGateway('fresh', [HTTP]),
  },
]
