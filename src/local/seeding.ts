/**
 * Tracks whether a datacenter has been seeded with its initial tokens and config entries. After seeding, anything
 * missing was deleted by the user and must not be recreated.
 */
import { existsSync, lstatSync, readFileSync, writeFileSync } from 'node:fs'
import { datacenterFilePaths } from './datacenter-files.ts'
import { localError } from './errors.ts'
import { type DatacenterPlan, datacenterServers } from './plan.ts'

function isMarked(plan: DatacenterPlan): boolean {
  const files = datacenterFilePaths(plan)
  // Earlier Hanse versions wrote no `seeded` marker. For their data directories, check for a file that those versions
  // created only after seeding.
  return existsSync(files.seeded) || existsSync(plan.primary ? files.secret : files.log('mesh-gateway'))
}

/** Records that the datacenter has been seeded. */
export function markDatacenterSeeded(plan: DatacenterPlan): void {
  writeFileSync(datacenterFilePaths(plan).seeded, '')
}

/**
 * Whether the data of all servers in a datacenter has been deleted. Data behind a symlink or in a custom location never
 * counts as deleted, because it may be only temporarily unavailable.
 */
export function isAllServerDataDeleted(plan: DatacenterPlan): boolean {
  return datacenterServers(plan).every((_, position) => {
    const { config, data } = datacenterFilePaths(plan).server(position)
    if (lstatSync(data, { throwIfNoEntry: false })) return false
    return !existsSync(config) || readFileSync(config, 'utf8').includes(JSON.stringify(data))
  })
}

/**
 * Returns the datacenters that are already seeded and must not be seeded again. If the data of all datacenters was
 * deleted, returns none. Deleting only a secondary's data does not change the result, because the primary has all
 * tokens. The `seeded` marker files are never removed, because the old data might be restored later.
 *
 * @throws UP_PRIMARY_EMPTIED if the primary's data is gone but a secondary still has data. That secondary would refuse
 *   to replicate from the empty primary.
 */
export function seededDatacenters(datacenters: readonly DatacenterPlan[]): readonly DatacenterPlan[] {
  const [primary] = datacenters
  if (primary === undefined || !isMarked(primary) || !isAllServerDataDeleted(primary))
    return datacenters.filter(isMarked)
  const other = datacenters.find((plan) => !isAllServerDataDeleted(plan))
  if (other) throw localError('UP_PRIMARY_EMPTIED', { path: primary.directory, other: other.name })
  return []
}
