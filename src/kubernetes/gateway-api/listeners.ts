/**
 * Validates the listeners of a Gateway or ListenerSet, resolves their certificates, and finds their conflicts. No I/O.
 */
import { SIDECAR_PORTS } from '#base'
import type { GatewayCertificate } from '#codec'
import { findHostNameProblem, intersectHostnames, ROUTE_KIND_TRAITS, ROUTE_KINDS, type RouteKind } from '#mesh'
import {
  type CertificateReferrer,
  type CertificateResolverInputs,
  isReferenceProblem,
  resolveCaBundle,
  resolveCertificate,
} from './certificates.ts'
import { type Condition, createCondition, GATEWAY_API_GROUP, type Gateway, type GatewayListener } from './objects.ts'
import { TLS_MAX_VERSION_OPTION, TLS_MIN_VERSION_OPTION, unsupportedListenerFields } from './supported-fields.ts'

export interface ListenerPlan {
  readonly listener: GatewayListener
  /** The listener's name in the KubernetesGateway record. Unique across the Gateway and its ListenerSets. */
  readonly recordName: string
  /** The route kinds that the listener accepts. */
  readonly kinds: readonly RouteKind[]
  /** Conditions that prevent the listener from being served. */
  readonly problems: readonly Condition[]
  /** Conditions that report a problem but still allow the listener to be served. */
  readonly warnings: readonly Condition[]
  readonly certificates: readonly GatewayCertificate[]
  /** PEM bundle of the CAs that verify client certificates; empty if clients need no certificate. */
  readonly clientCAs: string
  readonly allowsInsecureClients: boolean
  /** The number of attached routes. */
  routes: number
}

const PROTOCOLS: ReadonlyMap<string, { readonly isHttp: boolean; readonly tls: boolean }> = new Map([
  ['HTTP', { isHttp: true, tls: false }],
  ['HTTPS', { isHttp: true, tls: true }],
  ['TCP', { isHttp: false, tls: false }],
  ['TLS', { isHttp: false, tls: true }],
])

export const isHttpListener = ({ protocol }: GatewayListener): boolean => PROTOCOLS.get(protocol)?.isHttp === true
const hasTls = ({ protocol }: GatewayListener): boolean => PROTOCOLS.get(protocol)?.tls === true

export const isPassthroughListener = ({ protocol, tls }: GatewayListener): boolean =>
  protocol === 'TLS' && tls?.mode === 'Passthrough'
const terminatesTls = (listener: GatewayListener): boolean =>
  hasTls(listener) && (listener.tls?.mode ?? 'Terminate') === 'Terminate'

export const isSupportedListener = (listener: GatewayListener): boolean =>
  PROTOCOLS.has(listener.protocol) && (!hasTls(listener) || terminatesTls(listener) || isPassthroughListener(listener))

/**
 * Returns why a listener's hostname is invalid, if so. The CRDs allow hostnames that DNS does not, such as those with a
 * label of more than 63 characters.
 */
export const validateListenerHostname = ({ hostname }: GatewayListener): string | undefined =>
  hostname ? findHostNameProblem(hostname, { wildcard: true }) : undefined

export const isListenerServed = ({ problems }: ListenerPlan): boolean => problems.length === 0

export const listenerTlsVersions = ({ tls }: GatewayListener) => ({
  MinVersion: tls?.options?.[TLS_MIN_VERSION_OPTION] ?? '',
  MaxVersion: tls?.options?.[TLS_MAX_VERSION_OPTION] ?? '',
})

/**
 * Plans a Gateway's own listeners. The Gateway API rejects all conflicting listeners, instead of picking a winner. A
 * passthrough listener loses alone, because releases that ignored it have served the other listener.
 */
export function planListeners(
  gateway: Gateway,
  from: CertificateReferrer,
  objects: CertificateResolverInputs,
): readonly ListenerPlan[] {
  const { listeners } = gateway.spec
  const others = listeners.filter((listener) => !isPassthroughListener(listener))
  return listeners.map((listener) => {
    const plan = planListener(listener, gateway, from, objects)
    const found = findListenerConflict(listener, isPassthroughListener(listener) ? listeners : others)
    if (found === undefined) return plan
    const message = `listener "${found.other.name}" has the same port ${found.what}`
    const conflict = [
      createCondition('Accepted', false, 'PortUnavailable', message),
      createCondition('Conflicted', true, found.reason, message),
    ]
    return { ...plan, problems: [...conflict, ...plan.problems] }
  })
}

/**
 * Finds a listener in `others` that conflicts with `listener`. Listeners on the same port must be compatible, because
 * they become one Envoy listener.
 */
