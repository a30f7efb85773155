/**
 * Gateways and routes of Kubernetes → the config entries that they stand for, and what their status says. Pure.
 *
 * A gateway has the name of its object, by which intentions know it; of several with one name the oldest has it. Routes are called
 * `namespace.name`: many namespaces have one of the same name.
 */
import { foldCase, messageOf } from '#base'
import type { ConfigEntry } from '#codec'
import { covers, entryFromValue, entryHash, newEnvoyProblem, normalizeEntry, validateEntry } from '#mesh'
import { DATACENTER_META, KUBERNETES, SOURCE_META } from '../definitions/custom-resources.ts'
import { kubernetesError } from '../errors.ts'
import { type BackendObjects, type BackendResolver, backendResolver } from './backends.ts'
import {
  type CertificateObjects,
  entryListeners,
  fallbackOf,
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
  ignoredConditions,
  type LabelsOf,
  type ParentReference,
  type Route,
  type RouteKind,
  selects,
} from './objects.ts'
import { entryRules, RouteProblem, unsupported } from './route-rules.ts'
import {
  lacksPrivateAddress,
  unsupportedGatewayFields,
  unsupportedListenerFields,
  unsupportedRouteFields,
} from './supported-fields.ts'

/** Marks the entries that are made here, in their Meta. */
export const GATEWAY_API_META = 'hanse/gateway-api'
/** Where the pods of a gateway have the Secrets with certificates, each in a folder of its name. */
export const CERTIFICATES = '/consul/certificates'

/** All that there is. */
export interface GatewayApiObjects extends BackendObjects, CertificateObjects {
  readonly datacenter: string
  /** Those of our class. */
  readonly gateways: readonly Gateway[]
  readonly httpRoutes: readonly Route[]
  readonly tcpRoutes: readonly Route[]
  readonly labelsOf: LabelsOf
  /** Why there cannot be such a gateway; undefined where there can. */
  readonly refusalOf: (gateway: Gateway) => string | undefined
  /** The config entries that an operator or another cluster wrote, by `entryKey()`. */
  readonly foreignEntries?: ReadonlySet<string>
  /** Whether the gateway of this name has a Deployment. */
  readonly isRunning?: (name: string) => boolean
  /** The addresses of the Service of the gateway of this name. */
  readonly addressesOf?: (name: string) => readonly string[]
}

export const entryKey = (kind: string, name: string): string => `${kind}/${foldCase(name)}`

export interface GatewayPlan {
  readonly gateway: Gateway
  readonly name: string
  /** Why there is no such gateway; undefined where there is one. */
  readonly problem: string | undefined
  /** The reason of the condition `Accepted` that reports the problem. */
  readonly reason: 'Invalid' | 'InvalidParameters' | 'UnsupportedAddress'
  /** The fields that have no effect. */
  readonly ignored: readonly string[]
  /** Undefined with a problem. */
  readonly entry: ConfigEntry | undefined
  readonly listeners: readonly ListenerPlan[]
  /** Secrets with the certificates that it shows, and with those that it will show when they are there. */
  readonly secrets: readonly string[]
}

/** A parent of a route that is a gateway of ours, and what is said of the route there. */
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

export const accepted = (): Condition => condition('Accepted', true, 'Accepted')
const resolved = (): Condition => condition('ResolvedRefs', true, 'ResolvedRefs')

