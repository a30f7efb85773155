/**
 * The datacenters that should be reachable. They come from the store, because gossip forgets a failed datacenter when
 * this server restarts.
 */
import { activeFederationMembers, isFormerFederationMember } from '#ca'
import type { ReadTx } from '#state'

/** Lists the members, except those whose operator has shut them down with `hanse leave`. */
export function readExpectedDatacenters(tx: ReadTx): readonly string[] {
  const trust = tx.federationTrust()
  const members = activeFederationMembers(trust)
  const absent = new Set(members.filter(({ Absent }) => Absent).map(({ Datacenter }) => Datacenter))
  // Under a Consul primary there is no trust record, only federation states.
  return [...members, ...tx.federationStates.all()]
    .map(({ Datacenter }) => Datacenter)
    .filter((name) => !absent.has(name) && !isFormerFederationMember(trust, name))
}
