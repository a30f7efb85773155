/**
 * Attaches Gateway API routes to their parents, and computes their records, config entries and conditions. No I/O.
 */

import type { GatewayTarget, PlaintextBackend, ServiceParentRef } from '#codec'
import {
  type ConfigEntrySource,
  findUngrantedTargets,
  GATEWAY_API_LIMITS,
  jwtProviderNames,
  permittedServices,
  ROUTE_KIND_TRAITS,
  ROUTE_KINDS,
  type RouteKind,
} from '#mesh'
import { NamespaceQuota } from '../api/namespace-quota.ts'
import { type BackendTlsPolicyInputs, type BackendTlsPolicyPlan, BackendTlsPolicyResolver } from './backend-tls.ts'
import {
  type BackendPort,
  type BackendResolver,
  type BackendResolverInputs,
  createBackendResolver,
  type ResolvedBackend,
} from './backends.ts'
import type { ConfigEntryBuildContext } from './entries.ts'
import { type JwtPolicyInputs, resolveAuthFilter } from './jwt-policies.ts'
import { MeshRouteSizeLimiter } from './mesh-route-budget.ts'
import {
  acceptedCondition,
  type Condition,
  compareOldestFirst,
  createCondition,
  GATEWAY_API_GROUP,
  ignoredFieldsConditions,
  type NamespaceLabelLookup,
} from './objects.ts'
import { type PlaintextEndpointLookup, withPlaintextBackends } from './plaintext-backends.ts'
import type { RoutePlan, ServicePortRef } from './planned-route.ts'
import { hasAccessFilter } from './route-access.ts'
import { enforceRouteSizeLimits } from './route-budgets.ts'
import { buildRouteConfigEntry } from './route-entries.ts'
import { createRouteGrantLookup, type RouteGrantLookup, ungrantedTargetsCondition } from './route-grants.ts'
import type { ParentReference, Route, RouteBackendRef } from './route-objects.ts'
import { findAttachableListeners, type ParentListener, type RouteParent } from './route-parents.ts'
import { translateRoute } from './route-record.ts'
import { UnknownKinds } from './unknown-kinds.ts'

/** The result of attaching a route to a parent that is a Service or a ServiceImport. */
export interface ServiceRouteAttachment {
  /**
   * The Service ports that the route attaches to, stored in `KubernetesRoute.Services`. Ignored if `refusal` is set.
   */
  readonly services: readonly ServiceParentRef[]
  /** The route's `Accepted` condition, if the parent does not accept the route. */
  readonly refusal?: Condition | undefined
  /**
   * The route's `Accepted` condition if `refusal` is unset. Unlike with `refusal`, even with `Accepted=False` the
   * parent stays in the route's record.
   */
  readonly accepted?: Condition
  /** The ports that the route would attach to if their Service had a record. */
  readonly idlePorts?: readonly ServicePortRef[]
  /** The namespaces whose backends need no ReferenceGrant, as long as no Gateway has accepted the route. */
  readonly grantless?: readonly string[]
  /** Whether `accepted` depends on config entries that have not been read yet. */
  readonly isPending?: boolean
}

export interface RoutePlanInputs
  extends BackendResolverInputs,
    ConfigEntryBuildContext,
    BackendTlsPolicyInputs,
    JwtPolicyInputs {
  readonly routes: Readonly<Partial<Record<RouteKind, readonly Route[]>>>
  readonly labelsOf: NamespaceLabelLookup
  /**
   * Attaches a route to a parent from another API group, such as a Service. Returns undefined if this controller does
   * not handle the parent. Called for the oldest route first.
   */
  readonly attachToService?:
    | ((kind: RouteKind, route: Route, parent: ParentReference) => ServiceRouteAttachment | undefined)
    | undefined
  readonly plaintextOf?: PlaintextEndpointLookup
  /** Returns the protocol that a Service port declares; empty if it declares none. */
  readonly protocolOf?: (port: BackendPort) => string
  /** Whether the mesh has a service of this name; undefined while that is not known. Defaults to false. */
  readonly isMeshService?: (name: string) => boolean | undefined
  /** Returns the datacenter's resolvers and splitters; undefined while they are not known. Defaults to none. */
  readonly reroutingEntries?: () => ConfigEntrySource | undefined
}

export interface RoutePlanningResult {
  readonly routes: readonly RoutePlan[]
  readonly policies: readonly BackendTlsPolicyPlan[]
}

interface Attachment extends ServiceRouteAttachment {
  readonly parentRef: ParentReference
  readonly parent?: RouteParent
  readonly listeners: readonly ParentListener[]
}

