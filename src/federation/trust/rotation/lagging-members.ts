/**
 * Finds the members that a rotation must wait for because they have not applied the latest trust record. Consul and
 * unsupported releases send no reports and are ignored here: each rotation target handles them separately.
 */
import type { BlockingDatacenter } from '#codec'
import { membersToWaitFor } from '../blocking-datacenters.ts'
import type { TrustCore } from '../trust-core.ts'

/** Returns the members that have not applied the current trust record. */
export function membersWithStaleTrustRecord(core: TrustCore): readonly BlockingDatacenter[] {
  const silent = new Set(core.unsupportedMembers().map(({ Datacenter }) => Datacenter))
  return core.waitingForVersion(core.requireRecord()).filter(({ Datacenter }) => !silent.has(Datacenter))
}

/** Like membersWithStaleTrustRecord(), but also waits for the controllers to update their Kubernetes Secrets. */
export function membersWithStaleSecrets(core: TrustCore): readonly BlockingDatacenter[] {
  const behind = membersWithStaleTrustRecord(core)
  if (behind.length > 0) return behind
  return membersToWaitFor(core.record()).flatMap(({ Datacenter }) => {
    const stale = core.reportOf(Datacenter)?.StaleSecrets ?? []
    return stale.length === 0 ? [] : [{ Datacenter, Reason: `Kubernetes Secrets are out of date: ${stale.join(', ')}` }]
  })
}
