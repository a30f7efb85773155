/**
 * Decides which DNS and IP SANs a leaf gets. A name is left out instead of failing the request, because peers reject a
 * whole certificate for one name that a CA may not sign, and the mesh identifies a leaf by its URI alone.
 */
import type { X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import { type CertificateRequest, sanPredicates } from '#codec'
import { isDnsName } from './names.ts'

/** Keeps a certificate below the 100 kB that OpenSSL and BoringSSL accept for a whole chain. */
export const MAX_CERTIFICATE_HOST_NAMES = 250

interface Issuer {
  readonly datacenter: string
  readonly domain: string
}

/** Whether a name is in the domain of the servers that peers dial. It is the same with any `domain` setting. */
export const isPeeringName = (name: string): boolean => /\.peering\.[^.]+\.consul$/.test(name)

/** Whether a client that trusts the mesh's roots could accept the name for a server or an agent of any datacenter. */
function isReserved(name: string, { datacenter, domain }: Issuer): boolean {
  if (isPeeringName(name)) return true
  const end = `.${domain.toLowerCase()}`
  if (!name.endsWith(end)) return name === 'localhost'
  const prefix = name.slice(0, -end.length)
  if (prefix === '*.ingress') return datacenter.toLowerCase() === 'ingress'
  return /^(?:(?:.+\.)?server|client|cli|\*)\.[^.]+$/.test(prefix)
}

type Sans = Pick<CertificateRequest, 'dnsNames' | 'ipAddresses'>

/**
 * Returns the SANs to sign, and the others with their reasons.
 *
 * @param hostNames - an ingress gateway's names, in lower case, most important first
 * @param cas - the root and the intermediates that the leaf is verified with
 */
export function selectHostNames(
  { dnsNames, ipAddresses, hostNames = [] }: Sans & { readonly hostNames?: readonly string[] },
  cas: readonly X509Certificate[],
  issuer: Issuer,
): { signed: Sans; omitted: readonly string[] } {
  const predicates = cas.map(sanPredicates)
  const constrained = (type: 'dns' | 'ip') => (name: string) =>
    predicates.every((permits) => permits[type](name)) ? '' : "excluded by the CA's name constraints"
  const omitted: string[] = []
  const select = (names: readonly string[], problemOf: (name: string, count: number) => string) => {
    const signed: string[] = []
    for (const name of names) {
      const problem = problemOf(name, signed.length)
      if (problem === '') signed.push(name)
      else omitted.push(`${JSON.stringify(name)} (${problem})`)
    }
    return signed
  }
  const ofGateway = select(hostNames, (name, count) => {
    if (!isDnsName(name) || isIP(name) !== 0) return 'not a DNS name'
    if (isReserved(name, issuer)) return 'reserved for agents'
    if (count >= MAX_CERTIFICATE_HOST_NAMES) return `above the limit of ${MAX_CERTIFICATE_HOST_NAMES} names`
    return constrained('dns')(name)
  })
  const signed = {
    dnsNames: [...select(dnsNames, constrained('dns')), ...ofGateway],
    ipAddresses: select(ipAddresses, constrained('ip')),
  }
  return { signed, omitted }
}
