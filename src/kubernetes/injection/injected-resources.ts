/**
 * Fits the requests and limits of the injected containers to the namespace's policies and to the pod. No I/O.
 *
 * Except to keep a pod Guaranteed, an amount changes only if a supported API server would otherwise reject the pod.
 */
import { ENVOY_MEMORY_LIMIT_VARIABLE } from '#mesh'
import { AnnotationReader } from './annotations.ts'
import { type Container, INIT_CONTAINER_NAME, type InjectablePod, isNativeSidecar } from './pods.ts'
import {
  amountOf,
  formatAmount,
  MIB,
  type Quantities,
  RESOURCE_NAMES,
  type ResourceName,
  type Resources,
} from './quantities.ts'
import {
  type Amounts,
  amountsOf,
  type Bounds,
  boundsOf,
  fitResources,
  isWithin,
  NO_RESOURCE_POLICIES,
  quotaSizeOf,
  type ResourcePolicies,
  type Sizes,
  sizesUpTo,
  withAmounts,
} from './resource-bounds.ts'

/** Envoy uses 16 MiB in a small mesh, and 110 MiB with 1,000 services. The init container uses 27 MiB. */
export const CONTAINER_SIZES: Readonly<Record<ResourceName, Sizes>> = {
  cpu: { request: 100, limit: 1_000, reservedLimit: 500, leastLimit: 100 },
  memory: { request: 32 * MIB, limit: 256 * MIB, reservedLimit: 256 * MIB, leastLimit: 64 * MIB },
}

/** Envoy's memory depends on the size of the mesh, however small its application is. */
const LEAST_SHARE: Readonly<Record<ResourceName, number>> = { cpu: 0, memory: 128 * MIB }

const BURSTABLE_WARNING = "the sidecar changes the pod's QoS class from Guaranteed to Burstable"
/** The API server applies a LimitRange's defaults before it calls webhooks, and lists them in this annotation. */
const LIMIT_RANGER_KEY = 'kubernetes.io/limit-ranger'
const DEFAULTED_AMOUNT = /\b(?:cpu|memory)(?:,| request| limit)/

interface Fitting {
  /** The pod without the injected containers. */
  readonly written: InjectablePod
  readonly policies: ResourcePolicies
}

/** A pod's containers, with the init containers first. */
export const containersOf = ({ spec }: InjectablePod): readonly Container[] => [
  ...(spec.initContainers ?? []),
  ...spec.containers,
]

/** Returns the injected pod with fitting resources, and warnings about what its author may not expect. */
export function fitInjectedResources(injected: InjectablePod, fitting: Fitting) {
  const { written, policies } = fitting
  const fit = (isReserved: boolean) =>
    RESOURCE_NAMES.reduce(
      (pod, resource) => fitPod(pod, resource, fitting, isReserved && podLimitOf(pod, resource) === undefined),
      injected,
    )
  const wasGuaranteed = isGuaranteed(written, policies)
  // An annotated request was not chosen to be a limit too.
  const mayReserve = RESOURCE_NAMES.map((resource) => annotatedAmounts(written, resource)).every(
    ({ request, limit }) => request === undefined || request === limit,
  )
  const isChosen =
    isGuaranteed(written, NO_RESOURCE_POLICIES) &&
    !DEFAULTED_AMOUNT.test(written.metadata.annotations?.[LIMIT_RANGER_KEY] ?? '')
  const reserved = wasGuaranteed && isChosen && mayReserve ? fit(true) : undefined
  const pod = reserved && isGuaranteed(reserved, policies) && fitsNamespace(reserved, policies) ? reserved : fit(false)
  const warnings = [...lowLimitWarnings(injected, pod), ...podResourceWarnings(written, pod)]
  if (wasGuaranteed && !isGuaranteed(pod, policies)) {
    const remedy = reserved
      ? 'raise the ResourceQuota or widen the LimitRange'
      : isChosen
        ? 'give each annotated sidecar-proxy request an equal limit'
        : "set the pod's requests and limits without a LimitRange's defaults"
    warnings.push(`${BURSTABLE_WARNING}: to keep it, ${remedy}`)
  }
  return { pod, warnings }
}

