/**
 * Issues intermediate CA certificates in the primary datacenter, both for the secondaries and for the primary. Pure.
 *
 * With issuer binding, proxies check that a leaf was signed by a CA of the leaf's datacenter. The primary then signs
 * leaves with an intermediate, like every other datacenter. The root cannot serve as the primary's issuer, because the
 * leaves of all secondaries also chain to the root.
 */
import { createPublicKey, type KeyObject, X509Certificate } from 'node:crypto'
import { foldCase, MINUTE_MS } from '#base'
import { type CertificateRequest, createSigner, type FederationTrust, parseCertificateRequest } from '#codec'
import {
  allocateSerialNumber,
  type CAEffect,
  type CAStepContext,
  type CAStepResult,
  type CommonCAState,
  type IntermediateCall,
  persistCAStateEffect,
  type SigningAuthority,
  successReplyEffect,
  usesVault,
} from './authority.ts'
import { certificateId, certificateNotAfterMs, issueIntermediateCertificate } from './certificates.ts'
import { caError } from './errors.ts'
import {
  certificateSubject,
  enforceNewIssuerRateLimit,
  findIssuerInTrustRecord,
  nextIssuerName,
  withIssuerAdded,
} from './issuers.ts'
import { formatSpiffeId, parseSpiffeId, trustDomainForClusterId } from './names.ts'
import { ownsActiveRoot } from './primary-roots.ts'
import { type StagedSigner, signerReplacementDeadlineMs } from './staging.ts'
import { findActiveFederationMember, isFormerFederationMember } from './trust-record.ts'
import type { IntermediateRequest } from './vault/vault-root.ts'

/** Vault rounds the lifetime of an intermediate that is requested to last as long as its root. */
const ROOT_END_TOLERANCE_MS = 5 * MINUTE_MS

/** Returns the trust record if it lists this datacenter as the primary. Only the primary may modify the record. */
export function trustRecordIfPrimary(
  { datacenter }: CommonCAState,
  { trust }: CAStepContext,
): FederationTrust | undefined {
  return trust && foldCase(trust.Primary) === foldCase(datacenter) ? trust : undefined
}

/**
 * Only the key and the URI reach the certificate. A Consul secondary that uses Vault also requests a DNS name, and does not
 * mark its request as a CA's.
 */
