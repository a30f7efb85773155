/**
 * Reads the issuer policy for proxies from the federation's trust record.
 */
import { isDeepStrictEqual } from 'node:util'
import { ObjectIdentityMemo } from '#base'
import { isFormerFederationMember, issuerPolicyFromTrustRecord } from '#ca'
import type { FederationTrust } from '#codec'
import type { ProxyIssuerPolicy } from '#mesh'
import type { ReadTx, State } from '#state'

const latest = new ObjectIdentityMemo<{ trust: FederationTrust | undefined; policy: ProxyIssuerPolicy | null }>()

/**
 * Reads the issuer policy, and returns the same object until the policy changes. Most changes of the trust record do
 * not concern proxies, and must not cause the resources of every proxy to be rendered again.
 */
export function readIssuerPolicy(state: State, tx: ReadTx, datacenter: string): ProxyIssuerPolicy | null {
  const known = latest.get([state], () => ({ trust: undefined, policy: null }))
  const trust = tx.federationTrust()
  if (trust === known.trust) return known.policy
  // Apply no policy if this datacenter is no longer in the federation. In that case the trust record revokes this
  // datacenter's own issuers, but local services must still be able to call each other.
  const policy = isFormerFederationMember(trust, datacenter) ? null : proxyPolicyOf(trust)
  known.trust = trust
  if (!isDeepStrictEqual(policy, known.policy)) known.policy = policy
  return known.policy
}

function proxyPolicyOf(trust: FederationTrust | undefined): ProxyIssuerPolicy | null {
  const policy = issuerPolicyFromTrustRecord(trust)
  return (
    policy && {
      Enforced: policy.Enforced,
      Issuers: (policy.Issuers ?? []).map(({ Datacenter, Subject, CertPEM }) => ({
        Datacenter: Datacenter.toLowerCase(),
        Subject,
        CertPEM,
      })),
      RevokedSubjects: policy.RevokedSubjects ?? [],
      RevokedDatacenters: (policy.RevokedDatacenters ?? []).map((name) => name.toLowerCase()),
    }
  )
}
