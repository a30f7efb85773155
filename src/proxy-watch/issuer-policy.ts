/**
 * Reads the issuer policy for proxies from the federation's trust record.
 */
import { isDeepStrictEqual } from 'node:util'
import { ObjectIdentityMemo } from '#base'
import {
  isFormerFederationMember,
  localIssuerPolicy,
  readCAHandover,
  readTrustDomains,
  suspendedDatacenters,
  withSuspended,
} from '#ca'
import type { FederationTrust, IssuerPolicy } from '#codec'
import type { ProxyIssuerPolicy } from '#mesh'
import type { ReadTx, State } from '#state'

const ANY_ISSUER: ProxyIssuerPolicy = { Enforced: false, Issuers: [], RevokedSubjects: [], RevokedDatacenters: [] }
const latest = new ObjectIdentityMemo<{
  trust: FederationTrust | undefined
  local: string
  policy: ProxyIssuerPolicy | null
}>()

/**
 * Reads the issuer policy, and returns the same object until the policy changes. Most changes of the trust record do
 * not concern proxies, and must not cause the resources of every proxy to be rendered again.
 */
export function readIssuerPolicy(state: State, tx: ReadTx, datacenter: string): ProxyIssuerPolicy | null {
  const known = latest.get([state], () => ({ trust: undefined, local: '', policy: null }))
  const trust = tx.federationTrust()
  const [handover, TrustDomains] = [readCAHandover(tx), readTrustDomains(tx)]
  const suspended = suspendedDatacenters(tx)
  const local = JSON.stringify([suspended, handover, TrustDomains])
  if (trust === known.trust && local === known.local) return known.policy
  const listed = withSuspended(localIssuerPolicy(trust, handover), suspended)
  // Apply no policy if this datacenter is no longer in the federation. In that case the trust record revokes this
  // datacenter's own issuers, but local services must still be able to call each other.
  const issuers = isFormerFederationMember(trust, datacenter)
    ? null
    : proxyPolicyOf(listed, ownSubjects(trust, datacenter, listed?.Enforced === true))
  const policy = TrustDomains.length > 0 ? { ...(issuers ?? ANY_ISSUER), TrustDomains } : issuers
  known.local = local
  known.trust = trust
  if (!isDeepStrictEqual(policy, known.policy)) known.policy = policy
  return known.policy
}

/**
 * Returns the issuers whose open connections a readmitted datacenter keeps. Those of an eviction may be stolen, so they
 * count only under an enforced policy, which rejects new connections from every unlisted issuer.
 */
const ownSubjects = (trust: FederationTrust | undefined, datacenter: string, isEnforced: boolean): readonly string[] =>
  (trust?.Members ?? [])
    .filter(({ Datacenter, Status }) => Datacenter === datacenter && (isEnforced || Status === 'left'))
    .flatMap(({ Issuers }) => (Issuers ?? []).map(({ Subject }) => Subject))

function proxyPolicyOf(policy: IssuerPolicy | null, own: readonly string[]): ProxyIssuerPolicy | null {
  return (
    policy && {
      Enforced: policy.Enforced,
      Issuers: (policy.Issuers ?? []).map(({ Datacenter, Subject, CertPEM }) => ({
        Datacenter: Datacenter.toLowerCase(),
        Subject,
        CertPEM,
      })),
      RevokedSubjects: (policy.RevokedSubjects ?? []).filter((each) => !own.includes(each)),
      RevokedDatacenters: (policy.RevokedDatacenters ?? []).map((name) => name.toLowerCase()),
    }
  )
}
