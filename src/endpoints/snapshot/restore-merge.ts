/**
 * A restore rolls back data, not trust. This file says for every table which of the two it holds. See
 * docs/decisions/0032-recovery.md.
 */
import { RESTORED_TRUST, restoredTrustMarker } from '#ca'
import { RestoreReport, TrustSecret } from '#codec'
import { type DraftTableName, federationTrustRecordKey, type RestoreDraft } from '#state'
import type { ReceivedSnapshot } from './received-snapshot.ts'
import { mergeAcls } from './restore-acls.ts'
import { keepVirtualIpPosition, mergeAddresses } from './restore-addresses.ts'
import { mergePeerings } from './restore-peerings.ts'
import { chooseTrust, describeLiveTrust, hasOtherOrigin, holdsReplicas, reportLine } from './restore-trust.ts'
import type { RestoreMode } from './snapshot-call.ts'

/**
 * - `data`: rolled back, as KV data is.
 * - `trust`: kept, including writes during the restore.
 * - `observed`: kept. A write during the restore may be lost, and its writer repeats it.
 * - `peering`: kept even with the snapshot's trust (restore-peerings.ts).
 * - A function merges the table, and returns lines for the report.
 */
type Rule = 'data' | 'trust' | 'observed' | 'peering' | typeof mergeAcls

/** A new table does not compile until it has a rule. */
const RULES: Readonly<Record<DraftTableName, Rule>> = {
  federationTrust: 'trust',
  trustSecrets: 'trust',
  caRoots: 'trust',
  caAuthority: 'trust',
  followedPrimary: 'trust',
  dataSet: 'trust',
  peerings: 'peering',
  peeringSecrets: 'peering',
  peeringStreams: 'peering',
  importedServices: 'peering',
  memberReports: 'observed',
  replicationTerm: 'observed',
  federationStates: 'observed',
  federatedServices: 'observed',
  controllerLeases: 'observed',
  absentExports: 'observed',
  resolvedHosts: 'observed',
  aclTokens: mergeAcls,
  aclPolicies: mergeAcls,
  aclRoles: mergeAcls,
  aclAuthMethods: mergeAcls,
  aclBindingRules: mergeAcls,
  aclMeta: mergeAcls,
  configEntries: mergeConfigEntries,
  intentionBlocks: mergeBlocks,
  nodes: mergeAddresses,
  services: mergeAddresses,
  checks: mergeAddresses,
  virtualAddresses: mergeAddresses,
  reservedVirtualIps: mergeAddresses,
  coordinates: 'data',
  localEntries: 'data',
  localIntentions: 'data',
  autopilot: 'data',
  sessions: 'data',
  sessionRenewals: 'data',
  lockDelays: 'data',
  preparedQueries: 'data',
  // With the instances and records, which could not be removed without their cluster's name.
  kubernetesClusters: 'data',
  kubernetesServices: 'data',
  namespacePolicies: 'data',
  kubernetesGateways: 'data',
  kubernetesRoutes: 'data',
  multiClusterSettings: 'data',
  serviceExports: 'data',
}

/** In a secondary, a newer deny of the primary would otherwise lapse until replication has caught up. */
function mergeConfigEntries(draft: RestoreDraft): readonly string[] {
  if (!holdsReplicas(draft.live)) return []
  draft.relyOn('configEntries')
  return draft.keep('configEntries').length === 0 ? [] : ["the replicas of the primary's config entries"]
}

function mergeBlocks(draft: RestoreDraft): readonly string[] {
  const pairs = draft.keep('intentionBlocks').map((each) => `${each.SourceName} => ${each.DestinationName}`)
  return reportLine('blocks that were set or lifted', pairs)
}

// The cast is safe, because RULES has no other keys.
const tablesWith = (rule: Rule) => (Object.keys(RULES) as DraftTableName[]).filter((name) => RULES[name] === rule)

/** The other datacenters of the federation ignore gossip outside TLS, whatever this one restores. */
function keepTlsGossip(draft: RestoreDraft): void {
  const [live, saved] = [draft.live.federationTrust(), draft.saved.federationTrust()]
  if (live?.RequiresTlsGossip && saved?.Lineage === live.Lineage && !saved.RequiresTlsGossip)
    draft.set('federationTrust', federationTrustRecordKey, { ...saved, RequiresTlsGossip: true })
}

/** Puts the live trust into a draft, unless the snapshot's is to replace it. */
export function mergeRestore(
  draft: RestoreDraft,
  { rollbackTrust, rollbackTokens }: RestoreMode,
  { lostVirtualIps, isOfThisStore }: ReceivedSnapshot,
): RestoreReport {
  // Only then was everything that the snapshot has, and the store lacks, deleted rather than lost.
  const continuesSnapshot = isOfThisStore && !hasOtherOrigin(draft)
  keepVirtualIpPosition(draft, lostVirtualIps)
  // The controllers that run now keep their leases, even if the snapshot's trust applies.
  draft.keep('controllerLeases')
  // A snapshot's addresses may belong to someone else by now.
  draft.keep('resolvedHosts')
  const Trust = rollbackTrust ? 'rollback' : chooseTrust(draft, continuesSnapshot)
  const peerings = mergePeerings(draft)
  // No restore lifts a block. With the snapshot's trust, its blocks apply too.
  draft.relyOn('intentionBlocks')
  if (Trust !== 'live') draft.keep('intentionBlocks', (_, found) => found !== 'saved')
  const SecretValue = Trust !== 'live' && restoredTrustMarker(draft.saved)
  if (SecretValue) draft.set('trustSecrets', RESTORED_TRUST, TrustSecret.of({ Name: RESTORED_TRUST, SecretValue }))
  if (Trust !== 'live') keepTlsGossip(draft)
  if (Trust === 'rollback') return RestoreReport.of({ Trust, Discarded: describeLiveTrust(draft) })
  draft.relyOn(...tablesWith('trust'))
  if (Trust !== 'live') return RestoreReport.of({ Trust })
  for (const name of [...tablesWith('trust'), ...tablesWith('observed')]) draft.keep(name)
  const options = { keepsAccess: continuesSnapshot && !rollbackTokens }
  const merged = [...new Set(Object.values(RULES))].flatMap((rule) =>
    typeof rule === 'function' ? rule(draft, options) : [],
  )
  return RestoreReport.of({ Trust, Kept: [...describeLiveTrust(draft), ...merged, ...peerings] })
}