export function findListenerConflict(listener: GatewayListener, others: readonly GatewayListener[]) {
  if (!isSupportedListener(listener)) return undefined
  for (const other of others) {
    if (other === listener || other.port !== listener.port || !isSupportedListener(other)) continue
    const conflict = (reason: string, what: string) => ({ other, reason, what })
    // The SNI distinguishes HTTPS and TLS listeners, whatever their mode.
    if (other.protocol !== listener.protocol && !(hasTls(listener) && hasTls(other)))
      return conflict('ProtocolConflict', `and the protocol ${other.protocol}`)
    if (listener.protocol === 'TCP')
      return conflict('HostnameConflict', 'and TCP connections cannot be routed by hostname')
    if ((other.hostname ?? '') === (listener.hostname ?? ''))
      return conflict(other.protocol === listener.protocol ? 'HostnameConflict' : 'ProtocolConflict', 'and hostname')
    if (!isHttpListener(listener) || !isHttpListener(other)) continue
    const [ours, theirs] = [listenerTlsVersions(listener), listenerTlsVersions(other)]
    if (ours.MinVersion !== theirs.MinVersion || ours.MaxVersion !== theirs.MaxVersion) {
      return conflict('ProtocolConflict', 'and different TLS versions')
    }
  }
  return undefined
}

/**
 * Finds the conflict of a ListenerSet's listener that would take a port's clients without a matching SNI, or would
 * rename and so drain the port's Envoy listener. Both depend on which types of listener share the port.
 *
 * @param earlier - the listeners of the Gateway and of older ListenerSets
 */
export function findPortTakeover(listener: GatewayListener, earlier: readonly GatewayListener[]) {
  const others = earlier.filter((other) => other.port === listener.port && isSupportedListener(other))
  if (others.length === 0 || !hasTls(listener) || !isSupportedListener(listener)) return undefined
  const conflict = (what: string) => ({ reason: 'ProtocolConflict', what })
  if (others.every(isPassthroughListener))
    return terminatesTls(listener) && !isHttpListener(listener) ? conflict('and the mode Passthrough') : undefined
  if (isHttpListener(listener)) return others.some(isHttpListener) ? undefined : conflict('and the protocol TLS')
  return listener.hostname ? undefined : conflict('and serves the clients without a matching SNI')
}

/** Plans one listener, without checking for conflicts with other listeners. */
export function planListener(
  listener: GatewayListener,
  gateway: Gateway,
  from: CertificateReferrer,
  objects: CertificateResolverInputs,
): ListenerPlan {
  const { kinds, warnings } = routeKindsOf(listener)
  const problems = [...fieldProblems(listener)]
  const plan = { listener, recordName: listener.name, kinds, problems, warnings, routes: 0 }
  if (!terminatesTls(listener)) {
    return { ...plan, certificates: [], clientCAs: '', allowsInsecureClients: false }
  }
  const resolved = (listener.tls?.certificateRefs ?? []).map((ref) => resolveCertificate(ref, from, objects))
  if (resolved.length === 0) problems.push(unresolved('InvalidCertificateRef', 'tls.certificateRefs is empty'))
  for (const { cause, message } of resolved.filter(isReferenceProblem)) {
    problems.push(unresolved(cause === 'grant' ? 'RefNotPermitted' : 'InvalidCertificateRef', message))
  }
  const { conditions, ...validation } = clientValidationOf(listener.port, gateway, objects)
  const list = validation.clientCAs === '' ? problems : warnings
  list.push(...conditions)
  const valid = resolved.flatMap((each) => (isReferenceProblem(each) ? [] : [[each.Name, each] as const]))
  return { ...plan, ...validation, certificates: [...new Map(valid).values()] }
}

const unresolved = (reason: string, message: string) => createCondition('ResolvedRefs', false, reason, message)

function routeKindsOf(listener: GatewayListener): { kinds: readonly RouteKind[]; warnings: Condition[] } {
  const isPassthrough = isPassthroughListener(listener)
  const possible = (isSupportedListener(listener) ? ROUTE_KINDS : []).filter((kind) => {
    const { listenerProtocols, matchesSni } = ROUTE_KIND_TRAITS[kind]
    return listenerProtocols.some((each) => each === listener.protocol) && (matchesSni || !isPassthrough)
  })
  const listed = (listener.allowedRoutes?.kinds ?? []).map(({ group = GATEWAY_API_GROUP, kind }) =>
    group === GATEWAY_API_GROUP ? kind : `${kind}.${group}`,
  )
  const invalid = listed.find((name) => !possible.some((kind) => kind === name))
  const what = isPassthrough ? 'the mode Passthrough' : `the protocol ${listener.protocol}`
  const message = `a listener with ${what} cannot serve a "${invalid}"`
  return {
    kinds: possible.filter((kind) => listed.length === 0 || listed.includes(kind)),
    warnings: invalid === undefined ? [] : [unresolved('InvalidRouteKinds', message)],
  }
}