/** Says what all objects together mean. */
export function planGateways(objects: GatewayApiObjects): GatewayApiPlan {
  const owners = new Set<string>()
  const gateways = objects.gateways.toSorted(byAge).map((gateway) => {
    const { name } = gateway.metadata
    const isTaken = owners.has(name)
    const refusal = objects.refusalOf(gateway)
    // Who may not have a gateway keeps nobody else from having one of that name.
    if (refusal === undefined) owners.add(name)
    const problem = refusal ?? (isTaken ? `an older Gateway of another namespace is called "${name}"` : undefined)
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

function gatewayPlan(gateway: Gateway, refusal: string | undefined, objects: GatewayApiObjects): GatewayPlan {
  const { name } = gateway.metadata
  const listeners = planListeners(gateway, objects)
  const fields = unsupportedGatewayFields(gateway)
  const ignored = [
    ...fields.ignored,
    ...listeners.flatMap(({ listener }) => unsupportedListenerFields(listener).ignored),
  ]
  const plan = { gateway, name, listeners, ignored, secrets: permittedSecrets(gateway, objects) }
  const rejected = (reason: GatewayPlan['reason'], problem: string) => ({ ...plan, reason, problem, entry: undefined })
  if (refusal !== undefined) return rejected('Invalid', refusal)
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
    // Routes bind to a gateway by name, whoever wrote its entry. One that runs is kept: its entry may be that of the same Gateway in
    // another cluster, or an operator may have taken it over.
    if (objects.isRunning?.(name) !== true) rejectTaken('api-gateway', name, objects)
    else if (objects.foreignEntries?.has(entryKey('api-gateway', name))) {
      ignored.unshift('spec.listeners (an operator or another cluster wrote the config entry of this name)')
    }
    const made = checked(
      gateway,
      entry('api-gateway', name, { Listeners: entryListeners(listeners) }, objects),
      objects,
    )
    return { ...plan, reason: 'Invalid', problem: undefined, entry: made }
  } catch (error) {
    return rejected('Invalid', messageOf(error))
  }
}

const metaOf = ({ datacenter }: GatewayApiObjects) => ({
  [SOURCE_META]: KUBERNETES,
  [DATACENTER_META]: datacenter,
  [GATEWAY_API_META]: 'true',
})

/** @throws ENTRY_DECODE, ENTRY_INVALID */
function entry(Kind: ConfigEntry['Kind'], Name: string, fields: object, objects: GatewayApiObjects): ConfigEntry {
  const made = normalizeEntry(entryFromValue({ Kind, Name, ...fields, Meta: metaOf(objects) }))
  validateEntry(made)
  return made
}

/** The last check of each object's entry: all routes are planned again at every change, and compiling patterns is costly. */
const envoyChecks = new WeakMap<Gateway | Route, { readonly hash: bigint; readonly problem: string | undefined }>()

/** @throws ENTRY_TAKEN */
function rejectTaken(kind: string, name: string, { foreignEntries }: GatewayApiObjects): void {
  const key = entryKey(kind, name)
  if (foreignEntries?.has(key)) throw kubernetesError('ENTRY_TAKEN', { entry: key })
}

/**
 * Checks that Envoy accepts the entry of a Gateway or route: all routes of a port are one RouteConfiguration, which Envoy accepts or
 * rejects as a whole.
 *
 * @throws the problem as an Error
 */
function checked(source: Gateway | Route, made: ConfigEntry, objects: GatewayApiObjects): ConfigEntry {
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
    { Certificate: `${CERTIFICATES}/${secret}/tls.crt`, PrivateKey: `${CERTIFICATES}/${secret}/tls.key` },
    objects,
  )

interface PlannedRoute {
  readonly plan: RoutePlan
  /** Undefined where no listener has it. */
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
          .filter((plan) => fallbackOf(plan, gateway.listeners) === undefined)
          .map(({ listener }) => ({ Kind: 'api-gateway', Name: gateway.name, SectionName: listener.name })),
      )
      const valid = routeEntry(kind, route, Parents, serviceOf, objects)
      if (rejected[0] !== undefined) throw unsupported(rejected[0])
      if (Parents.length > 0) made = valid
      for (const { listeners } of parents) for (const listener of listeners) listener.routes++
    } catch (error) {
      problem =
        error instanceof RouteProblem ? error : new RouteProblem('Accepted', 'UnsupportedValue', messageOf(error))
    }
  }
  const conditionsOf = (refusal: Condition | undefined): readonly Condition[] => {
    const wrong = problem && condition(problem.type, false, problem.reason, problem.message)
    return [
      refusal ?? (wrong?.type === 'Accepted' ? wrong : accepted()),
      wrong?.type === 'ResolvedRefs' ? wrong : (warning ?? resolved()),
      ...ignoredConditions(ignored),
    ]
  }
  const told = found.map(({ parentRef, refusal }) => ({ parentRef, conditions: conditionsOf(refusal) }))
  return { plan: { kind, route, parents: told }, entry: made }
}

/** The listeners of a gateway that a route may have, or why there is none. */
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
  if (problem !== undefined) return none('NoMatchingParent', `there is no such gateway: ${problem}`)
  const named = listeners.filter(
    ({ listener }) => (sectionName ?? listener.name) === listener.name && (port ?? listener.port) === listener.port,
  )
  if (named.length === 0) return none('NoMatchingParent', 'the Gateway has no such listener')
  const namespace = metadata.namespace ?? ''
  const open = named.filter(({ listener, kinds }) => {
    const { from = 'Same', selector = {} } = listener.allowedRoutes?.namespaces ?? {}
    const isIn = from === 'All' || (from === 'Selector' && selects(selector, labelsOf(namespace)))
    return kinds.includes(kind) && (isIn || (from === 'Same' && namespace === gateway.metadata.namespace))
  })
  if (open.length === 0) {
    return none('NotAllowedByListeners', `no listener takes a ${kind} of namespace "${namespace}": see allowedRoutes`)
  }
  const hosts = spec.hostnames ?? []
  const fitting = open.filter(
    ({ listener: { hostname = '' } }) => hosts.length === 0 || hosts.some((host) => overlap(hostname, host)),
  )
  if (fitting.length > 0) return { listeners: fitting, refusal: undefined }
  return none('NoMatchingListenerHostname', 'no listener is for one of its hostnames')
}

const overlap = (one: string, other: string): boolean => covers(one, other) || covers(other, one)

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
  return checked(route, made, objects)
}