/** Passes the sidecars' memory limit, which may be a LimitRange's default, to the writer of their bootstraps. */
export function withMemoryLimitVariable(pod: InjectablePod, { written, policies }: Fitting): InjectablePod {
  const others = new Set([INIT_CONTAINER_NAME, ...containersOf(written).map(({ name }) => name)])
  const sidecar = containersOf(pod).find(({ name }) => !others.has(name))
  const { limit } = amountsOf(sidecar?.resources, 'memory', boundsOf(pod, policies, 'memory').defaults)
  if (!sidecar || !limit) return pod
  // A later webhook, such as the Vertical Pod Autoscaler's, may change the limit.
  const resourceFieldRef = { containerName: sidecar.name, resource: 'limits.memory', divisor: '1' }
  const variable = { name: ENVOY_MEMORY_LIMIT_VARIABLE, valueFrom: { resourceFieldRef } }
  const initContainers = (pod.spec.initContainers ?? []).map((each) =>
    each.name === INIT_CONTAINER_NAME ? { ...each, env: [...(each.env ?? []), variable] } : each,
  )
  return { ...pod, spec: { ...pod.spec, initContainers } }
}

function fitPod(pod: InjectablePod, resource: ResourceName, fitting: Fitting, isReserved: boolean): InjectablePod {
  const { policies } = fitting
  const bounds = { ...boundsOf(pod, policies, resource), ...(isReserved && { ratio: 1, needsLimit: true }) }
  const fitted = fitToBounds(pod, bounds, fitting, isReserved)
  if (fitsQuotas(fitted, policies, resource, 'limit')) return fitted
  // A LimitRange's default limit can be as large as the whole quota.
  return fitToBounds(pod, bounds, fitting, isReserved, { request: bounds.defaults.request })
}

/** @param defaults - those that the injected containers may rely on */
function fitToBounds(
  pod: InjectablePod,
  bounds: Bounds,
  { written, policies }: Fitting,
  isReserved: boolean,
  defaults = bounds.defaults,
): InjectablePod {
  const { resource } = bounds
  const usual = CONTAINER_SIZES[resource]
  const applications = new Set(containersOf(written).map(({ name }) => name))
  const sidecars = containersOf(pod)
    .map(({ name }) => name)
    .filter((name) => name !== INIT_CONTAINER_NAME && !applications.has(name))
  const roomWithin = (most: number) => Math.floor((most - (totalOf(written, bounds).limit ?? 0)) / sidecars.length)
  // A quota is sized for the applications, so a sidecar takes no more of it than its application does.
  const share = Math.max(runningLimitOf(written, bounds) ?? usual.limit, LEAST_SHARE[resource])
  const sizes = sizesUpTo(usual, Math.min(share, roomWithin(quotaSizeOf(pod, policies, resource, 'limit'))))
  const fitWithin = (podMax: number, ratio: number) => {
    const upTo = (most: number) => ({ ...bounds, defaults, ratio, max: Math.min(bounds.max, most) })
    const withSidecars = fitContainers(
      pod,
      sidecars,
      upTo(roomWithin(podMax)),
      sizes,
      annotatedAmounts(written, resource),
    )
    // The init container runs alone, so it costs nothing up to the total of the others.
    const free = Math.max(runningLimitOf(withSidecars, bounds) ?? usual.limit, usual.leastLimit)
    const max = Math.min(podMax, isReserved ? free : quotaSizeOf(pod, policies, resource, 'limit'))
    return fitContainers(withSidecars, [INIT_CONTAINER_NAME], upTo(max), sizesUpTo(usual, free))
  }
  const fitted = fitWithin(Number.POSITIVE_INFINITY, bounds.ratio)
  const ofPod = boundsOf(pod, policies, resource, 'Pod')
  const isDone = podLimitOf(pod, resource) !== undefined || isTotalWithin(totalOf(fitted, bounds), ofPod)
  const sized = isDone ? fitted : fitWithin(ofPod.max, Math.min(bounds.ratio, ofPod.ratio))
  return withinPodLimit(withRoomForSidecars(sized, written, bounds), [INIT_CONTAINER_NAME, ...sidecars], bounds)
}