interface Context {
  readonly objects: RoutePlanInputs
  readonly parents: ReadonlyMap<string, RouteParent>
  readonly resolve: BackendResolver
  readonly grantsOf: RouteGrantLookup
  readonly policies: BackendTlsPolicyResolver
  /** The number of records so far. */
  readonly counts: NamespaceQuota
  readonly meshBudget: MeshRouteSizeLimiter
}

const PARENT_KINDS = ['Gateway', 'ListenerSet']
const MAX_LISTED_PROBLEMS = 8
const PLAINTEXT_NOTE =
  'a backend has no sidecars: it gets plaintext, and only from callers that intentions allow without L7 permissions'
const ONLY_GATEWAYS = createCondition(
  'Accepted',
  false,
  'UnsupportedValue',
  "ExternalAuth and RouteAuthFilter need a Gateway as the parent: the caller's sidecar fails the requests of these rules",
)
const NO_PORT = { endpoints: [], problem: 'a Service of type ExternalName must list the port in spec.ports' }

function contextOf(parents: readonly RouteParent[], objects: RoutePlanInputs): Context {
  return {
    objects,
    parents: new Map(parents.map((parent) => [`${parent.kind}/${parent.namespace}/${parent.name}`, parent])),
    resolve: createBackendResolver(objects),
    grantsOf: createRouteGrantLookup(objects),
    policies: new BackendTlsPolicyResolver(objects, parents),
    counts: new NamespaceQuota(GATEWAY_API_LIMITS.routesPerNamespace, GATEWAY_API_LIMITS.routes),
    meshBudget: new MeshRouteSizeLimiter(),
  }
}

/** Plans all routes, and updates each listener's count of attached routes. */
export function planRoutes(parents: readonly RouteParent[], objects: RoutePlanInputs): RoutePlanningResult {
  for (const { listeners } of parents) for (const { plan } of listeners) plan.routes = 0
  const context = contextOf(parents, objects)
  const { unknown = new UnknownKinds() } = objects
  const routes = ROUTE_KINDS.flatMap((kind) => (objects.routes[kind] ?? []).map((route) => ({ kind, route })))
    .sort((a, b) => compareOldestFirst(a.route, b.route))
    .map(({ kind, route }) => unknown.track(() => planRoute(kind, route, context)))
  return { routes: enforceRouteSizeLimits(routes, parents), policies: context.policies.plans() }
}

/**
 * Resolves backends of a route apart from its plan.
 * @param grantless - the namespaces whose backends need no ReferenceGrant
 */
export type RouteReferenceResolver = (
  kind: RouteKind,
  route: Route,
  grantless: readonly string[],
) => ReturnType<typeof referencesOf>

export function createRouteReferenceResolver(objects: RoutePlanInputs): RouteReferenceResolver {
  let context: Context | undefined
  return (kind, route, grantless) => {
    context ??= contextOf([], objects)
    return referencesOf(kind, route, [{ listeners: [], services: [], grantless }], context)
  }
}

function attachmentsOf(kind: RouteKind, route: Route, { objects, parents }: Context): readonly Attachment[] {
  return (route.spec.parentRefs ?? []).flatMap((parentRef): readonly Attachment[] => {
    const { group = GATEWAY_API_GROUP, kind: of = 'Gateway', name, namespace = route.metadata.namespace } = parentRef
    if (group !== GATEWAY_API_GROUP) {
      const attachment = objects.attachToService?.(kind, route, parentRef)
      // The parent stays in the record, so that sidecars fail the protected rules instead of skipping the route.
      const refused = hasAccessFilter(route) && { accepted: ONLY_GATEWAYS }
      return attachment ? [{ ...attachment, ...refused, parentRef, listeners: [] }] : []
    }
    const parent = parents.get(`${of}/${namespace}/${name}`)
    if (parent === undefined) {
      for (const needed of ['Gateway', of]) if (PARENT_KINDS.includes(needed)) objects.unknown?.consult(needed)
      return []
    }
    return [{ parentRef, parent, services: [], ...findAttachableListeners(kind, route, parentRef, parent, objects) }]
  })
}

