/**
 * Translates Gateway API Gateways and routes to config entries and status conditions. No I/O.
 *
 * A mesh API gateway is named after its Gateway object, and intentions refer to the gateway by that name. If several
 * Gateways share a name, the oldest wins. Route entries are named `namespace.name`, because route names repeat across
 * namespaces.
 */
import { foldCase, messageOf } from '#base'
import type { ConfigEntry } from '#codec'
import { entryFromValue, entryHash, hostnameCovers, newEnvoyProblem, normalizeEntry, validateEntry } from '#mesh'
import { DATACENTER_META, KUBERNETES_SOURCE, SOURCE_META } from '../definitions/custom-resources.ts'
import { kubernetesError } from '../errors.ts'
import { type BackendObjects, type BackendResolver, backendResolver, gatewayNamespaceProblem } from './backends.ts'
import {
  apiGatewayListenerFields,
  type CertificateObjects,
  fallbackListenerOf,
  type ListenerPlan,
  permittedSecrets,
  planListeners,
} from './listeners.ts'
import {
  type Backend,
  type Condition,
  condition,
  GATEWAY_GROUP,
  type Gateway,
  ignoredFieldsConditions,
  matchesLabelSelector,
  type NamespaceLabelLookup,
  type ParentReference,
  type Route,
  type RouteKind,
} from './objects.ts'
import { entryRules, RouteProblem, unsupportedFeatureProblem } from './route-rules.ts'
import {
  lacksPrivateAddress,
  unsupportedGatewayFields,
  unsupportedListenerFields,
  unsupportedRouteFields,
} from './supported-fields.ts'

/** Meta key that marks entries generated from the Gateway API. */
export const GATEWAY_API_META = 'hanse/gateway-api'
/** Mount path of certificate Secrets in gateway pods, with one subdirectory per Secret. */
export const CERTIFICATES_MOUNT_PATH = '/consul/certificates'

/** All inputs of planGateways(). */
export interface GatewayApiObjects extends BackendObjects, CertificateObjects {
  readonly datacenter: string
  /** The Gateways of this release's GatewayClass. */
  readonly gateways: readonly Gateway[]
  readonly httpRoutes: readonly Route[]
  readonly tcpRoutes: readonly Route[]
  readonly labelsOf: NamespaceLabelLookup
  /** Returns the reason to reject a Gateway, if any. */
  readonly rejectionReason: (gateway: Gateway) => string | undefined
  /** The config entries that an operator or another cluster wrote, by `entryKey()`. */
  readonly foreignEntries?: ReadonlySet<string>
  /** Whether the named gateway has a Deployment. */
  readonly isRunning?: (name: string) => boolean
  /** Returns the addresses of the named gateway's Service. */
  readonly addressesOf?: (name: string) => readonly string[]
}

export const entryKey = (kind: string, name: string): string => `${kind}/${foldCase(name)}`

export interface GatewayPlan {
  readonly gateway: Gateway
  readonly name: string
  /** Why the Gateway is rejected; undefined if it is accepted. */
  readonly problem: string | undefined
  /** The `reason` of the `Accepted` condition if the Gateway is rejected. */
  readonly reason: 'Invalid' | 'InvalidParameters' | 'UnsupportedAddress'
  /** The Gateway's fields that are set but have no effect. */
  readonly ignored: readonly string[]
  /** The `api-gateway` config entry; undefined if the Gateway is rejected. */
  readonly entry: ConfigEntry | undefined
  readonly listeners: readonly ListenerPlan[]
  /** Names of the certificate Secrets to mount, including those that do not exist yet. */
  readonly secrets: readonly string[]
}

/** A route's parentRef to one of this controller's Gateways, with the route's conditions for that parent. */
export interface ParentPlan {
  readonly parentRef: ParentReference
  readonly conditions: readonly Condition[]
}

export interface RoutePlan {
  readonly kind: RouteKind
  readonly route: Route
  readonly parents: readonly ParentPlan[]
}

export interface GatewayApiPlan {
  readonly gateways: readonly GatewayPlan[]
  readonly routes: readonly RoutePlan[]
  readonly entries: readonly ConfigEntry[]
}

