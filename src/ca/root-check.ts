/**
 * Checks that an operator-supplied root certificate works before it replaces the active root. The check signs and
 * verifies a trial certificate chain of each form that the mesh uses. Stored roots are not checked again.
 */
import { type KeyObject, X509Certificate } from 'node:crypto'
import { HOUR_MS } from '#base'
import {
  type CertificateSigner,
  createCertificateRequest,
  createSigner,
  findCertChainProblem,
  parseCertificateRequest,
  summarizeCertificate,
} from '#codec'
import { formatCertificateTime, issueIntermediateCertificate, issueLeafCertificate } from './certificates.ts'
import { caError } from './errors.ts'
import { buildServiceSpiffeId, formatSpiffeId } from './names.ts'

/** Tolerance for a root that was just created on a host whose clock is ahead. */
const CLOCK_SKEW_MS = 60_000
const TRIAL_TTL_MS = HOUR_MS
const CURVES = ['secp224r1', 'prime256v1', 'secp384r1', 'secp521r1']
const MIN_RSA_BITS = 2048

/** The context in which a root certificate will be used. */
export interface RootValidationContext {
  readonly trustDomain: string
  readonly datacenter: string
  /** Whether the root has to sign the intermediates of secondary datacenters. */
  readonly isFederated: boolean
  readonly nowMs: number
}

/**
 * Whether an operator-supplied key is of a type that the CA also generates. Proxies cannot verify signatures from other
 * key types.
 */
export function isSupportedCAKey(key: KeyObject): boolean {
  const { namedCurve = '', modulusLength = 0 } = key.asymmetricKeyDetails ?? {}
  if (key.asymmetricKeyType === 'ec') return CURVES.includes(namedCurve)
  return key.asymmetricKeyType === 'rsa' && modulusLength >= MIN_RSA_BITS
}

/** Rejects an operator-supplied root that the mesh cannot use. @throws CA_BAD_CONFIG */
export function validateRootCertificate(root: CertificateSigner, use: RootValidationContext): void {
  const problem = findRootCertificateProblem(root, use)
  if (problem !== undefined) throw caError('CA_BAD_CONFIG', { reason: `RootCert ${problem}` })
}

/** Returns why a certificate cannot be the mesh's root, for example "expired at …"; undefined if it is usable. */
export function findRootCertificateProblem(root: CertificateSigner, use: RootValidationContext): string | undefined {
  const certificate = new X509Certificate(root.certPem)
  const { uris, notBeforeMs, notAfterMs } = summarizeCertificate(certificate)
  const wanted = `spiffe://${use.trustDomain}`
  if (uris[0] !== undefined && uris[0] !== wanted)
    return `is for "${uris[0]}", but this federation has the trust domain "${wanted}"`
  if (notAfterMs <= use.nowMs) return `expired at ${formatCertificateTime(notAfterMs)}`
  if (notBeforeMs > use.nowMs + CLOCK_SKEW_MS) return `is not valid before ${formatCertificateTime(notBeforeMs)}`
  const inPrimary = findCertChainProblem([trialLeaf(root, use)], certificate)
  if (inPrimary !== undefined) return `cannot sign certificates for services: ${inPrimary}`
  if (!use.isFederated) return undefined
  const intermediate = trialIntermediate(root, use)
  const inSecondary = findCertChainProblem(
    [trialLeaf(intermediate, use), new X509Certificate(intermediate.certPem)],
    certificate,
  )
  return inSecondary === undefined ? undefined : `cannot sign intermediates for secondary datacenters: ${inSecondary}`
}

/**
 * Issues a trial intermediate. Trial certificates reuse the root's key, because the pure CA state machine cannot
 * generate keys. Reusing the key is safe because trial certificates are discarded.
 */
function trialIntermediate(root: CertificateSigner, { trustDomain, nowMs }: RootValidationContext): CertificateSigner {
  const csr = createCertificateRequest({ key: root.key, uris: [`spiffe://${trustDomain}`], authority: true })
  return createSigner(
    issueIntermediateCertificate(parseCertificateRequest(csr), root, 1, nowMs, TRIAL_TTL_MS),
    root.key,
    'RootCert',
  )
}

function trialLeaf(
  signer: CertificateSigner,
  { trustDomain, datacenter, nowMs }: RootValidationContext,
): X509Certificate {
  const id = buildServiceSpiffeId(trustDomain, datacenter, 'trial')
  const request = parseCertificateRequest(createCertificateRequest({ key: signer.key, uris: [formatSpiffeId(id)] }))
  return new X509Certificate(issueLeafCertificate(request, id, { signer, chain: [] }, 2, nowMs, TRIAL_TTL_MS).CertPEM)
}