function* fieldProblems(listener: GatewayListener): Generator<Condition> {
  const { protocol, tls, port } = listener
  const unsupported = (reason: string, what: string) =>
    createCondition('Accepted', false, reason, `${what} is not supported`)
  if (!isSupportedListener(listener)) {
    const what = PROTOCOLS.has(protocol) ? `tls.mode "${tls?.mode}"` : `protocol "${protocol}"`
    return yield unsupported('UnsupportedProtocol', what)
  }
  if (port === SIDECAR_PORTS.ready) {
    yield createCondition(
      'Accepted',
      false,
      'PortUnavailable',
      `port ${port} is reserved for the gateway's readiness probe`,
    )
  }
  const badHostname = validateListenerHostname(listener)
  if (badHostname !== undefined) yield createCondition('Accepted', false, 'UnsupportedValue', `hostname ${badHostname}`)
  const [field] =
    !hasTls(listener) && tls !== undefined ? [`tls with ${protocol}`] : unsupportedListenerFields(listener).rejected
  if (field !== undefined) yield unsupported('UnsupportedValue', field)
  const { MinVersion, MaxVersion } = listenerTlsVersions(listener)
  if (isPassthroughListener(listener) && MinVersion + MaxVersion !== '') {
    yield unsupported('UnsupportedValue', 'a TLS version with the mode Passthrough')
  } else if (MaxVersion.startsWith('TLSv') && MinVersion.startsWith('TLSv') && MaxVersion < MinVersion) {
    yield unsupported('UnsupportedValue', `the TLS version range from ${MinVersion} to ${MaxVersion}`)
  }
}

const CA_REASONS = { kind: 'InvalidCACertificateKind', grant: 'RefNotPermitted', content: 'InvalidCACertificateRef' }
const INSECURE_MODE = 'AllowInsecureFallback'

/** Whether some port of a Gateway admits clients whose certificates are invalid. */
export function allowsInvalidClientCerts({ spec }: Gateway): boolean {
  const { default: usual, perPort = [] } = spec.tls?.frontend ?? {}
  return [usual, ...perPort.map(({ tls }) => tls)].some((each) => each?.validation?.mode === INSECURE_MODE)
}

/** Resolves the Gateway's `tls.frontend` for a port. It also applies to the listeners of ListenerSets. */
function clientValidationOf(port: number, { metadata, spec }: Gateway, objects: CertificateResolverInputs) {
  const { default: usual, perPort = [] } = spec.tls?.frontend ?? {}
  const { validation } = perPort.find((each) => each.port === port)?.tls ?? usual ?? {}
  if (validation === undefined) return { clientCAs: '', allowsInsecureClients: false, conditions: [] }
  const from = { kind: 'Gateway', namespace: metadata.namespace ?? '', mountsSecrets: false } as const
  const bundles = (validation.caCertificateRefs ?? []).map((ref) => resolveCaBundle(ref, from, objects))
  const clientCAs = bundles.map((each) => (isReferenceProblem(each) ? '' : each.pem)).join('')
  const conditions = bundles
    .filter(isReferenceProblem)
    .map(({ cause, message }) => unresolved(CA_REASONS[cause], message))
  if (clientCAs === '') {
    const message = `spec.tls.frontend of the Gateway has no valid CA certificate for port ${port}`
    conditions.push(createCondition('Accepted', false, 'NoValidCACertificate', message))
  }
  return { clientCAs, allowsInsecureClients: validation.mode === INSECURE_MODE, conditions }
}

/** Adds a warning to an HTTPS listener if its hostname overlaps with another HTTPS listener's on the same port. */
export function withHostnameOverlapWarning(plan: ListenerPlan, all: readonly ListenerPlan[]): ListenerPlan {
  const { protocol, port, hostname = '' } = plan.listener
  const overlaps = (other: ListenerPlan) => {
    const { port: otherPort, hostname: name = '' } = other.listener
    if (otherPort !== port || name === hostname || !isListenerServed(other)) return false
    if (other.listener.protocol !== 'HTTPS') return false
    return intersectHostnames(name, hostname) !== undefined
  }
  if (protocol !== 'HTTPS' || !isListenerServed(plan) || !all.some(overlaps)) return plan
  const message = `the hostname overlaps with that of another listener on port ${port}`
  return {
    ...plan,
    warnings: [...plan.warnings, createCondition('OverlappingTLSConfig', true, 'OverlappingHostnames', message)],
  }
}
