/**
 * Decides whether an entry in the access log of an inbound listener is a call that an intention denied. Certificates
 * that Envoy rejected for other reasons are not counted, because adding an intention would not fix those calls.
 */

import { foldCase } from '#base'
import { peerOfLocation } from '#codec'
import { type ProxyIssuerPolicy, parseServiceSpiffeId } from '#mesh'
import { EXPIRED_POLICY } from '../resources/tls/resumption.ts'
import { RBAC_DENIAL_PREFIX } from './denial-logs.ts'
import { type AccessLogEntry, CLIENT_CERT_FAILURE_TEXT } from './log-entries.ts'
import { peerOfLogEntry } from './peer-callers.ts'

/** A call to one of the proxy's own services. */
export interface InboundCall {
  readonly service: string
  readonly caller: string
  readonly callerDatacenter: string
}

/** The mesh and proxy state that is needed to decide whether an access log entry is an intention denial. */
export interface InboundDenialContext {
  readonly trustDomain: string
  readonly issuers: ProxyIssuerPolicy | null
  /** Returns a service's name as it is spelled in the catalog; undefined if the proxy does not serve that service. */
  readonly ownService: (name: string) => string | undefined
  readonly callerOfPeer?: (peer: string, uri: string, callee: string) => Omit<InboundCall, 'service'> | undefined
  readonly allowsConnection: (call: InboundCall) => boolean
}

/**
 * TLS failure reasons in newer Envoy versions: the SAN is not allowed, or the certificate is not signed by a trusted
 * CA.
 */
const DENIED_NAME = /SAN.matcher/
const UNTRUSTED_CHAIN = /X509_verify_cert/

const withoutGeneration = (subject: string) => subject.replace(/\.\d+$/, '')

/** Whether the issuer policy rejects a certificate, regardless of intentions. */
function hasRejectedIssuer(policy: ProxyIssuerPolicy, issuer: string, datacenter: string): boolean {
  if (policy.RevokedDatacenters.includes(datacenter) || policy.RevokedSubjects.includes(issuer)) return true
  const own = policy.Issuers.filter(({ Datacenter }) => Datacenter === datacenter)
  return policy.Enforced && !own.some(({ Subject }) => withoutGeneration(Subject) === withoutGeneration(issuer))
}

/** Returns the call that an entry describes, if its caller belongs to the filter chain on which it arrived. */
export function inboundCallFromLogEntry(entry: AccessLogEntry, facts: InboundDenialContext): InboundCall | undefined {
  const service = facts.ownService(parseServiceSpiffeId(entry.localUri)?.service ?? '')
  if (service === undefined) return undefined
  const peer = peerOfLogEntry(entry, facts.trustDomain)
  if (peer !== '') {
    const caller = facts.callerOfPeer?.(peer, entry.peerUri, service)
    return caller && { service, ...caller }
  }
  const caller = parseServiceSpiffeId(entry.peerUri)
  if (!caller || foldCase(caller.trustDomain) !== foldCase(facts.trustDomain)) return undefined
  const callerDatacenter = caller.datacenter.toLowerCase()
  return peerOfLocation(callerDatacenter) === '' ? { service, caller: caller.service, callerDatacenter } : undefined
}

/** Returns the call that an entry describes, if a rate limit rejected it. Such a call has passed the intentions. */
export const limitedCallFromLogEntry = (entry: AccessLogEntry, facts: InboundDenialContext): InboundCall | undefined =>
  entry.details === 'local_rate_limited' ? inboundCallFromLogEntry(entry, facts) : undefined

/** Returns the call that an entry describes, if an intention denied it. */
export function deniedCallFromLogEntry(entry: AccessLogEntry, facts: InboundDenialContext): InboundCall | undefined {
  const { issuers } = facts
  const call = inboundCallFromLogEntry(entry, facts)
  if (!call || entry.details.includes(`[${EXPIRED_POLICY}]`)) return undefined
  if (peerOfLocation(call.callerDatacenter) !== '')
    return entry.details.startsWith(RBAC_DENIAL_PREFIX) || DENIED_NAME.test(entry.tlsFailure) ? call : undefined
  if (issuers && hasRejectedIssuer(issuers, entry.peerIssuer, call.callerDatacenter)) return undefined
  if (entry.details.startsWith(RBAC_DENIAL_PREFIX)) return call
  if (!entry.tlsFailure.includes(CLIENT_CERT_FAILURE_TEXT)) return undefined
  if (DENIED_NAME.test(entry.tlsFailure)) return call
  // An "untrusted certificate chain" failure can be an intention denial only if the issuer policy is enforced. An L4
  // port then stops trusting the CA of any datacenter whose services are all denied (issuer-secrets.ts).
  if (UNTRUSTED_CHAIN.test(entry.tlsFailure) && !issuers?.Enforced) return undefined
  // Envoy 1.36 does not say why it rejected the certificate, so count the entry only if the intentions deny this call.
  return facts.allowsConnection(call) ? undefined : call
}