export const acceptedCondition = (): Condition => condition('Accepted', true, 'Accepted')
const resolved = (): Condition => condition('ResolvedRefs', true, 'ResolvedRefs')

/** Computes the config entries and statuses for all Gateways and routes. */
export function planGateways(objects: GatewayApiObjects): GatewayApiPlan {
  const owners = new Set<string>()
  const gateways = objects.gateways.toSorted(byAge).map((gateway) => {
    const { name } = gateway.metadata
    const isTaken = owners.has(name)
    const { naming } = objects
    const misplaced =
      naming?.mode === 'qualified' ? gatewayNamespaceProblem(gateway.metadata.namespace ?? '', naming) : undefined
    const rejection = objects.rejectionReason(gateway) ?? misplaced
    // A rejected Gateway does not reserve its name.
    if (rejection === undefined) owners.add(name)
    const problem =
      rejection ?? (isTaken ? `an older Gateway in another namespace is already named "${name}"` : undefined)
    return gatewayPlan(gateway, problem, objects)
  })
  const resolve = backendResolver(objects)
  const made = [
    ...objects.httpRoutes.toSorted(byAge).map((route) => planRoute('HTTPRoute', route, gateways, resolve, objects)),
    ...objects.tcpRoutes.toSorted(byAge).map((route) => planRoute('TCPRoute', route, gateways, resolve, objects)),
  ]
  const there = gateways.filter(({ problem }) => problem === undefined)
  return {
    gateways,
    routes: made.map(({ plan }) => plan),
    entries: [
      ...[...new Set(there.flatMap(({ secrets }) => secrets))]
        .filter(objects.hasCertificate)
        .map((secret) => certificateEntry(secret, objects)),
      ...there.flatMap(({ entry }) => entry ?? []),
      ...made.flatMap(({ entry }) => entry ?? []),
    ],
  }
}

function byAge({ metadata: a }: Gateway | Route, { metadata: b }: Gateway | Route): number {
  const keyOf = ({ creationTimestamp = '', namespace = '', name }: typeof a) =>
    `${creationTimestamp} ${namespace}/${name}`
  return keyOf(a) < keyOf(b) ? -1 : 1
}

function gatewayPlan(gateway: Gateway, rejection: string | undefined, objects: GatewayApiObjects): GatewayPlan {
  const { name } = gateway.metadata
  const listeners = planListeners(gateway, objects)
  const fields = unsupportedGatewayFields(gateway)
  const ignored = [
    ...fields.ignored,
    ...listeners.flatMap(({ listener }) => unsupportedListenerFields(listener).ignored),
  ]
  const plan = { gateway, name, listeners, ignored, secrets: permittedSecrets(gateway, objects) }
  const rejected = (reason: GatewayPlan['reason'], problem: string) => ({ ...plan, reason, problem, entry: undefined })
  if (rejection !== undefined) return rejected('Invalid', rejection)
  if (lacksPrivateAddress(gateway, objects.addressesOf?.(name) ?? [])) {
    const problem =
      'a private or named address in spec.addresses is not supported: request an internal load balancer in spec.infrastructure.annotations'
    return rejected('UnsupportedAddress', problem)
  }
  const [field] = fields.rejected
  if (field !== undefined) {
    return rejected(field.endsWith('parametersRef') ? 'InvalidParameters' : 'Invalid', `${field} is not supported`)
  }
  try {
    // Reject the Gateway if someone else wrote an `api-gateway` config entry with the same name, because routes bind to
    // a gateway by name alone. A gateway that is already running is exempt: the entry may come from the same Gateway in
    // another cluster, or an operator may have taken the entry over.
    if (objects.isRunning?.(name) !== true) rejectTaken('api-gateway', name, objects)
    else if (objects.foreignEntries?.has(entryKey('api-gateway', name))) {
      ignored.unshift('spec.listeners (an operator or another cluster wrote the config entry of this name)')
    }
    const made = assertEnvoyAccepts(
      gateway,
      entry('api-gateway', name, { Listeners: apiGatewayListenerFields(listeners) }, objects),
      objects,
    )
    return { ...plan, reason: 'Invalid', problem: undefined, entry: made }
  } catch (error) {
    return rejected('Invalid', messageOf(error))
  }
}