const fitContainers = (
  pod: InjectablePod,
  names: readonly string[],
  bounds: Bounds,
  sizes: Sizes,
  fixed?: Amounts,
): InjectablePod => withResources(pod, names, (resources) => fitResources(resources, bounds, sizes, fixed))

function withResources(
  pod: InjectablePod,
  names: readonly string[],
  change: (resources: Resources | undefined) => Resources | undefined,
): InjectablePod {
  const fit = (container: Container): Container =>
    names.includes(container.name) ? { ...container, resources: change(container.resources) } : container
  const { containers, initContainers = [] } = pod.spec
  return { ...pod, spec: { ...pod.spec, containers: containers.map(fit), initContainers: initContainers.map(fit) } }
}

function annotatedAmounts({ metadata }: InjectablePod, resource: ResourceName): Amounts {
  const annotations = new AnnotationReader(metadata.annotations)
  return {
    request: amountOf(annotatedQuantities(annotations, 'request'), resource),
    limit: amountOf(annotatedQuantities(annotations, 'limit'), resource),
  }
}

/** The sidecar's requests or limits that a pod's annotations set. */
export function annotatedQuantities(annotations: AnnotationReader, kind: 'request' | 'limit'): Quantities {
  const [cpu, memory] =
    kind === 'request'
      ? [annotations.quantity('sidecar-proxy-cpu-request'), annotations.quantity('sidecar-proxy-memory-request')]
      : [annotations.quantity('sidecar-proxy-cpu-limit'), annotations.quantity('sidecar-proxy-memory-limit')]
  return { ...(cpu !== undefined && { cpu }), ...(memory !== undefined && { memory }) }
}

const podLimitOf = ({ spec }: InjectablePod, resource: ResourceName) => amountOf(spec.resources?.limits, resource)

/**
 * A pod's `spec.resources`, with the default request for its limit. The API server sets that default before it calls
 * webhooks until Kubernetes 1.36, and afterwards since 1.37.
 */
function podAmountsOf(pod: InjectablePod, bounds: Bounds): Amounts {
  const limit = podLimitOf(pod, bounds.resource)
  const request = amountOf(pod.spec.resources?.requests, bounds.resource)
  return { request: request ?? (limit && (totalOf(pod, bounds).request || limit)), limit }
}

/** Raises the pod's own resources. Dropping the sidecar's requests instead would let the application starve Envoy. */
function withRoomForSidecars(pod: InjectablePod, written: InjectablePod, bounds: Bounds): InjectablePod {
  const { resource } = bounds
  const { request, limit } = podAmountsOf(written, bounds)
  if (request === undefined) return pod
  const needed = totalOf(pod, bounds).request ?? 0
  const raised =
    limit !== undefined && limit < needed ? Math.max(needed, limit + CONTAINER_SIZES[resource].reservedLimit) : limit
  const stated = amountOf(written.spec.resources?.requests, resource)
  // An omitted request that defaults to the limit must be written, or it would default to the sidecar's request.
  const resources = withAmounts(pod.spec.resources, resource, {
    request: request === limit ? raised : stated === undefined ? undefined : Math.max(stated, needed),
    limit: raised,
  })
  return { ...pod, spec: { ...pod.spec, resources } }
}

/** The API server rejects a container's limit above the pod's, which the container could not reach anyway. */
function withinPodLimit(pod: InjectablePod, names: readonly string[], { resource, defaults }: Bounds): InjectablePod {
  const most = podLimitOf(pod, resource)
  if (most === undefined) return pod
  return withResources(pod, names, (resources) => {
    const { request, limit = 0 } = amountsOf(resources, resource, defaults)
    return limit > most ? withAmounts(resources, resource, { request, limit: most }) : resources
  })
}

/** The most that a pod's containers have at one time. As in Kubernetes, a missing limit counts as 0. */
function totalOf({ spec }: InjectablePod, { resource, defaults }: Bounds): Amounts {
  const peakOf = (field: keyof Amounts) => {
    const amount = ({ resources }: Container) => amountsOf(resources, resource, defaults)[field] ?? 0
    let [running, peak] = [0, 0]
    for (const container of spec.initContainers ?? []) {
      peak = Math.max(peak, running + amount(container))
      if (isNativeSidecar(container)) running += amount(container)
    }
    return Math.max(
      peak,
      spec.containers.reduce((sum, container) => sum + amount(container), running),
    )
  }
  return { request: peakOf('request'), limit: peakOf('limit') || undefined }
}

