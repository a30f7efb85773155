/**
 * Issues intermediate CA certificates in the primary datacenter, both for the secondaries and for the primary. Pure.
 *
 * With issuer binding, proxies check that a leaf was signed by a CA of the leaf's datacenter. The primary then signs
 * leaves with an intermediate, like every other datacenter. The root cannot serve as the primary's issuer, because the
 * leaves of all secondaries also chain to the root.
 */
import { createPublicKey, type KeyObject, X509Certificate } from 'node:crypto'
import { foldCase } from '#base'
import { type CertificateRequest, createSigner, type FederationTrust, parseCertificateRequest } from '#codec'
import {
  allocateSerialNumber,
  type CAEffect,
  type CAStepContext,
  type CAStepResult,
  type CommonCAState,
  persistCAStateEffect,
  type SigningAuthority,
  successReplyEffect,
} from './authority.ts'
import { issueIntermediateCertificate } from './certificates.ts'
import { caError } from './errors.ts'
import {
  certificateSubject,
  enforceNewIssuerRateLimit,
  findIssuerInTrustRecord,
  nextIssuerName,
  withIssuerAdded,
} from './issuers.ts'
import { formatSpiffeId, parseSpiffeId } from './names.ts'
import { hasActiveRootKey } from './primary-roots.ts'
import { type StagedSigner, signerReplacementDeadlineMs } from './staging.ts'
import { findActiveFederationMember, isFormerFederationMember } from './trust-record.ts'

/** The server that requests an intermediate. */
export interface IntermediateCertRequester {
  /** The datacenter in the caller's server certificate. */
  readonly datacenter: string | undefined
  /**
   * Whether the caller supports intermediates with a subject name. False for Consul and older Hanse releases. If issuer
   * binding is enforced, such callers get a subject name anyway, because proxies then reject intermediates without one.
   */
  readonly acceptsName: boolean
}

/** Returns the trust record if it lists this datacenter as the primary. Only the primary may modify the record. */
export function trustRecordIfPrimary(
  { datacenter }: CommonCAState,
  { trust }: CAStepContext,
): FederationTrust | undefined {
  return trust && foldCase(trust.Primary) === foldCase(datacenter) ? trust : undefined
}

function checkedRequest(csr: string, { trustDomain }: SigningAuthority): CertificateRequest {
  const request = parseCertificateRequest(csr)
  const { uris, dnsNames, ipAddresses, otherNames } = request
  const uri = uris[0] ?? ''
  if (uris.length !== 1 || dnsNames.length + ipAddresses.length + otherNames > 0) {
    throw caError('CA_CSR_NAMES', { reason: `it requests ${uris.length} URIs and other names` })
  }
  const id = parseSpiffeId(uri)
  if (id.trustDomain !== trustDomain) throw caError('CA_CSR_TRUST_DOMAIN', { asked: id.trustDomain, ours: trustDomain })
  if (id.kind !== 'authority' || !request.authority || formatSpiffeId(id) !== uri) {
    throw caError('CA_CSR_AUTHORITY', { uri, wanted: 'a CA certificate for the trust domain' })
  }
  return request
}

/**
 * Re-encodes a public key in the standard form. Every proxy loads every issuer, and Envoy does not support all
 * encodings that a hostile datacenter could choose, such as explicit curve parameters.
 */
function reencoded(key: KeyObject): KeyObject {
  // P-224 keys cannot be re-encoded, because JWK does not support that curve.
  if (key.asymmetricKeyDetails?.namedCurve === 'secp224r1') return key
  return createPublicKey({ key: key.export({ format: 'jwk' }), format: 'jwk' })
}

/**
 * Issues an intermediate with the member datacenter's name in its subject. The `recorded` effect adds the intermediate
 * to the trust record.
 */