const metaOf = ({ datacenter }: GatewayApiObjects) => ({
  [SOURCE_META]: KUBERNETES_SOURCE,
  [DATACENTER_META]: datacenter,
  [GATEWAY_API_META]: 'true',
})

/** @throws ENTRY_DECODE, ENTRY_INVALID */
function entry(Kind: ConfigEntry['Kind'], Name: string, fields: object, objects: GatewayApiObjects): ConfigEntry {
  const made = normalizeEntry(entryFromValue({ Kind, Name, ...fields, Meta: metaOf(objects) }))
  validateEntry(made)
  return made
}

/**
 * Caches the result of assertEnvoyAccepts() for each Gateway and route, because all routes are translated again on
 * every change and compiling regexes is expensive.
 */
const envoyChecks = new WeakMap<Gateway | Route, { readonly hash: bigint; readonly problem: string | undefined }>()

/** @throws ENTRY_TAKEN */
function rejectTaken(kind: string, name: string, { foreignEntries }: GatewayApiObjects): void {
  const key = entryKey(kind, name)
  if (foreignEntries?.has(key)) throw kubernetesError('ENTRY_TAKEN', { entry: key })
}

/**
 * Checks that Envoy would accept the entry of a Gateway or route. All routes on a port form one RouteConfiguration, so
 * one bad route would make Envoy NACK them all.
 *
 * @throws the problem as an Error
 */
function assertEnvoyAccepts(source: Gateway | Route, made: ConfigEntry, objects: GatewayApiObjects): ConfigEntry {
  const hash = entryHash(made)
  const last = envoyChecks.get(source)
  const problem = last?.hash === hash ? last.problem : newEnvoyProblem(made, undefined, objects.datacenter)
  envoyChecks.set(source, { hash, problem })
  if (problem !== undefined) throw new Error(problem)
  return made
}

const certificateEntry = (secret: string, objects: GatewayApiObjects): ConfigEntry =>
  entry(
    'file-system-certificate',
    secret,
    {
      Certificate: `${CERTIFICATES_MOUNT_PATH}/${secret}/tls.crt`,
      PrivateKey: `${CERTIFICATES_MOUNT_PATH}/${secret}/tls.key`,
    },
    objects,
  )

interface PlannedRoute {
  readonly plan: RoutePlan
  /** The route's config entry; undefined if the route is not attached to any listener. */
  readonly entry: ConfigEntry | undefined
}

function planRoute(
  kind: RouteKind,
  route: Route,
  gateways: readonly GatewayPlan[],
  resolve: BackendResolver,
  objects: GatewayApiObjects,
): PlannedRoute {
  const namespace = route.metadata.namespace ?? ''
  const found = (route.spec.parentRefs ?? []).flatMap((parentRef) => {
    const { group = GATEWAY_GROUP, kind: of = 'Gateway', name, namespace: named = namespace } = parentRef
    if (group !== GATEWAY_GROUP || of !== 'Gateway') return []
    const isMeant = ({ metadata }: Gateway) => metadata.name === name && metadata.namespace === named
    const gateway = gateways.find((plan) => isMeant(plan.gateway))
    return gateway ? [{ parentRef, gateway, ...listenersFor(kind, route, parentRef, gateway, objects) }] : []
  })
  const parents = found.filter(({ listeners }) => listeners.length > 0)
  let problem: RouteProblem | undefined
  let made: ConfigEntry | undefined
  let warning: Condition | undefined
  const serviceOf = (backend: Backend) => {
    const service = resolve(kind, route, backend)
    warning ??= service.warning
    return service.name
  }
  const { rejected, ignored } = unsupportedRouteFields(kind, route)
  if (parents.length > 0) {
    try {
      const Parents = parents.flatMap(({ gateway, listeners }) =>
        listeners
          .filter((plan) => fallbackListenerOf(plan, gateway.listeners) === undefined)
          .map(({ listener }) => ({ Kind: 'api-gateway', Name: gateway.name, SectionName: listener.name })),
      )
      const valid = routeEntry(kind, route, Parents, serviceOf, objects)
      if (rejected[0] !== undefined) throw unsupportedFeatureProblem(rejected[0])
      if (Parents.length > 0) made = valid
      for (const { listeners } of parents) for (const listener of listeners) listener.routes++
    } catch (error) {
      problem =
        error instanceof RouteProblem ? error : new RouteProblem('Accepted', 'UnsupportedValue', messageOf(error))
    }
  }
  const conditionsOf = (rejection: Condition | undefined): readonly Condition[] => {
    const wrong = problem && condition(problem.type, false, problem.reason, problem.message)
    return [
      rejection ?? (wrong?.type === 'Accepted' ? wrong : acceptedCondition()),
      wrong?.type === 'ResolvedRefs' ? wrong : (warning ?? resolved()),
      ...ignoredFieldsConditions(ignored),
    ]
  }
  const parentPlans = found.map(({ parentRef, refusal: rejection }) => ({
    parentRef,
    conditions: conditionsOf(rejection),
  }))
  return { plan: { kind, route, parents: parentPlans }, entry: made }
}