/** The total limit of a pod that has started. */
function runningLimitOf(pod: InjectablePod, bounds: Bounds): number | undefined {
  const initContainers = pod.spec.initContainers?.filter(isNativeSidecar) ?? []
  return totalOf({ ...pod, spec: { ...pod.spec, initContainers } }, bounds).limit
}

/** What a quota charges for a pod, apart from the overhead of its RuntimeClass. */
export function chargeOf(
  pod: InjectablePod,
  policies: ResourcePolicies,
  resource: ResourceName,
  field: keyof Amounts,
): number {
  const bounds = boundsOf(pod, policies, resource)
  return podAmountsOf(pod, bounds)[field] ?? totalOf(pod, bounds)[field] ?? 0
}

const fitsQuotas = (
  pod: InjectablePod,
  policies: ResourcePolicies,
  resource: ResourceName,
  field: keyof Amounts,
): boolean => chargeOf(pod, policies, resource, field) <= quotaSizeOf(pod, policies, resource, field)

/** Unlike a container's request, a total of requests may exceed the total of limits. */
const isTotalWithin = ({ request = 0, limit }: Amounts, bounds: Bounds): boolean =>
  isWithin({ request, limit: limit && Math.max(request, limit) }, bounds)

const fitsNamespace = (pod: InjectablePod, policies: ResourcePolicies): boolean =>
  RESOURCE_NAMES.every(
    (resource) =>
      isTotalWithin(
        {
          request: chargeOf(pod, policies, resource, 'request'),
          limit: chargeOf(pod, policies, resource, 'limit') || undefined,
        },
        boundsOf(pod, policies, resource, 'Pod'),
      ) &&
      fitsQuotas(pod, policies, resource, 'request') &&
      fitsQuotas(pod, policies, resource, 'limit'),
  )

/** The pod's own limit of a resource decides. Without one, Kubernetes derives it from the containers'. */
const isGuaranteed = (pod: InjectablePod, policies: ResourcePolicies): boolean =>
  pod.spec.containers.length > 0 &&
  RESOURCE_NAMES.every((resource) => {
    const bounds = boundsOf(pod, policies, resource)
    const amounts =
      podLimitOf(pod, resource) === undefined
        ? containersOf(pod).map(({ resources }) => amountsOf(resources, resource, bounds.defaults))
        : [podAmountsOf(pod, bounds)]
    return amounts.every(({ request, limit }) => limit && request === limit)
  })

function* podResourceWarnings(written: InjectablePod, pod: InjectablePod) {
  const isRaised = (resource: ResourceName) =>
    (['requests', 'limits'] as const).some((field) => {
      const [before, after] = [written, pod].map(({ spec }) => amountOf(spec.resources?.[field], resource))
      return before !== undefined && before !== after
    })
  if (RESOURCE_NAMES.some(isRaised))
    yield "the pod's spec.resources leave no room for the sidecar's requests, so injection raises them"
  for (const resource of RESOURCE_NAMES) {
    const most = podLimitOf(pod, resource)
    if (most !== undefined && (annotatedAmounts(written, resource).limit ?? 0) > most)
      yield `sidecar-proxy-${resource}-limit exceeds the limit in the pod's spec.resources, so the sidecar gets ${formatAmount(most, resource)}`
  }
}

function* lowLimitWarnings(before: InjectablePod, after: InjectablePod) {
  const earlier = containersOf(before)
  for (const [index, { name, resources }] of containersOf(after).entries()) {
    if (name === INIT_CONTAINER_NAME) continue
    for (const resource of RESOURCE_NAMES) {
      const limit = amountOf(resources?.limits, resource)
      const isNew = limit !== undefined && limit !== amountOf(earlier[index]?.resources?.limits, resource)
      if (isNew && limit < CONTAINER_SIZES[resource].reservedLimit)
        yield `to fit the pod and its namespace, the ${resource} limit of "${name}" is ${formatAmount(limit, resource)}, which may be too low under load: to choose another, set sidecar-proxy-${resource}-limit`
    }
  }
}
