/**
 * Decides which of an ingress gateway's host names its certificate gets. A name is left out instead of failing the
 * request, because clients reject a whole certificate for one name that the CA may not sign.
 */
import { X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import { dnsNamePredicate } from '#codec'
import { isDnsName } from './names.ts'

/** Keeps a certificate below the 100 kB that OpenSSL and BoringSSL accept for a whole chain. */
export const MAX_CERTIFICATE_HOST_NAMES = 250

interface Issuer {
  readonly datacenter: string
  readonly domain: string
  readonly rootPem: string
}

/** Whether a client that trusts the mesh's roots could accept the name for a server or an agent of any datacenter. */
function isReserved(name: string, { datacenter, domain }: Issuer): boolean {
  const end = `.${domain.toLowerCase()}`
  if (!name.endsWith(end)) return name === 'localhost'
  const prefix = name.slice(0, -end.length)
  if (prefix === '*.ingress') return datacenter.toLowerCase() === 'ingress'
  return /^(?:(?:.+\.)?server|client|cli|\*)\.[^.]+$/.test(prefix)
}

/** Returns the names to sign, and the others with their reasons. @param names - in lower case, most important first */
export function selectHostNames(names: readonly string[], issuer: Issuer) {
  const isPermitted = dnsNamePredicate(new X509Certificate(issuer.rootPem))
  const signed: string[] = []
  const omitted: string[] = []
  const problemOf = (name: string) => {
    if (!isDnsName(name) || isIP(name) !== 0) return 'not a DNS name'
    if (isReserved(name, issuer)) return 'reserved for agents'
    if (!isPermitted(name)) return "excluded by the root's name constraints"
    return signed.length < MAX_CERTIFICATE_HOST_NAMES ? '' : `above the limit of ${MAX_CERTIFICATE_HOST_NAMES} names`
  }
  for (const name of names) {
    const problem = problemOf(name)
    if (problem === '') signed.push(name)
    else omitted.push(`${JSON.stringify(name)} (${problem})`)
  }
  return { signed, omitted }
}