function checkedRequest(csr: string, { trustDomain }: SigningAuthority): CertificateRequest {
  const request = parseCertificateRequest(csr)
  const { uris, ipAddresses, otherNames } = request
  const uri = uris[0] ?? ''
  if (uris.length !== 1 || ipAddresses.length + otherNames > 0) {
    throw caError('CA_CSR_NAMES', { reason: `it requests ${uris.length} URIs and other names` })
  }
  const id = parseSpiffeId(uri)
  if (id.trustDomain !== trustDomain) throw caError('CA_CSR_TRUST_DOMAIN', { asked: id.trustDomain, ours: trustDomain })
  if (id.kind !== 'authority' || formatSpiffeId(id) !== uri) {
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

/** Returns the effect that adds a member's intermediate to the trust record. */
function recordIssuer(
  trust: FederationTrust,
  issuer: { readonly datacenter: string; readonly certPem: string; readonly rootId: string },
  { nowMs, members }: CAStepContext,
): CAEffect {
  const keyIdsInUse = members?.keyIdsInUse(issuer.datacenter) ?? []
  const { Members } = withIssuerAdded(trust, { ...issuer, keyIdsInUse, nowMs })
  return { kind: 'store-trust', change: (current) => ({ ...current, Members }) }
}

/** Returns the trust record if the primary can list its own intermediates in it. */
function recordWithOwnEntry(state: CommonCAState, context: CAStepContext): FederationTrust | undefined {
  const trust = trustRecordIfPrimary(state, context)
  return findActiveFederationMember(trust, state.datacenter) && trust
}

/** Returns the effects that add an intermediate of the primary to the trust record, if there is one. */
export function recordOwnIssuer(state: CommonCAState, issuer: StagedSigner, context: CAStepContext): CAEffect[] {
  const trust = recordWithOwnEntry(state, context)
  const own = { datacenter: state.datacenter, certPem: issuer.signer.certPem, rootId: issuer.rootId }
  return trust ? [recordIssuer(trust, own, context)] : []
}

/** Whether Vault signs the intermediates, with this root. */
export function isVaultRootActive(state: CommonCAState, rootPem: string): boolean {
  return usesVault(state) && state.authority?.rootId === certificateId(new X509Certificate(rootPem))
}

export function vaultRequest(
  { clusterId, configuration }: CommonCAState,
  csr: string,
  commonName: string,
  rootPem: string,
): IntermediateRequest {
  const uri = `spiffe://${trustDomainForClusterId(clusterId)}`
  return { csr, commonName, uri, ttlMs: configuration.settings.intermediateTtlMs, rootPem }
}

/** An intermediate that Vault has signed for a member, with the facts of the request that may have changed since. */
export interface SignedByVault {
  readonly certPem: string
  readonly rootPem: string
  readonly memberId: string | undefined
}

/**
 * Asks Vault for a member's intermediate, or records and returns the one that Vault has signed.
 *
 * @throws CA_ISSUER_REFUSED
 */
function signWithVault(
  state: CommonCAState,
  call: IntermediateCall & { readonly signed?: SignedByVault },
  { datacenter, trust }: { readonly datacenter: string; readonly trust: FederationTrust },
  context: CAStepContext,
): readonly CAEffect[] {
  const { signed } = call
  const { vault } = context
  const rootPem = signed?.rootPem ?? vault?.certPem
  if (!signed && vault?.problem !== undefined) throw refusal(vault.problem)
  if (rootPem === undefined)
    throw refusal(vault ? 'Vault has not responded yet' : "the primary's server has no settings for Vault")
  if (!state.authority || !isVaultRootActive(state, rootPem)) throw refusal("Vault's root is not the active root")
  const memberId = findActiveFederationMember(context.trust, datacenter)?.ID
  if (!signed) {
    const request = vaultRequest(state, call.csr, nextIssuerName(trust, datacenter, context.nowMs), rootPem)
    return [{ kind: 'ask-vault', request, purpose: { call, memberId } }]
  }
  const { certPem } = signed
  const subject = certificateSubject(certPem)
  const isTaken = trust.Members?.some(({ Issuers }) => Issuers?.some(({ Subject }) => Subject === subject))
  if (isTaken || (signed.memberId ?? memberId) !== memberId)
    throw refusal(`the entry of "${datacenter}" in the trust record changed while Vault was signing`)
  const recorded = recordIssuer(trust, { datacenter, certPem, rootId: state.authority.rootId }, context)
  return [recorded, successReplyEffect(call.requestId, certPem)]
}

const refusal = (reason: string) => caError('CA_ISSUER_REFUSED', { reason })

/**
 * Issues an intermediate with the member datacenter's name in its subject. The `recorded` effect adds the intermediate
 * to the trust record.
 */
function issueNamed<S extends CommonCAState>(
  before: S,
  root: SigningAuthority,
  member: { readonly datacenter: string; readonly publicKey: KeyObject; readonly trust: FederationTrust },
  context: CAStepContext,
): { readonly state: S; readonly certPem: string; readonly stored: readonly CAEffect[]; readonly recorded: CAEffect } {
  const { nowMs } = context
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
  return {
    state,
    certPem,
    stored,
    recorded: recordIssuer(trust, { datacenter, certPem, rootId: root.rootId }, context),
  }
}

/**
 * Signs a secondary's intermediate. If issuer binding is enforced or Vault signs it, its subject always contains the
 * datacenter's name. With Vault, a request passes through here twice, so that all checks still hold when it is recorded.
 *
 * @throws CA_NOT_READY, CA_ISSUER_REFUSED, CA_TOO_MANY_ISSUERS, and the errors of an unusable CSR
 */
export function signIntermediate<S extends CommonCAState>(
  state: S,
  call: IntermediateCall & { readonly signed?: SignedByVault },
  context: CAStepContext,
): CAStepResult<S> {
  const { requestId, caller: { datacenter, acceptsName } = {} } = call
  const { authority } = state
  if (!authority) throw caError('CA_NOT_READY', {})
  if (!ownsActiveRoot(state)) {
    const reason = context.vault?.problem ?? 'not all datacenters trust its root CA yet'
    throw refusal(`this datacenter was promoted to primary, and ${reason}`)
  }
  const request = checkedRequest(call.csr, authority)
  const own = trustRecordIfPrimary(state, context)
  // Never issue an intermediate with the primary's name to a caller: the primary creates its intermediate locally.
  const isSecondary = datacenter !== undefined && foldCase(datacenter) !== foldCase(state.datacenter)
  if (isSecondary && isFormerFederationMember(context.trust, datacenter)) {
    throw refusal(`"${datacenter}" is no longer a member of the federation`)
  }
  const trust = isSecondary && own ? (context.members?.registered(own, datacenter) ?? own) : undefined
  const isMember = isSecondary && trust !== undefined && findActiveFederationMember(trust, datacenter) !== undefined
  if (isMember && (acceptsName || trust.IssuerBinding === 'enforced' || usesVault(state))) {
    enforceNewIssuerRateLimit(trust, datacenter, authority.rootId, context.nowMs)
    if (usesVault(state)) return { state, effects: signWithVault(state, call, { datacenter, trust }, context) }
    const issued = issueNamed(state, authority, { datacenter, publicKey: request.publicKey, trust }, context)
    return {
      state: issued.state,
      effects: [...issued.stored, issued.recorded, successReplyEffect(requestId, issued.certPem)],
    }
  }
  if ((context.trust?.IssuerBinding || usesVault(state)) && !isMember)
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
export function renewAtMs(
  { signer, rootId }: StagedSigner,
  { roots }: CommonCAState,
  rootPem = roots.find(({ ID }) => ID === rootId)?.RootCert,
): number {
  if (rootPem && signer.notAfterMs >= certificateNotAfterMs(rootPem) - ROOT_END_TOLERANCE_MS)
    return Number.POSITIVE_INFINITY
  return (new X509Certificate(signer.certPem).validFromDate.getTime() + signer.notAfterMs) / 2
}

/**
 * Whether one of the primary's own intermediates is in the trust record, was signed by the active root, and needs no
 * renewal.
 */
function isCurrent(state: CommonCAState, issuer: StagedSigner | undefined, context: CAStepContext): boolean {
  if (!issuer || issuer.rootId !== state.authority?.rootId || context.nowMs >= renewAtMs(issuer, state)) return false
  const trust = recordWithOwnEntry(state, context)
  return !trust || findIssuerInTrustRecord(trust, state.datacenter, issuer.signer.certPem)?.Outdated === false
}

/** Whether the primary must get a new intermediate for itself. */
export function needsOwnIssuer(state: CommonCAState, context: CAStepContext): boolean {
  if (!(usesVault(state) || recordWithOwnEntry(state, context)?.IssuerBinding) || !ownsActiveRoot(state)) return false
  const { issuer, nextIssuer } = state.staging
  const root = state.roots.find(({ ID }) => ID === state.authority?.rootId)
  const isRootValid = root !== undefined && certificateNotAfterMs(root.RootCert) > context.nowMs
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
  if (!authority || !trust || usesVault(state) || !needsOwnIssuer(state, context)) return { state, effects: [] }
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
  if (!usesVault(state) && needsOwnIssuer(state, context)) return 'needs key'
  const { issuer, nextIssuer } = state.staging
  if (!nextIssuer || !state.authority || !ownsActiveRoot(state)) return undefined
  const entryOf = ({ signer }: StagedSigner) => findIssuerInTrustRecord(context.trust, state.datacenter, signer.certPem)
  const canWait =
    issuer &&
    entryOf(issuer) &&
    context.nowMs < signerReplacementDeadlineMs(issuer, state.configuration.settings.leafTtlMs)
  if (canWait && !entryOf(nextIssuer)?.Released) return undefined
  const authority = usesVault(state) ? { ...state.authority, signer: nextIssuer.signer } : state.authority
  const next = { ...state, authority, staging: { ...state.staging, issuer: nextIssuer, nextIssuer: undefined } }
  const text = `leaf certificates are now signed by intermediate "${certificateSubject(nextIssuer.signer.certPem)}"`
  return { state: next, effects: [persistCAStateEffect(next), { kind: 'log', level: 'info', text }] }
}

/** Returns the wall-clock times at which the primary's intermediate is due for renewal and for forced replacement. */
export function primaryIssuerDeadlinesMs(state: CommonCAState): readonly number[] {
  const { authority, staging, configuration } = state
  const { issuer } = staging
  if (!authority || !issuer) return []
  return [renewAtMs(issuer, state), signerReplacementDeadlineMs(issuer, configuration.settings.leafTtlMs)].filter(
    Number.isFinite,
  )
}
