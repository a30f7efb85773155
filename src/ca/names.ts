/**
 * Parses and formats the mesh's trust domains and SPIFFE IDs.
 *
 * One trust domain spans all datacenters of a federation. An identity includes its datacenter, so a proxy that checks
 * the SPIFFE ID can distinguish a service in dc1 from the same service in dc2.
 *
 * Source: SPIFFE-ID §2; docs/protocol/federation.md §7.
 */
import { caError } from './errors.ts'

/** Returns a federation's trust domain. It always ends in `.consul`, regardless of the `domain` setting. */
export function trustDomainForClusterId(clusterId: string): string {
  return `${clusterId.toLowerCase()}.consul`
}

/** Maximum length of a SPIFFE ID, in characters (SPIFFE-ID §2.3). */
export const MAX_SPIFFE_ID_LENGTH = 2048

interface InDatacenter {
  readonly trustDomain: string
  readonly datacenter: string
  /** The admin partition in the SPIFFE ID, or `default` if the ID has none. */
  readonly partition: string
}

/** The identity in a certificate: a service, agent, server, mesh gateway or CA. */
export type SpiffeId =
  | (InDatacenter & { readonly kind: 'service'; readonly namespace: string; readonly service: string })
  | (InDatacenter & { readonly kind: 'agent'; readonly node: string })
  | (InDatacenter & { readonly kind: 'server' })
  | (InDatacenter & { readonly kind: 'mesh-gateway' })
  | { readonly kind: 'authority'; readonly trustDomain: string }

const HOST = /^[a-z0-9._-]{1,255}$/

/** Captures one segment of a path. */
const SEGMENT = '([^/]+)'
const FORMS: readonly {
  readonly pattern: RegExp
  readonly make: (domain: string, at: readonly string[]) => SpiffeId
}[] = [
  {
    pattern: new RegExp(`^(?:/ap/${SEGMENT})?/ns/${SEGMENT}/dc/${SEGMENT}/svc/${SEGMENT}$`),
    make: (trustDomain, [partition = '', namespace = '', datacenter = '', service = '']) => ({
      kind: 'service',
      trustDomain,
      partition: partition || 'default',
      namespace,
      datacenter,
      service,
    }),
  },
  {
    pattern: new RegExp(`^(?:/ap/${SEGMENT})?/agent/client/dc/${SEGMENT}/id/${SEGMENT}$`),
    make: (trustDomain, [partition = '', datacenter = '', node = '']) => ({
      kind: 'agent',
      trustDomain,
      partition: partition || 'default',
      datacenter,
      node,
    }),
  },
  {
    pattern: new RegExp(`^(?:/ap/${SEGMENT})?/gateway/mesh/dc/${SEGMENT}$`),
    make: (trustDomain, [partition = '', datacenter = '']) => ({
      kind: 'mesh-gateway',
      trustDomain,
      partition: partition || 'default',
      datacenter,
    }),
  },
  {
    pattern: new RegExp(`^/agent/server/dc/${SEGMENT}$`),
    make: (trustDomain, [datacenter = '']) => ({ kind: 'server', trustDomain, partition: 'default', datacenter }),
  },
  { pattern: /^$/, make: (trustDomain) => ({ kind: 'authority', trustDomain }) },
]

function decoded(uri: string, segment: string | undefined): string {
  try {
    return decodeURIComponent(segment ?? '')
  } catch {
    throw caError('CA_BAD_SPIFFE_ID', { uri, reason: 'a path segment has invalid percent-encoding' })
  }
}

/**
 * Parses a SPIFFE ID.
 *
 * @throws CA_NOT_SPIFFE, CA_BAD_SPIFFE_ID
 */
export function parseSpiffeId(uri: string): SpiffeId {
  if (uri.length > MAX_SPIFFE_ID_LENGTH) {
    throw caError('CA_BAD_SPIFFE_ID', {
      uri: `${uri.slice(0, 64)}…`,
      reason: `longer than ${MAX_SPIFFE_ID_LENGTH} characters`,
    })
  }
  const match = /^spiffe:\/\/([^/?#]*)([^?#]*)$/i.exec(uri)
  if (!/^spiffe:/i.test(uri)) throw caError('CA_NOT_SPIFFE', { uri })
  const host = match?.[1]?.toLowerCase() ?? ''
  if (!match || !HOST.test(host)) {
    throw caError('CA_BAD_SPIFFE_ID', {
      uri,
      reason: 'it has no trust domain, or it has a port, user, query or fragment',
    })
  }
  for (const { pattern, make } of FORMS) {
    const found = pattern.exec(match[2] ?? '')
    if (found)
      return make(
        host,
        found.slice(1).map((segment) => decoded(uri, segment)),
      )
  }
  throw caError('CA_BAD_SPIFFE_ID', { uri, reason: 'its path does not identify a service, agent, server or gateway' })
}

/** Formats a SPIFFE ID as a URI. */
export function formatSpiffeId(id: SpiffeId): string {
  const base = `spiffe://${id.trustDomain}`
  if (id.kind === 'authority') return base
  const part = encodeURIComponent
  const partition = id.partition === 'default' ? '' : `/ap/${part(id.partition)}`
  const dc = `dc/${part(id.datacenter)}`
  if (id.kind === 'service') return `${base}${partition}/ns/${part(id.namespace)}/${dc}/svc/${part(id.service)}`
  if (id.kind === 'agent') return `${base}${partition}/agent/client/${dc}/id/${part(id.node)}`
  if (id.kind === 'server') return `${base}/agent/server/${dc}`
  return `${base}${partition}/gateway/mesh/${dc}`
}

/** Maximum length of a DNS name, in characters (RFC 1035 §2.3.4). */
export const MAX_DNS_NAME = 253
const DNS_LABEL = /^[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9_])?$/

/** Whether a lower-case name is valid as a DNS SAN. Its first label may be a wildcard. */
export const isDnsName = (name: string): boolean =>
  name.length <= MAX_DNS_NAME &&
  name
    .replace(/^\*\./, '')
    .split('.')
    .every((label) => DNS_LABEL.test(label))

/** The DNS and IP SANs in a server's certificate, for clients that verify the host name. */
export function serverCertificateSans(
  datacenter: string,
  domain: string,
): {
  readonly dnsNames: readonly string[]
  readonly ipAddresses: readonly string[]
} {
  return { dnsNames: [`server.${datacenter}.${domain}`, 'localhost'], ipAddresses: ['127.0.0.1', '::1'] }
}

/** The identity of a service in the default namespace. */
export function buildServiceSpiffeId(trustDomain: string, datacenter: string, service: string): SpiffeId {
  return { kind: 'service', trustDomain, partition: 'default', namespace: 'default', datacenter, service }
}