/** Returns the Gateway listeners that a route can attach to, or the reason why there are none. */
function listenersFor(
  kind: RouteKind,
  { metadata, spec }: Route,
  { sectionName, port }: ParentReference,
  { gateway, listeners, problem }: GatewayPlan,
  { labelsOf }: GatewayApiObjects,
): { readonly listeners: readonly ListenerPlan[]; readonly refusal: Condition | undefined } {
  const none = (reason: string, message: string) => ({
    listeners: [],
    refusal: condition('Accepted', false, reason, message),
  })
  if (problem !== undefined) return none('NoMatchingParent', `the Gateway is not accepted: ${problem}`)
  const named = listeners.filter(
    ({ listener }) => (sectionName ?? listener.name) === listener.name && (port ?? listener.port) === listener.port,
  )
  if (named.length === 0) return none('NoMatchingParent', 'the Gateway has no such listener')
  const namespace = metadata.namespace ?? ''
  const open = named.filter(({ listener, kinds }) => {
    const { from = 'Same', selector = {} } = listener.allowedRoutes?.namespaces ?? {}
    const isIn = from === 'All' || (from === 'Selector' && matchesLabelSelector(selector, labelsOf(namespace)))
    return kinds.includes(kind) && (isIn || (from === 'Same' && namespace === gateway.metadata.namespace))
  })
  if (open.length === 0) {
    return none(
      'NotAllowedByListeners',
      `no listener allows a ${kind} from namespace "${namespace}": see allowedRoutes`,
    )
  }
  const hosts = spec.hostnames ?? []
  const fitting = open.filter(
    ({ listener: { hostname = '' } }) => hosts.length === 0 || hosts.some((host) => overlap(hostname, host)),
  )
  if (fitting.length > 0) return { listeners: fitting, refusal: undefined }
  return none('NoMatchingListenerHostname', "no listener matches any of the route's hostnames")
}

const overlap = (one: string, other: string): boolean => hostnameCovers(one, other) || hostnameCovers(other, one)

/** @throws RouteProblem, ENTRY_INVALID, ENTRY_TAKEN */
function routeEntry(
  kind: RouteKind,
  route: Route,
  Parents: readonly object[],
  serviceOf: (backend: Backend) => string,
  objects: GatewayApiObjects,
): ConfigEntry {
  const Name = `${route.metadata.namespace ?? ''}.${route.metadata.name}`
  const { rules = [], hostnames = [] } = route.spec
  const backends = rules.flatMap(({ backendRefs = [] }) => backendRefs).filter(({ weight = 1 }) => weight > 0)
  const fields =
    kind === 'HTTPRoute'
      ? { Hostnames: hostnames, Rules: entryRules(rules, serviceOf) }
      : { Services: backends.map((backend) => ({ Name: serviceOf(backend) })) }
  const made = entry(kind === 'HTTPRoute' ? 'http-route' : 'tcp-route', Name, { Parents, ...fields }, objects)
  rejectTaken(made.Kind, Name, objects)
  return assertEnvoyAccepts(route, made, objects)
}
