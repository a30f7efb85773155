/**
 * Naming in the mesh: TLS server names (SNI), SPIFFE IDs, and discovery chain target IDs.
 *
 * Namespace and partition are always `default`.
 *
 * Source: docs/protocol/federation.md §7.
 */

/** Identifies a target: a service, with an optional subset, in a datacenter or peer. */
export interface DiscoveryTargetRef {
  readonly service: string
  readonly subset: string
  readonly datacenter: string
  readonly peer: string
}

/** Returns a target's ID: `[<subset>.]<service>.default.default.<dc>`, or `….external.<peer>` for a peer. */
export function discoveryTargetId({ service, subset, datacenter, peer }: DiscoveryTargetRef): string {
  const where = peer === '' ? datacenter : `external.${peer}`
  return `${subset === '' ? '' : `${subset}.`}${service}.default.default.${where}`
}

/** The SNI for a service. Proxies send it to sidecars, and gateways route by it. */
export function serviceSni(
  trustDomain: string,
  { service, subset, datacenter }: Omit<DiscoveryTargetRef, 'peer'>,
): string {
  return `${subset === '' ? '' : `${subset}.`}${service}.default.${datacenter}.internal.${trustDomain}`
}

/** The name under which a federation state lists a subset. */
export const publishedSubsetName = (service: string, subset: string): string => `${subset}.${service}`.toLowerCase()

/** The SNI for a named port of a service. */
export function namedPortSni(trustDomain: string, port: string, { service, datacenter }: DestinationService): string {
  return `${port}.port.${serviceSni(trustDomain, { service, datacenter, subset: '' })}`
}

/**
 * Selects endpoints of a service. An empty `subset` and `host` select all instances, and an empty `port` selects the
 * default port.
 */
export interface EndpointSelector extends DestinationService {
  readonly subset: string
  /** A pod's host name. It takes precedence over `subset`. */
  readonly host: string
  readonly port: string
}

/** The SNI `[<port>.port.][<host>.pod. | <subset>.]<service SNI>`. */
export function sniForEndpointSelector(trustDomain: string, { host, port, ...target }: EndpointSelector): string {
  const instances =
    host === '' ? serviceSni(trustDomain, target) : `${host}.pod.${serviceSni(trustDomain, { ...target, subset: '' })}`
  return port === '' ? instances : `${port}.port.${instances}`
}

/** The SNI that a proxy sends to a terminating gateway to reach an external destination address. */
export function externalDestinationSni(
  trustDomain: string,
  service: string,
  datacenter: string,
  address: string,
): string {
  return `destination.${address.replace('*', 'any').replaceAll(/[.:/]/g, '-')}.${serviceSni(trustDomain, { service, datacenter, subset: '' })}`
}

/** Prefix of the IDs of prepared query upstreams. */
export const PREPARED_QUERY_PREFIX = 'prepared_query:'

/** The SNI for a prepared query upstream. */
export function preparedQuerySni(trustDomain: string, query: string, datacenter: string): string {
  return `${query}.default.${datacenter}.query.${trustDomain}`
}

/** The SNI suffix shared by all services of a datacenter. */
export function datacenterSni(trustDomain: string, datacenter: string): string {
  return `${datacenter}.internal.${trustDomain}`
}

/**
 * The SNI for any server of a datacenter, or for the server on one node. Always lower case, since SNI is
 * case-insensitive.
 */
export function serverSni(domain: string, datacenter: string, node = ''): string {
  return `${node === '' ? '' : `${node}.`}server.${datacenter}.${domain.replace(/\.+$/, '')}`.toLowerCase()
}

/**
 * The SPIFFE ID in a service's certificate. All subsets of a service share the ID. The service name is escaped so that
 * it cannot add path segments.
 */
export function serviceSpiffeId(trustDomain: string, datacenter: string, service: string): string {
  return `spiffe://${trustDomain}/ns/default/dc/${datacenter}/svc/${encodeURIComponent(service)}`
}

/** Rewrites a SPIFFE ID or SNI from another trust domain of the datacenter to its current one. */
export function inCurrentTrustDomain(
  config: {
    readonly TrustDomain: string
    readonly IssuerPolicy?: { readonly TrustDomains?: readonly string[] } | null
  },
  name: string,
): string {
  const isIn = (domain: string) =>
    name.includes('/') ? name.startsWith(`spiffe://${domain}/`) : name.endsWith(`.${domain}`)
  const domain = config.IssuerPolicy?.TrustDomains?.find(isIn)
  return domain === undefined ? name : name.replace(domain, config.TrustDomain)
}

/** A destination service and its datacenter. */
export interface DestinationService {
  readonly service: string
  readonly datacenter: string
}

const HOST_MARK = '?host='
const PORT_MARK = '?port='
const DATACENTER_MARK = '?dc='

/** Joins a service name and an optional port name. */
export const joinServiceAndPortName = (service: string, port: string): string =>
  port === '' ? service : `${service}${PORT_MARK}${port}`

/** Joins a service name and an optional pod host name. */
export const joinServiceAndPodHostName = (service: string, host: string): string =>
  host === '' ? service : `${service}${HOST_MARK}${host}`

/** Returns an upstream's ID: the destination, plus its datacenter if that differs from the local one. */
export function upstreamId(called: string, datacenter: string, here: string): string {
  return datacenter === here ? called : `${called}${DATACENTER_MARK}${datacenter}`
}

/** Parses an upstream ID relative to the local datacenter `here`. `host` and `port` are empty if the ID has none. */
export function parseUpstreamId(id: string, here: string): Omit<EndpointSelector, 'subset'> {
  const [called, datacenter = here] = splitLast(id, DATACENTER_MARK)
  const [instances, port = ''] = splitLast(called, PORT_MARK)
  const [service, host = ''] = splitLast(instances, HOST_MARK)
  return { service, host, port, datacenter }
}

function splitLast(text: string, mark: string): readonly [string, string?] {
  const end = text.lastIndexOf(mark)
  return end < 0 ? [text] : [text.slice(0, end), text.slice(end + mark.length)]
}

const SERVICE_IDENTITY = /^spiffe:\/\/([^/]+)\/ns\/([^/]+)\/dc\/([^/]+)\/svc\/([^/]+)$/

/** Parses a service's SPIFFE ID and unescapes its names. Returns undefined if the URI is not a service ID. */
export function parseServiceSpiffeId(
  uri: string,
): { readonly trustDomain: string; readonly datacenter: string; readonly service: string } | undefined {
  const match = SERVICE_IDENTITY.exec(uri)
  if (!match) return undefined
  try {
    return { trustDomain: match[1]!, datacenter: decodeURIComponent(match[3]!), service: decodeURIComponent(match[4]!) }
  } catch {
    return undefined
  }
}

/** Whether a protocol is L7, so that proxies can route and split its requests. */
export function isL7Protocol(protocol: string): boolean {
  return protocol === 'http' || protocol === 'http2' || protocol === 'grpc'
}

/**
 * Prefix of the ID of the `Sidecar Rules` check, which fails when a sidecar is not watching its proxy config. The rest
 * of the check ID is the sidecar's service ID.
 */
export const SIDECAR_RULES_CHECK_PREFIX = '_sidecar_rules:'