function issueNamed<S extends CommonCAState>(
  before: S,
  root: SigningAuthority,
  member: { readonly datacenter: string; readonly publicKey: KeyObject; readonly trust: FederationTrust },
  { nowMs, members }: CAStepContext,
): { readonly state: S; readonly certPem: string; readonly stored: readonly CAEffect[]; readonly recorded: CAEffect } {
  const { datacenter, publicKey, trust } = member
  const { state, serial, stored } = allocateSerialNumber(before)
  const request = { publicKey: reencoded(publicKey), uris: [`spiffe://${root.trustDomain}`] }
  const ttlMs = state.configuration.settings.intermediateTtlMs
  const certPem = issueIntermediateCertificate(
    request,
    root.signer,
    serial,
    nowMs,
    ttlMs,
    nextIssuerName(trust, datacenter, nowMs),
  )
  const keyIdsInUse = members?.keyIdsInUse(datacenter) ?? []
  const { Members } = withIssuerAdded(trust, { datacenter, certPem, rootId: root.rootId, keyIdsInUse, nowMs })
  return { state, certPem, stored, recorded: { kind: 'store-trust', change: (current) => ({ ...current, Members }) } }
}

/**
 * Signs a secondary's intermediate. If issuer binding is enforced, its subject always contains the datacenter's name.
 *
 * @throws CA_NOT_READY, CA_ISSUER_REFUSED, CA_TOO_MANY_ISSUERS, and the errors of an unusable CSR
 */
export function signIntermediate<S extends CommonCAState>(
  state: S,
  call: { readonly requestId: number; readonly csr: string; readonly caller?: IntermediateCertRequester | undefined },
  context: CAStepContext,
): CAStepResult<S> {
  const { requestId, caller: { datacenter, acceptsName } = {} } = call
  const { authority } = state
  if (!authority) throw caError('CA_NOT_READY', {})
  const refusal = (reason: string) => caError('CA_ISSUER_REFUSED', { reason })
  if (!hasActiveRootKey(state))
    throw refusal('this datacenter was promoted to primary, and not all datacenters trust its root CA yet')
  const request = checkedRequest(call.csr, authority)
  const own = trustRecordIfPrimary(state, context)
  // Never issue an intermediate with the primary's name to a caller: the primary creates its intermediate locally.
  const isSecondary = datacenter !== undefined && foldCase(datacenter) !== foldCase(state.datacenter)
  if (isSecondary && isFormerFederationMember(context.trust, datacenter)) {
    throw refusal(`"${datacenter}" is no longer a member of the federation`)
  }
  const trust = isSecondary && own ? (context.members?.registered(own, datacenter) ?? own) : undefined
  const isMember = isSecondary && trust !== undefined && findActiveFederationMember(trust, datacenter) !== undefined
  // Omit the intermediate's subject name while any server runs an older release, unless issuer binding needs the name.
  // With `auto_encrypt`, older releases mistake a leaf whose issuer has a subject name for a certificate from the CA
  // that signs the servers' TLS certificates.
  const mayName = acceptsName && (Boolean(trust?.IssuerBinding) || !context.members?.hasEarlierRelease())
  if (isMember && (mayName || trust.IssuerBinding === 'enforced')) {
    enforceNewIssuerRateLimit(trust, datacenter, authority.rootId, context.nowMs)
    const issued = issueNamed(state, authority, { datacenter, publicKey: request.publicKey, trust }, context)
    return {
      state: issued.state,
      effects: [...issued.stored, issued.recorded, successReplyEffect(requestId, issued.certPem)],
    }
  }
  if (context.trust?.IssuerBinding && !isMember)
    throw refusal('the caller did not present the server certificate of a secondary datacenter')
  const { state: next, serial, stored } = allocateSerialNumber(state)
  const ttlMs = state.configuration.settings.intermediateTtlMs
  const pem = issueIntermediateCertificate(request, authority.signer, serial, context.nowMs, ttlMs)
  return { state: next, effects: [...stored, successReplyEffect(requestId, pem)] }
}

/**
 * Returns when to renew an intermediate: halfway through its lifetime. Returns infinity if the intermediate already
 * lasts as long as its root, because renewal could not extend it.
 */
