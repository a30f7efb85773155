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
 * another listener on the same port would otherwise receive its hostname's requests. Those requests then get a 404
 * instead of matching another namespace's routes.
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
        listener.port === port && isHttpListener(listener) && hostnamePatternMatches(listener.hostname ?? '', hostname),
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

export const toKubernetesListener = ({ plan, source }: ServedListener): KubernetesListener =>
  KubernetesListener.of({
    Name: plan.recordName,
    Port: plan.listener.port,
    Protocol: isHttpListener(source.listener) ? source.listener.protocol : 'TCP',
    Hostname: plan.listener.hostname ?? '',
    // A placeholder listener only returns 404, so it needs just one certificate.
    Certificates: source.certificates.slice(0, plan === source ? undefined : 1).map(({ Name }) => Name),
    ...listenerTlsVersions(source.listener),
    ClientCAs: source.clientCAs,
    AllowsInsecureClients: source.allowsInsecureClients,
  })

/** Whether a config entry can express a listener. Config entries support only mounted certificates, and no mTLS. */
export const isExpressibleInConfigEntry = (plan: ListenerPlan): boolean =>
  isListenerServed(plan) && plan.clientCAs === '' && plan.certificates.every(({ AreFiles }) => AreFiles)

export function toConfigEntryListener({ plan, source }: ServedListener): object {
  const { name, hostname = '', port } = plan.listener
  const Certificates = source.certificates.map(({ Name }) => ({ Kind: 'file-system-certificate', Name }))
  const TLS = { Certificates, ...listenerTlsVersions(source.listener) }
  return { Name: name, Hostname: hostname, Port: port, Protocol: isHttpListener(source.listener) ? 'http' : 'tcp', TLS }
}
