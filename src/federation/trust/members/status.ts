/**
 * The trust-related parts of `hanse federation status`: security protections, and evictions that are missing in the
 * primary, for example after a snapshot restore.
 */
import { isFormerFederationMember } from '#ca'
import type { SecurityFeatureStatus } from '#codec'
import { remedy } from '../../status/remedy.ts'
import type { FederationProblem } from '../../status/status.ts'
import { trustUnsupportedReason } from '../blocking-datacenters.ts'
import { readEvictionsMissingInPrimary } from '../replica.ts'
import type { TrustCore } from '../trust-core.ts'
import { evaluateSecurityFeatures, securityStatusForLegacyPrimary } from './protections.ts'

/** Maximum number of EVICTION_LOST problems per reporting member, so that a hostile member cannot flood the status. */
const MAX_LOST_PER_MEMBER = 8

/** Returns the state of each security protection. Empty if the state is unknown, for example without a federation. */
export function readSecurityFeatureStatus(core: TrustCore): readonly SecurityFeatureStatus[] {
  const servers = core.isPrimary ? [] : core.dependencies.router.servers(core.primary)
  const trust = core.record()
  if (trust !== undefined && core.primarySupportsTrust)
    return evaluateSecurityFeatures(trust, core.isPrimary ? core.view : undefined)
  const Reason = trustUnsupportedReason(servers)
  return Reason === undefined ? [] : securityStatusForLegacyPrimary({ Datacenter: core.primary, Reason })
}

export function findMissingEvictionProblems(core: TrustCore): readonly FederationProblem[] {
  const lost = core.dependencies.state.read((tx) => {
    if (!core.isPrimary) return readEvictionsMissingInPrimary(tx).map((name) => ({ name, witness: core.datacenter }))
    return tx.memberReports.all().flatMap(({ Datacenter: witness, LostEvictions }) =>
      (LostEvictions ?? [])
        .filter((name) => !isFormerFederationMember(tx.federationTrust(), name))
        .slice(0, MAX_LOST_PER_MEMBER)
        .map((name) => ({ name, witness })),
    )
  }).value
  return lost.map(({ name, witness }) => ({
    Code: 'EVICTION_LOST',
    Message: `Datacenter "${witness}" has recorded that "${name}" was evicted, but primary "${core.primary}" has no record of the eviction. The primary may have been restored from an older snapshot`,
    ...remedy('if the eviction was intended', {
      Datacenter: core.primary,
      Args: ['federation', 'evict', name],
      Token: 'global',
    }),
  }))
}