function renewAtMs({ signer }: StagedSigner, root: SigningAuthority): number {
  if (signer.notAfterMs >= root.signer.notAfterMs) return Number.POSITIVE_INFINITY
  return (new X509Certificate(signer.certPem).validFromDate.getTime() + signer.notAfterMs) / 2
}

/**
 * Whether one of the primary's own intermediates is in the trust record, was signed by the active root, and needs no
 * renewal.
 */
function isCurrent(state: CommonCAState, issuer: StagedSigner | undefined, { trust, nowMs }: CAStepContext): boolean {
  if (!issuer || !state.authority || issuer.rootId !== state.authority.rootId) return false
  const entry = findIssuerInTrustRecord(trust, state.datacenter, issuer.signer.certPem)
  return entry !== undefined && !entry.Outdated && nowMs < renewAtMs(issuer, state.authority)
}

function needsOwnIssuer(state: CommonCAState, context: CAStepContext): boolean {
  const trust = trustRecordIfPrimary(state, context)
  if (!trust?.IssuerBinding || !findActiveFederationMember(trust, state.datacenter) || !hasActiveRootKey(state))
    return false
  const { issuer, nextIssuer } = state.staging
  const isRootValid = (state.authority?.signer.notAfterMs ?? 0) > context.nowMs
  return isRootValid && !isCurrent(state, nextIssuer ?? issuer, context)
}

/** Issues the primary's next intermediate for a newly generated key. */
export function stagePrimaryIssuer<S extends CommonCAState>(
  state: S,
  key: KeyObject,
  context: CAStepContext,
): CAStepResult<S> {
  const { authority, datacenter } = state
  const { trust } = context
  if (!authority || !trust || !needsOwnIssuer(state, context)) return { state, effects: [] }
  const issued = issueNamed(state, authority, { datacenter, publicKey: createPublicKey(key), trust }, context)
  const nextIssuer = { signer: createSigner(issued.certPem, key, 'intermediate'), rootId: authority.rootId }
  const next = { ...issued.state, staging: { ...state.staging, nextIssuer } }
  return { state: next, effects: [persistCAStateEffect(next), issued.recorded] }
}

/**
 * Switches leaf signing to the primary's staged intermediate once the trust record marks it as released (approved for
 * signing). Returns `needs key` if a new intermediate is needed, so that the caller generates its key.
 */
export function reconcilePrimaryIssuer<S extends CommonCAState>(
  state: S,
  context: CAStepContext,
): CAStepResult<S> | 'needs key' | undefined {
  if (needsOwnIssuer(state, context)) return 'needs key'
  const { issuer, nextIssuer } = state.staging
  if (!nextIssuer || !hasActiveRootKey(state)) return undefined
  const entryOf = ({ signer }: StagedSigner) => findIssuerInTrustRecord(context.trust, state.datacenter, signer.certPem)
  const canWait =
    issuer &&
    entryOf(issuer) &&
    context.nowMs < signerReplacementDeadlineMs(issuer, state.configuration.settings.leafTtlMs)
  if (canWait && !entryOf(nextIssuer)?.Released) return undefined
  const next = { ...state, staging: { ...state.staging, issuer: nextIssuer, nextIssuer: undefined } }
  const text = `leaf certificates are now signed by intermediate "${certificateSubject(nextIssuer.signer.certPem)}"`
  return { state: next, effects: [persistCAStateEffect(next), { kind: 'log', level: 'info', text }] }
}

/** Returns the wall-clock times at which the primary's intermediate is due for renewal and for forced replacement. */
export function primaryIssuerDeadlinesMs({
  authority,
  staging: { issuer },
  configuration,
}: CommonCAState): readonly number[] {
  if (!authority || !issuer) return []
  return [renewAtMs(issuer, authority), signerReplacementDeadlineMs(issuer, configuration.settings.leafTtlMs)].filter(
    Number.isFinite,
  )
}
