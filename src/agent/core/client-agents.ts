/**
 * Server support for client agents that use auto-encrypt (`auto_encrypt.allow_tls`): which client agent certificates
 * the RPC port accepts, and the TLS settings returned to client agents.
 *
 * The mesh CA also signs service certificates, in every datacenter, so a valid signature is not enough. Only the SPIFFE
 * ID identifies a certificate as belonging to a client agent of this datacenter.
 */
import { ObjectIdentityMemo } from '#base'
import { caError, certificateSubject, findActiveFederationMember, parseSpiffeId, trustDomainForClusterId } from '#ca'
import { asTrustAnchor, certificatesFromPem } from '#codec'
import type { AutoEncryptTlsSettings } from '#endpoints'
import type { AutoEncryptClientOptions } from '#net'
import type { ReadTx, State } from '#state'
import type { ServerCoreOptions } from './options.ts'

/**
 * The trust domain in the first certificate that Consul 1.7 servers issue to an agent. An agent may still hold that
 * certificate at a takeover, and needs it to request another.
 */
const PLACEHOLDER_TRUST_DOMAIN = 'dummy.trustdomain'

/**
 * Returns the settings with which the RPC port verifies client agents' certificates, or undefined if auto-encrypt is
 * disabled.
 */
export function clientAgentTlsVerification(
  { config }: ServerCoreOptions,
  state: () => State | undefined,
  serve: AutoEncryptClientOptions['serve'],
): AutoEncryptClientOptions | undefined {
  if (!config.autoEncrypt.allowTls) return undefined
  const stored = () => state()?.read((tx) => tx.caRoots()).value
  const caPems = new ObjectIdentityMemo<string>()
  return {
    serve,
    caPem() {
      const roots = stored()?.Roots
      return roots ? caPems.get([roots], () => roots.map(({ RootCert }) => withTrustSettings(RootCert)).join('')) : ''
    },
    admits: ([uri = ''], issuer) =>
      isClientAgent(uri, trustDomainForClusterId(stored()?.ClusterID ?? ''), config.datacenter) &&
      state()?.read((tx) => isAcceptedIssuer(tx, config.datacenter, issuer)).value === true,
  }
}

/**
 * Formats a mesh root certificate as PEM for the RPC port's trust store. If the root needs explicit OpenSSL trust
 * settings, the result has two blocks:
 * 1. The root with its trust settings. This block is first, because OpenSSL ignores later duplicates.
 * 2. The plain certificate, from which the RPC port parses the root's subject.
 */
function withTrustSettings(rootPem: string): string {
  const anchor = asTrustAnchor(rootPem)
  return anchor === rootPem ? rootPem : anchor + rootPem
}

/**
 * Whether the CA with the subject `issuer` may sign certificates for this datacenter's client agents. Issuer binding
 * restricts each intermediate CA to its own datacenter: when it is enforced, an intermediate is rejected if its subject
 * belongs to another datacenter. Certificates issued before issuer binding was enabled stay valid, because an agent
 * needs its current certificate to request a renewal.
 */
function isAcceptedIssuer(tx: ReadTx, datacenter: string, issuer: string): boolean {
  const trust = tx.federationTrust()
  const member = findActiveFederationMember(trust, datacenter)
  if (trust?.IssuerBinding !== 'enforced' || !member || issuer === '') return true
  if (member.Issuers?.some(({ Subject }) => Subject === issuer)) return true
  return (tx.caRoots()?.Roots ?? []).some(({ RootCert }) => certificateSubject(RootCert) === issuer)
}

/** Whether the SPIFFE ID in a certificate from the mesh CA names a client agent of this datacenter. */
export function isClientAgent(uri: string, trustDomain: string, datacenter: string): boolean {
  try {
    const id = parseSpiffeId(uri)
    const isOwnDomain = id.trustDomain === trustDomain || id.trustDomain === PLACEHOLDER_TRUST_DOMAIN
    return id.kind === 'agent' && isOwnDomain && id.datacenter.toLowerCase() === datacenter
  } catch (error) {
    if (caError.is(error)) return false
    throw error
  }
}

/** Returns the TLS settings sent to client agents, or undefined if auto-encrypt is disabled. */
export function createAutoEncryptTlsSettings({
  config,
  identity,
  tls,
}: ServerCoreOptions): AutoEncryptTlsSettings | undefined {
  if (!config.autoEncrypt.allowTls) return undefined
  return {
    manualRoots: () => certificatesFromPem(identity()?.caPem ?? '', 'ca_file').map((each) => each.toString()),
    verifyServerHostname: () => tls().internalRpc.verifyServerHostname,
  }
}