function planRoute(kind: RouteKind, route: Route, context: Context): RoutePlan {
  context.objects.unknown?.consult(kind)
  const attachments = attachmentsOf(kind, route, context)
  if (attachments.length === 0) return { kind, route, parents: [] }
  const accepted = attachments.filter(({ refusal }) => refusal === undefined)
  const references = referencesOf(kind, route, accepted, context)
  const translated = translateRoute(kind, route, references)
  const rejection = translated.rejection ?? (accepted.length > 0 ? takeRecord(route, context.counts) : undefined)
  const ports = accepted.flatMap(({ services }) => services)
  const overBudget = rejection ? undefined : context.meshBudget.take(translated.record, ports.length)
  // Exceeding the mesh budget rejects only Service parents. Gateway parents have a separate size limit.
  const outcomes = attachments.map((each) => (each.parent ? each : { ...each, refusal: each.refusal ?? overBudget }))
  const parents = outcomes.map(({ parentRef, refusal = rejection, accepted: own, parent, listeners }) => ({
    parentRef,
    gateway: parent?.service,
    isInEntry: listeners.some(({ isInEntry }) => isInEntry),
    conditions: [
      refusal ?? own ?? acceptedCondition(),
      resolvedCondition(references.problems, references.plaintext.size > 0),
      ...(refusal === undefined && translated.partial ? [translated.partial] : []),
      ...ignoredFieldsConditions(translated.ignored),
    ],
  }))
  const plan = {
    kind,
    route,
    parents,
    invalidRules: translated.invalidRules,
    fault: translated.rejection ?? translated.partial,
    isPending: references.pending.length > 0 || accepted.some((each) => each.isPending),
  }
  // Deduplicate, because several parentRefs can select the same listener.
  const listeners = [
    ...new Map(accepted.flatMap(({ parent, listeners }) => listeners.map((each) => [each, parent?.service ?? '']))),
  ]
  const Gateways = listeners.flatMap(([{ recordName }, Gateway]) =>
    recordName === undefined ? [] : [{ Gateway, Listener: recordName }],
  )
  if (rejection !== undefined) {
    const { placeholder } = translated
    const isStored = placeholder && Gateways.length > 0 && takeRecord(route, context.counts) === undefined
    return isStored ? { ...plan, record: { ...placeholder, Gateways } } : plan
  }
  for (const [listener] of listeners) listener.plan.routes++
  const Services = overBudget ? [] : ports
  const entryParents = listeners.flatMap(([{ isInEntry, plan }, Name]) =>
    isInEntry ? [{ Name, SectionName: plan.listener.name }] : [],
  )
  return {
    ...plan,
    idleListeners: listeners.flatMap(([{ recordName, plan }, Gateway]) =>
      recordName === undefined ? { Gateway, Listener: plan.recordName ?? plan.listener.name } : [],
    ),
    idlePorts: attachments.flatMap(({ idlePorts }) => idlePorts ?? []),
    record:
      Gateways.length + Services.length > 0
        ? withPlaintextBackends({ ...translated.record, Gateways, Services, Grants: references.Grants }, [
            ...references.plaintext.values(),
          ])
        : undefined,
    entry: translated.partial
      ? undefined
      : buildRouteConfigEntry(kind, route, entryParents, references, context.objects),
  }
}

