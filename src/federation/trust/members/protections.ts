/**
 * Computes from the trust record which of the federation's security protections are in effect. For each protection that
 * is not, lists the datacenters that block it. Pure.
 */
import { activeFederationMembers } from '#ca'
import { type BlockingDatacenter, type FederationMember, type FederationTrust, SecurityFeatureStatus } from '#codec'
import { type FederationMembersView, membersToWaitFor } from '../blocking-datacenters.ts'
import { membersBlockingIssuerBinding } from '../mesh-ca/issuer-binding.ts'

const DESCRIPTIONS = {
  eviction: 'all datacenters reject an evicted datacenter',
  'datacenter-identity': 'a datacenter can issue certificates only for its own services',
  'least-privilege': 'secondaries have no token with full privileges and cannot read global tokens',
  'server-identity': 'no secondary has ever had the private key of a trusted server CA',
} as const

const UPGRADE = 'run this release of Hanse on all servers of these datacenters'

function protection(
  Name: keyof typeof DESCRIPTIONS,
  PreventedBy: readonly BlockingDatacenter[],
  Remedy: string,
): SecurityFeatureStatus {
  return SecurityFeatureStatus.of({
    Name,
    Description: DESCRIPTIONS[Name],
    InEffect: Remedy === '',
    PreventedBy,
    Remedy,
  })
}

const because = (Reason: string) => (member: FederationMember) => ({ Datacenter: member.Datacenter, Reason })

function identityRemedy({ IssuerBinding }: FederationTrust): string {
  if (IssuerBinding === 'enforced') return ''
  return IssuerBinding === ''
    ? 'run: hanse federation rotate mesh-root'
    : 'wait until all members have replaced their certificates'
}

/**
 * Returns the state of each security protection, for `hanse federation status`.
 * @param view - the members' reports; undefined outside the primary
 */
export function evaluateSecurityFeatures(
  trust: FederationTrust,
  view: FederationMembersView | undefined,
): readonly SecurityFeatureStatus[] {
  const unsupported = membersToWaitFor(trust).flatMap(({ Datacenter, Unsupported: Reason }) =>
    Reason === '' ? [] : [{ Datacenter, Reason }],
  )
  const upgrade = unsupported.length === 0 ? '' : UPGRADE
  const unbound = view && trust.IssuerBinding === 'preparing' ? membersBlockingIssuerBinding(view) : unsupported
  const uninvited = activeFederationMembers(trust)
    .filter(({ Datacenter, JoinedBy }) => Datacenter !== trust.Primary && JoinedBy !== 'invitation')
    .map(because('it has not joined by invitation'))
  const convert = uninvited.length === 0 ? '' : 'make these datacenters rejoin by invitation: hanse federation invite'
  // The CA in the primary's `tls` settings is a shared CA, because the federation secret contains its private key.
  const trustsSharedCa = !trust.ServerCAs?.length || trust.ServerCAs.some(({ Source }) => Source === 'tls')
  const holders = new Map(trust.Members?.filter(({ HeldSecret }) => HeldSecret).map((each) => [each.Datacenter, each]))
  const keyHolders = trustsSharedCa ? [...holders.values()].map(because('it had access to the federation secret')) : []
  return [
    protection('eviction', unsupported, upgrade),
    protection('datacenter-identity', unbound, upgrade || identityRemedy(trust)),
    protection('least-privilege', uninvited, convert),
    protection('server-identity', keyHolders, keyHolders.length === 0 ? '' : 'run: hanse federation rotate server-ca'),
  ]
}

/** Returns all protections as not in effect, for a federation whose primary does not support the trust record. */
export function securityStatusForLegacyPrimary(primary: BlockingDatacenter): readonly SecurityFeatureStatus[] {
  return (Object.keys(DESCRIPTIONS) as (keyof typeof DESCRIPTIONS)[]).map((name) =>
    protection(name, [primary], UPGRADE),
  )
}
