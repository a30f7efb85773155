/**
 * The names under which clusters own and share config entries: `dc1` for the cluster that runs the servers, and `dc1/blue`
 * for a named one. The controllers of Consul and of earlier releases take the latter for another datacenter, and so leave
 * its entries alone.
 */

/** Stands for the cluster of an entry that an uninstall has kept. No cluster can have this name. */
const NOBODY = '(none)'

/** Returns the name of a cluster as an owner. */
export const ownerNameOf = ({
  datacenter,
  cluster,
}: {
  readonly datacenter: string
  readonly cluster?: string
}): string => (cluster ? `${datacenter}/${cluster}` : datacenter)

/** Returns the datacenter of an owner. Membership and grants apply to all of its clusters. */
export const datacenterOfOwner = (owner: string): string => owner.split('/', 1)[0] ?? owner

/** Whether an owner is a cluster with external servers. */
export const isNamedOwner = (owner: string): boolean => owner.includes('/')

/** Returns the owner of the entries that an uninstall in a datacenter has kept. */
export const vacantOwnerIn = (datacenter: string): string => ownerNameOf({ datacenter, cluster: NOBODY })

/** Whether an owner is one of `vacantOwnerIn()`. */
export const isVacantOwner = (owner: string): boolean => owner === vacantOwnerIn(datacenterOfOwner(owner))

/**
 * Ranks a cluster: first the one that runs the primary's servers, then the primary's other clusters. A cluster's edit
 * replaces a shared entry only if the owner has a lower rank, so two clusters never undo each other's writes.
 */
export const rankOf = (owner: string, { primaryDatacenter }: { readonly primaryDatacenter: string }): number =>
  Number(datacenterOfOwner(owner) === primaryDatacenter) + Number(owner === primaryDatacenter)

/**
 * Whether a cluster's resource replaces a different entry that the cluster does not own. Without a higher rank, a listed
 * cluster does not adopt: it would undo every edit that has not reached it yet.
 */
export const replacesForeignEntry = (claim: Readonly<Record<'outranks' | 'adopts' | 'isListed', boolean>>): boolean =>
  claim.outranks ? claim.adopts || claim.isListed : claim.adopts && !claim.isListed