/** Resolves the backends of one route, and collects their problems. */
function referencesOf(
  kind: RouteKind,
  route: Route,
  accepted: readonly Omit<Attachment, 'parentRef'>[],
  context: Context,
) {
  const { isMeshService = () => false, reroutingEntries, datacenter, plaintextOf, protocolOf } = context.objects
  const { hasJwtProvider = () => true } = context.objects
  const gateways = accepted.flatMap(({ parent }) => parent ?? [])
  const grantless = gateways.length > 0 ? [] : accepted.flatMap((each) => each.grantless ?? [])
  const originators = accepted.flatMap(({ parent, listeners }) =>
    parent && originatesTls(kind, listeners) ? parent : [],
  )
  const resolved = new Map<RouteBackendRef, ResolvedBackend>()
  const problems: Condition[] = []
  const pending: string[] = []
  const Grants = context.grantsOf(kind, route.metadata.namespace ?? '')
  const permitted = permittedServices({
    Grants,
    Gateways: gateways.map(({ service }) => ({ Gateway: service, Listener: '' })),
    Services: accepted.flatMap(({ services }) => services),
  })
  const checkFinalTargets = ({ Service: service, ClusterSet }: GatewayTarget) => {
    if (service === '' || ClusterSet || permitted.includes('*') || !reroutingEntries) return
    const entries = reroutingEntries()
    if (entries === undefined) pending.push(service)
    const problem =
      entries && ungrantedTargetsCondition(service, findUngrantedTargets(entries, { service, datacenter }, permitted))
    if ((entries === undefined || problem) && context.objects.unknown?.consult('ReferenceGrant')) return
    if (problem) problems.push(problem)
  }
  const plaintext = new Map<string, PlaintextBackend>()
  const checkEndpoints = ({ target: { Service, Record, Port }, service, port }: ResolvedBackend) => {
    if (service === undefined || Record === '') return
    const isExternal = service.spec?.type === 'ExternalName'
    // The name of a placeholder may resolve to the mesh service's own instances, which must not get plaintext.
    if (isExternal && isMeshService(Service)) return
    const found = port ? plaintextOf?.(service, port) : isExternal ? NO_PORT : undefined
    if (port && found?.endpoints.length) {
      const IsHttp2 = ['http2', 'grpc'].includes(protocolOf?.(port) ?? '')
      plaintext.set(`${Record}:${Port}`, { Record, Port, IsHttp2, Endpoints: found.endpoints })
    }
    if (isExternal && isMeshService(Service) === undefined) pending.push(Service)
    if (found?.problem === undefined) return
    // The Service may be a placeholder for a mesh service on VMs or in another datacenter.
    const isKnown = isMeshService(Service)
    if (isKnown === undefined) pending.push(Service)
    const message = `Service "${service.metadata.namespace}/${service.metadata.name}" cannot be reached: ${found.problem}`
    if (!isKnown) problems.push(createCondition('ResolvedRefs', false, 'UnsupportedValue', message))
  }
  return {
    Grants,
    plaintext,
    permitted,
    problems,
    pending,
    report: (problem: Condition) => void problems.push(problem),
    jwtOf(filter: string) {
      const { requirement, problem } = resolveAuthFilter(route.metadata.namespace, filter, context.objects)
      if (problem) problems.push(problem)
      pending.push(...jwtProviderNames([requirement]).filter((name) => hasJwtProvider(name) === undefined))
      return requirement
    },
    targetOf(backend: RouteBackendRef): GatewayTarget {
      const found = context.resolve(kind, route, backend, grantless)
      const { target, problem, service, port } = found
      resolved.set(backend, found)
      const isKnown = target.NotFound && isMeshService(target.Service)
      if (isKnown === undefined) pending.push(target.Service)
      if (problem !== undefined && !isKnown) problems.push(problem)
      checkFinalTargets(target)
      checkEndpoints(found)
      if (service === undefined || originators.length === 0) return target
      const TLS = context.policies.use(service, port, originators)
      return TLS === 'invalid' ? { ...target, InvalidTLS: true } : { ...target, TLS }
    },
    /** Returns the TLS settings for a backend that targetOf() has resolved; undefined if they are not known. */
    tlsOf(backend: RouteBackendRef): Pick<GatewayTarget, 'TLS' | 'InvalidTLS'> | undefined {
      const { service, port } = resolved.get(backend) ?? {}
      const TLS = service && context.policies.knownSettings(service, port)
      if (TLS === undefined) return undefined
      return TLS === 'invalid' ? { TLS: null, InvalidTLS: true } : { TLS, InvalidTLS: false }
    },
    nameOf(backend: RouteBackendRef): string | undefined {
      const found = resolved.get(backend)
      return found?.fitsEntry ? found.target.Service : undefined
    },
  }
}

/** Whether a BackendTLSPolicy applies. TCPRoutes and passthrough listeners forward raw bytes, which may already be TLS. */
function originatesTls(kind: RouteKind, listeners: readonly ParentListener[]): boolean {
  const { layer, matchesSni } = ROUTE_KIND_TRAITS[kind]
  return layer === 'L7' || (matchesSni && listeners.some(({ plan }) => plan.listener.tls?.mode !== 'Passthrough'))
}

function resolvedCondition(problems: readonly Condition[], hasPlaintext: boolean): Condition {
  if (problems[0] === undefined)
    return createCondition('ResolvedRefs', true, 'ResolvedRefs', hasPlaintext ? PLAINTEXT_NOTE : '')
  const messages = [...new Set(problems.map(({ message }) => message))]
  return { ...problems[0], message: messages.slice(0, MAX_LISTED_PROBLEMS).join('; ') }
}

/**
 * Counts a route toward the servers' limits on the number of routes. Returns `Accepted=False` if a limit is exceeded.
 */
function takeRecord({ metadata: { namespace = '' } }: Route, counts: NamespaceQuota): Condition | undefined {
  if (counts.take(namespace, 1)) return undefined
  const { routes, routesPerNamespace } = GATEWAY_API_LIMITS
  const isOwnLimit = counts.usedBy(namespace) >= routesPerNamespace
  const full = isOwnLimit ? `namespace "${namespace}" has ${routesPerNamespace}` : `the cluster has ${routes}`
  return createCondition('Accepted', false, 'LimitExceeded', `${full} older routes`)
}
