/**
 * Converts validated Gateway listeners to two formats: a KubernetesGateway record and an `api-gateway` config entry. No
 * I/O.
 */
import { type GatewayCertificate, KubernetesListener } from '#codec'
import { hostnamePatternMatches } from '#mesh'
import { REASON_TOO_MANY_LISTENERS } from './listener-sets.ts'
import {
  isHttpListener,
  isListenerServed,
  isPassthroughListener,
  type ListenerPlan,
  listenerTlsVersions,
  validateListenerHostname,
} from './listeners.ts'

/**
 * A listener that the gateway serves: either a valid listener, or a placeholder that returns 404 for an invalid one.
 */
export interface ServedListener {
  readonly plan: ListenerPlan
  /**
   * The listener that supplies the protocol and TLS settings: normally `plan` itself. A placeholder uses another
   * listener on the same port.
   */
  readonly source: ListenerPlan
}

/**
 * Returns the listeners that a gateway serves. An invalid listener is retained as a placeholder without routes if
 * another listener on the same port would otherwise receive its hostname's requests. Those requests then get a 404,
 * or a closed connection next to a TLS listener, instead of matching another namespace's routes.
 */
export function selectListenersToServe(
  all: readonly ListenerPlan[],
  canServe = isListenerServed,
): readonly ServedListener[] {
  const served = all.filter(canServe)
  const hosts = new Set(served.map(({ listener }) => `${listener.hostname ?? ''}:${listener.port}`))
  return all.flatMap((plan) => {
    if (canServe(plan)) return [{ plan, source: plan }]
    const { hostname, port } = plan.listener
    if (hostname === undefined || hosts.has(`${hostname}:${port}`) || !claimsHostname(plan)) return []
    if (validateListenerHostname(plan.listener) !== undefined) return []
    hosts.add(`${hostname}:${port}`)
    const source = served.find(
      ({ listener }) =>
        listener.port === port &&
        listener.protocol !== 'TCP' &&
        hostnamePatternMatches(listener.hostname ?? '', hostname),
    )
    return source ? [{ plan, source }] : []
  })
}

/**
 * Whether an invalid listener still reserves its hostname. False for a ListenerSet's listener that lost a conflict or
 * exceeds the limits.
 */
const claimsHostname = ({ problems, listener, recordName }: ListenerPlan): boolean =>
  recordName === listener.name ||
  !problems.some(({ type, reason }) => type === 'Conflicted' || reason === REASON_TOO_MANY_LISTENERS)

export const listenerCertificates = (listeners: readonly ServedListener[]): readonly GatewayCertificate[] =>
  listeners.flatMap(({ source }) => source.certificates)

/** Passthrough listeners come last, because servers without TLSRoutes serve only the first protocol of a port. */
export const toKubernetesListeners = (served: readonly ServedListener[]): readonly KubernetesListener[] => {
  const rank = ({ source, plan }: ServedListener) =>
    Number(isPassthroughListener(source.listener) || (plan !== source && !isHttpListener(source.listener)))
  return served.toSorted((a, b) => rank(a) - rank(b)).map(toKubernetesListener)
}

function toKubernetesListener({ plan, source }: ServedListener): KubernetesListener {
  const named = { Name: plan.recordName, Port: plan.listener.port, Hostname: plan.listener.hostname ?? '' }
  const Protocol = isHttpListener(source.listener) ? source.listener.protocol : 'TCP'
  // The placeholder next to a TLS listener is a passthrough listener without routes.
  if (plan !== source && Protocol === 'TCP') return KubernetesListener.of({ ...named, Protocol })
  return KubernetesListener.of({
    ...named,
    Protocol,
    // A placeholder listener only returns 404, so it needs just one certificate.
    Certificates: source.certificates.slice(0, plan === source ? undefined : 1).map(({ Name }) => Name),
    ...listenerTlsVersions(source.listener),
    ClientCAs: source.clientCAs,
    AllowsInsecureClients: source.allowsInsecureClients,
  })
}

/**
 * Returns the listeners of a Gateway's config entry. Config entries support only mounted certificates, no mTLS, no
 * passthrough, and no TLS listener that shares its port.
 */
export function selectConfigEntryListeners(own: readonly ListenerPlan[]): readonly ServedListener[] {
  const candidates = own.filter((plan) => isListenerServed(plan) && !isPassthroughListener(plan.listener))
  const isExpressible = (plan: ListenerPlan) =>
    candidates.includes(plan) &&
    plan.clientCAs === '' &&
    plan.certificates.every(({ AreFiles }) => AreFiles) &&
    (isHttpListener(plan.listener) ||
      candidates.every((other) => other === plan || other.listener.port !== plan.listener.port))
  return selectListenersToServe(own, isExpressible).filter(
    ({ plan, source }) => plan === source || isHttpListener(source.listener),
  )
}

export function toConfigEntryListener({ plan, source }: ServedListener): object {
  const { name, hostname = '', port } = plan.listener
  const Certificates = source.certificates.map(({ Name }) => ({ Kind: 'file-system-certificate', Name }))
  const TLS = { Certificates, ...listenerTlsVersions(source.listener) }
  return { Name: name, Hostname: hostname, Port: port, Protocol: isHttpListener(source.listener) ? 'http' : 'tcp', TLS }
}
