/**
 * The checks of `hanse k8s check` during a migration to qualified names: the pods to restart and the objects to edit.
 */
import { foldCase } from '#base'
import { CATALOG_SERVICES_RESOURCE, type HttpClient, nonNullList } from '#client'
import { string } from '#codec'
import {
  type ControllerSettings,
  CUSTOM_RESOURCE_KINDS,
  deriveGatewayWorkloadNames,
  findRequiredMigrationEdits,
  GATEWAY_CONTROLLER_NAME,
  type Gateway,
  type GatewayClass,
  INJECTED_METADATA_KEYS,
  INJECTED_PODS_SELECTOR,
  isGatewayClassOfRelease,
  type KubeObject,
  type NameMigrationInputs,
  type Route,
  routeResource,
  serviceNamingFromSettings,
} from '#kubernetes'
import { DEFAULT_NAMESPACE, ROUTE_KINDS, splitQualifiedName } from '#mesh'
import type { ClusterConnection } from '../cluster/cluster-connection.ts'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { listCustomResources } from '../cluster/custom-resources.ts'
import type { Finding } from '../cluster/finding.ts'
import { listGatewayApiObjects } from '../cluster/gateway-api-objects.ts'

const WHAT = 'namespace migration'
const DATACENTERS = { path: '/v1/catalog/datacenters', kind: nonNullList(string) }

type PodWithPhase = KubeObject & { readonly status?: { readonly phase?: string } }

/**
 * Lists the services of all datacenters, because a resource may configure a service that runs in another cluster.
 * @returns their names, and the datacenters that hide services from the token
 */
async function listAllServices(client: HttpClient) {
  const names = new Set<string>()
  const hiding: string[] = []
  for (const dc of await client.get(DATACENTERS)) {
    const response = await client.expect('GET', CATALOG_SERVICES_RESOURCE.path, { query: { dc } })
    const services = client.decode(CATALOG_SERVICES_RESOURCE, response)
    // Another datacenter treats a local token as anonymous, and does not say that it has filtered. But each has servers.
    if (response.headers['x-consul-results-filtered-by-acls'] === 'true' || !('consul' in services)) hiding.push(dc)
    for (const name of Object.keys(services)) names.add(name)
  }
  return { services: [...names], hiding }
}

export async function checkQualifiedNameMigration(connection: ClusterConnection): Promise<readonly Finding[]> {
  const { client, tools } = connection
  const settings = await connection.settings()
  const naming = serviceNamingFromSettings(settings)
  if (!naming.isMigrating) return []
  const pods = await tools.listTrimmed<PodWithPhase>(
    ['pods', '--all-namespaces', '--selector', INJECTED_PODS_SELECTOR],
    ({ metadata: { name, namespace = '', annotations = {} }, status }) => ({
      metadata: { name, namespace, annotations },
      status: { phase: status?.phase ?? '' },
    }),
  )
  const flat = pods.filter(
    ({ metadata, status }) =>
      metadata.annotations?.[INJECTED_METADATA_KEYS.namespacesStatus] === undefined &&
      !['Succeeded', 'Failed'].includes(status?.phase ?? ''),
  )
  // Stop here while any pod still has flat (unqualified) service names. The catalog shows a service's namespace only
  // once its pods have qualified names.
  if (flat.length > 0) {
    const namespaces = [...new Set(flat.map(({ metadata }) => metadata.namespace))].sort().join(', ')
    const text = `${flat.length} pods have no namespace-qualified service name yet. They run in these namespaces: ${namespaces}`
    return [{ level: 'problem', what: WHAT, text, hint: 'restart these pods, then run this check again' }]
  }
  const { services, hiding } = await listAllServices(client)
  const resources = (settings.customResources ? await listCustomResources(tools, CUSTOM_RESOURCE_KINDS) : []).flatMap(
    (object) => CUSTOM_RESOURCE_KINDS.filter(({ kind }) => kind === object.kind).map((kind) => ({ kind, object })),
  )
  const objects = {
    resources,
    podNamespaces: namespacesInCatalog(services),
    ...(settings.apiGateways.enabled ? await gatewayApiObjects(settings, tools) : {}),
  }
  const findings = findRequiredMigrationEdits(objects, naming).map(
    ({ object, level, text }): Finding => ({ level, what: object, text }),
  )
  if (hiding.length > 0) {
    const text = `not checked: the services that your token may not list in ${hiding.join(', ')}`
    const hint = 'add -use-management-token, if the other datacenters know that token'
    findings.push({ level: 'warning', what: WHAT, text, hint })
  }
  if (findings.length > 0) return findings
  return [
    {
      level: 'ok',
      what: WHAT,
      text: 'all pods and resources of this cluster are ready for namespace-qualified service names',
    },
  ]
}

/**
 * Maps each unqualified service name in the catalog to its namespaces. If the name also occurs in qualified form, the
 * flat name is only an alias, and the namespaces come from the qualified names. Otherwise the namespace is `default`.
 */
function namespacesInCatalog(names: readonly string[]): NameMigrationInputs['podNamespaces'] {
  const folded = names.map(foldCase)
  const qualified = folded.map(splitQualifiedName).filter(({ namespace }) => namespace !== DEFAULT_NAMESPACE)
  const found = new Map(folded.map((name) => [name, new Set([DEFAULT_NAMESPACE])]))
  for (const [name, all] of Map.groupBy(qualified, ({ name }) => name)) {
    found.set(name, new Set(all.map(({ namespace }) => namespace)))
  }
  return found
}

async function gatewayApiObjects(
  { name: prefix, namespace, release, apiGateways }: ControllerSettings,
  tools: ClusterTools,
): Promise<Partial<NameMigrationInputs>> {
  const [classes = [], gateways = [], routes] = await Promise.all([
    listGatewayApiObjects<GatewayClass>(tools, 'gatewayclasses'),
    listGatewayApiObjects<Gateway>(tools, 'gateways'),
    Promise.all(ROUTE_KINDS.map((kind) => listGatewayApiObjects<Route>(tools, routeResource(kind).plural))),
  ])
  const own = (kind: string, routes: readonly Route[]) =>
    routes
      .filter(({ status }) => status?.parents?.some(({ controllerName }) => controllerName === GATEWAY_CONTROLLER_NAME))
      .map((route) => ({ kind, route }))
  const isServed = ({ spec: { gatewayClassName: name } }: Gateway) => {
    const found = classes.find(({ metadata }) => metadata.name === name)
    return found ? isGatewayClassOfRelease(found, release) : name === apiGateways.className
  }
  const placement = { prefix, namespace, allNamespaces: apiGateways.allNamespaces }
  return {
    // Skip a gateway that runs in its own namespace, because it already has a qualified name.
    gateways: gateways.filter((each) => isServed(each) && !deriveGatewayWorkloadNames(each, placement).isNamespaced),
    routes: ROUTE_KINDS.flatMap((kind, at) => own(kind, routes[at] ?? [])),
  }
}
