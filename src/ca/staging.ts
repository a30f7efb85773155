/**
 * A CA's staging state: new certificates that must not sign until all proxies trust them, and the intermediate with
 * which the primary signs leaves.
 *
 * This state is stored in the `trustSecrets` table, separately from the main CA records, because older Hanse releases
 * drop unknown fields when they rewrite those records. The main records are valid by themselves: an older server signs
 * with the root (in the primary) or the current intermediate (in a secondary), which matches the roots that it serves.
 */
import { X509Certificate } from 'node:crypto'
import { BoundedMap } from '#base'
import { type CARoot, type CertificateSigner, signerFromPem } from '#codec'
import type { ReadTx } from '#state'
import { formatColonHex, privateKeyToPem, subjectKeyIdOf } from './certificates.ts'

/** The key of the staging state in the `trustSecrets` table. */
export const STAGED_CA_SECRET_NAME = 'mesh-ca'

/** A CA certificate with its key, and the root that it belongs to. */
export interface StagedSigner {
  readonly signer: CertificateSigner
  readonly rootId: string
}

/** The progress of `hanse federation rotate mesh-root`. */
export interface RootRotation {
  readonly id: string
  readonly compromised: boolean
  /** Whether the new root is approved for signing. Even then, it signs only once proxies trust it. */
  readonly isReleased: boolean
  /** Whether the new root has become the active one. */
  readonly isDone: boolean
  /** The hashes of the public keys of all roots that existed when the rotation began. */
  readonly oldKeys: readonly string[]
}

/** A CA that is to become the active one. If Vault holds the root `rootPem`, `signer` is the primary's intermediate. */
export interface RootCandidate {
  readonly signer: CertificateSigner
  readonly rootPem?: string | undefined
}

export const rootPemOf = ({ signer, rootPem }: RootCandidate): string => rootPem ?? signer.certPem

export interface StagedCAState {
  /** The intermediate that signs leaves in the primary. With Vault, it is always set. */
  readonly issuer?: StagedSigner | undefined
  /** The next intermediate. It starts signing once the primary approves (releases) it in the trust record. */
  readonly nextIssuer?: StagedSigner | undefined
  /** The next root. It is already published, and becomes active once all proxies trust it. */
  readonly nextRoot?: (StagedSigner & RootCandidate & { readonly stagedAtMs: number }) | undefined
  readonly rotation?: RootRotation | undefined
}

interface StoredSigner {
  readonly certPem: string
  readonly keyPem: string
  readonly rootId: string
}

interface StoredStaging {
  readonly issuer?: StoredSigner | undefined
  readonly nextIssuer?: StoredSigner | undefined
  readonly nextRoot?: (StoredSigner & { readonly stagedAtMs: number }) | undefined
  /** It has its own field, because earlier releases would take its intermediate for a root. */
  readonly nextVaultRoot?: StoredStaging['nextRoot']
  readonly rotation?: RootRotation | undefined
}

function stored<S extends StagedSigner>({ signer, ...rest }: S) {
  return { ...rest, certPem: signer.certPem, keyPem: privateKeyToPem(signer.key) }
}

function loaded<S extends StoredSigner>({ certPem, keyPem, ...rest }: S) {
  return { ...rest, signer: signerFromPem(certPem, keyPem, 'CA') }
}

/** Serializes the staging state. The result contains private keys, and is empty if there is nothing to store. */
export function serializeStagedCAState({ issuer, nextIssuer, nextRoot, rotation }: StagedCAState): string {
  const record: StoredStaging = {
    issuer: issuer && stored(issuer),
    nextIssuer: nextIssuer && stored(nextIssuer),
    [nextRoot?.rootPem ? 'nextVaultRoot' : 'nextRoot']: nextRoot && stored(nextRoot),
    rotation,
  }
  return Object.values(record).some(Boolean) ? JSON.stringify(record) : ''
}

/** Parses the stored text. Throws if it is damaged; the error may quote a private key, so it must not be shown. */
export function parseStagedCAState(text: string): StagedCAState {
  const record: StoredStaging = text === '' ? {} : JSON.parse(text)
  const { issuer, nextIssuer, nextRoot = record.nextVaultRoot, rotation } = record
  return {
    issuer: issuer && loaded(issuer),
    nextIssuer: nextIssuer && loaded(nextIssuer),
    nextRoot: nextRoot && loaded(nextRoot),
    rotation,
  }
}

/** The CA certificate that signs a datacenter's leaves. */
export interface SigningCertificate {
  readonly certPem: string
  readonly keyId: string
  readonly rootId: string
  readonly isRoot: boolean
}

/** An idle server reads its signing certificate several times a second, and parsing it is costly. */
const keyIds = new BoundedMap<string, string>({ maxEntries: 16 })

function keyIdOf(certPem: string): string {
  const keyId = keyIds.get(certPem) ?? subjectKeyIdOf(new X509Certificate(certPem))
  keyIds.set(certPem, keyId)
  return keyId
}

function storedIssuer(tx: ReadTx, roots: readonly CARoot[]): StoredSigner | undefined {
  try {
    const { issuer }: StoredStaging = JSON.parse(tx.trustSecrets.get(STAGED_CA_SECRET_NAME) ?? '{}')
    return roots.some(({ ID }) => ID === issuer?.rootId) ? issuer : undefined
  } catch {
    // Ignore a corrupt staging record here. restoreCommonCAState() reports it.
    return undefined
  }
}

/**
 * Returns the certificate that signs this datacenter's leaves. Does not read the serial number record, so that
 * reserving serial numbers does not fire the caller's watch.
 */
export function readSigningCertificate(tx: ReadTx): SigningCertificate | undefined {
  const roots = tx.caRoots()?.Roots ?? []
  const issuer = storedIssuer(tx, roots)
  if (issuer) {
    const { certPem, rootId } = issuer
    return { certPem, keyId: keyIdOf(certPem), rootId, isRoot: false }
  }
  const active = roots.find(({ Active }) => Active)
  if (!active) return undefined
  const isSigning = (pem: string) => keyIdOf(pem) === active.SigningKeyID
  const certPem = [active.RootCert, ...(active.IntermediateCerts ?? [])].find(isSigning) ?? active.RootCert
  return { certPem, keyId: active.SigningKeyID, rootId: active.ID, isRoot: certPem === active.RootCert }
}

/**
 * Returns the roots as clients see them: the active root's `SigningKeyID` identifies the CA that signs this
 * datacenter's leaves.
 */
export function readCARootsForClients(tx: ReadTx): readonly CARoot[] {
  const roots = tx.caRoots()?.Roots ?? []
  const issuer = storedIssuer(tx, roots)
  if (!issuer) return roots
  const SigningKeyID = keyIdOf(issuer.certPem)
  return roots.map((row) => (row.Active ? { ...row, SigningKeyID } : row))
}

/** Returns a signer's key ID as colon-separated hex, the format used in trust reports. */
export function signerKeyId({ signer }: StagedSigner): string {
  return formatColonHex(signer.keyId)
}

/**
 * Returns the deadline, shortly before a CA certificate expires, at which its replacement starts signing even if some
 * proxies do not trust the replacement yet. This stops an unreachable datacenter from blocking renewal.
 */
export function signerReplacementDeadlineMs({ signer }: StagedSigner, leafTtlMs: number): number {
  const lifetimeMs = signer.notAfterMs - new X509Certificate(signer.certPem).validFromDate.getTime()
  return signer.notAfterMs - Math.min(leafTtlMs, lifetimeMs / 10)
}
