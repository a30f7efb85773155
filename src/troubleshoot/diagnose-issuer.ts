/**
 * Checks whether one datacenter's proxies reject the CA that signs another datacenter's service certificates.
 */
import { X509Certificate } from 'node:crypto'
import { foldCase } from '#base'
import { subjectKeyIdOf } from '#ca'
import type { IndexedCARoots } from '#codec'
import { brokenHop, type HopDiagnosis } from './hop.ts'

/** A datacenter's name and CA roots. `roots` is undefined if the ConnectCA.Roots query failed. */
export interface DatacenterRoots {
  readonly name: string
  readonly roots: IndexedCARoots | undefined
}

const REMEDY = { Command: 'hanse federation members' }

/**
 * Returns a failed diagnosis step if proxies in the datacenter `verifier` reject the certificates currently issued by
 * the datacenter `signer`.
 */
export function diagnoseIssuerTrust(verifier: DatacenterRoots, signer: DatacenterRoots): HopDiagnosis | undefined {
  const policy = verifier.roots?.IssuerPolicy
  const isNamed = (datacenter: string) => (name: string) => foldCase(name) === foldCase(datacenter)
  // If `verifier` itself has left the federation or was evicted, its proxies do not enforce the issuer policy.
  if (!policy || policy.RevokedDatacenters?.some(isNamed(verifier.name))) return undefined
  if (policy.RevokedDatacenters?.some(isNamed(signer.name))) {
    return brokenHop(
      'certificate',
      `${verifier.name} rejects certificates from ${signer.name}, which has left the federation or was evicted`,
      REMEDY,
    )
  }
  const keyId = signer.roots?.Roots?.find(({ Active }) => Active)?.SigningKeyID
  const issuers = (policy.Issuers ?? []).filter(({ Datacenter }) => isNamed(signer.name)(Datacenter))
  if (!policy.Enforced || keyId === undefined) return undefined
  if (issuers.some(({ CertPEM }) => subjectKeyIdOf(new X509Certificate(CertPEM)) === keyId)) return undefined
  const accepted = issuers.map(({ Subject }) => Subject).join(', ') || 'none'
  const text = `${signer.name} signs with the key ${keyId}, which ${verifier.name} does not accept. Accepted issuers for ${signer.name}: ${accepted}`
  return brokenHop('certificate', text, { ...REMEDY, Hint: 'both datacenters must be able to reach the primary' })
}
