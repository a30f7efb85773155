/**
 * Adds members to the trust record: the primary itself, and datacenters that join with the federation secret. Pure.
 */
import { type Random, uuid } from '#base'
import { activeMember, activeMembers, isFormerMember, withUpdatedMember } from '#ca'
import { FederationMember, type FederationTrust } from '#codec'

/** Bounds the size of the trust record, which every datacenter stores as one value. */
export const MAX_ACTIVE_MEMBERS = 512
const MAX_REPLICATION_ACCESSORS = 16

export interface RegistrationSources {
  readonly random: Random
  wallMs(): number
}

export function isDatacenterName(name: string): boolean {
  return /^[\w-]{1,64}$/.test(name)
}

function withNewMember(
  trust: FederationTrust,
  Datacenter: string,
  JoinedBy: 'founder' | 'secret',
  sources: RegistrationSources,
): FederationTrust {
  const member = FederationMember.of({
    Datacenter,
    ID: uuid(sources.random),
    Status: 'active',
    JoinedBy,
    JoinedAt: new Date(sources.wallMs()).toISOString(),
    HeldSecret: JoinedBy === 'secret',
  })
  return { ...trust, Members: [...(trust.Members ?? []), member] }
}

/**
 * Sets this datacenter as the primary in the trust record. The record can list a different primary if it was replicated
 * before an operator changed `primary_datacenter`. Returns the same object if nothing changes.
 */
export function withPrimary(trust: FederationTrust, datacenter: string, sources: RegistrationSources): FederationTrust {
  // The primary that `hanse federation promote` has chosen takes precedence over the configuration.
  if (trust.Primary !== datacenter && trust.Promotion !== null) return trust
  const Epoch = trust.Primary === '' ? trust.Epoch : trust.Epoch + 1
  const own = trust.Primary === datacenter ? trust : { ...trust, Primary: datacenter, Epoch }
  return activeMember(own, datacenter) ? own : withNewMember(own, datacenter, 'founder', sources)
}

/**
 * Adds an authenticated datacenter to the trust record as a member, unless it was evicted or has left. Returns the
 * same object if nothing changes.
 *
 * @param accessor - the accessor ID of the replication token that the datacenter has presented, if any
 */
export function withRegisteredMember(
  trust: FederationTrust,
  datacenter: string,
  sources: RegistrationSources,
  accessor = '',
): FederationTrust {
  const member = activeMember(trust, datacenter)
  if (!member) {
    const isFull = activeMembers(trust).length >= MAX_ACTIVE_MEMBERS
    if (isFull || isFormerMember(trust, datacenter) || !isDatacenterName(datacenter)) return trust
    return withRegisteredMember(withNewMember(trust, datacenter, 'secret', sources), datacenter, sources, accessor)
  }
  const known = member.ReplicationAccessors ?? []
  if (accessor === '' || known.includes(accessor)) return trust
  const ReplicationAccessors = [...known, accessor].slice(-MAX_REPLICATION_ACCESSORS)
  return withUpdatedMember(trust, datacenter, (each) => ({ ...each, ReplicationAccessors }))
}
