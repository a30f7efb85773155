/**
 * Checks whether one datacenter's proxies reject the CA that signs another datacenter's service certificates.
 */
import { X509Certificate } from 'node:crypto'
import { foldCase } from '#base'
import { subjectKeyIdOf } from '#ca'
import type { IndexedCARoots } from '#codec'
import { diagnoseFailedQuery } from './diagnose-service.ts'
import { type FetchResult, fetchedValueOr } from './facts.ts'
import { brokenHop, type HopDiagnosis, SEE_FEDERATION_STATUS, workingHop } from './hop.ts'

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

/** Checks that the servers know the datacenter `name`, and that it and the caller's trust each other's certificates. */
export function diagnoseTrust(
  datacenter: string,
  own: IndexedCARoots | undefined,
  name: string,
  result: FetchResult<IndexedCARoots>,
): HopDiagnosis {
  const [here, there] = [
    { name: datacenter, roots: own },
    { name, roots: fetchedValueOr(result, undefined) },
  ]
  const rejected = diagnoseIssuerTrust(here, there) ?? diagnoseIssuerTrust(there, here)
  if (rejected) return rejected
  if ('error' in result && result.isUnknownDatacenter) {
    const text = `the datacenter ${name} is unknown to the servers`
    return brokenHop('certificate', text, { Hint: 'check its name', Command: 'hanse catalog datacenters' })
  }
  if (!('value' in result)) return diagnoseFailedQuery('certificate', `the certificate authority of ${name}`, result)
  const trusts = (one: IndexedCARoots | undefined, other: IndexedCARoots | undefined) =>
    (one?.Roots ?? []).some(({ ID }) => ID === other?.ActiveRootID)
  const theirs = result.value
  if (own?.TrustDomain === theirs.TrustDomain && trusts(own, theirs) && trusts(theirs, own)) {
    return workingHop('certificate', `${datacenter} and ${name} trust each other's certificates`)
  }
  const text = `${datacenter} and ${name} do not trust each other's certificates: their trust domains are ${own?.TrustDomain} and ${theirs.TrustDomain}`
  return brokenHop('certificate', text, SEE_FEDERATION_STATUS)
}
