/**
 * Whether a datacenter has got the tokens and entries that it begins with. From then on what is missing was removed by its user, and
 * must not come back.
 */
import { existsSync, lstatSync, readFileSync, writeFileSync } from 'node:fs'
import { filesOf } from './datacenter-files.ts'
import { localError } from './errors.ts'
import { type DatacenterPlan, serversOf } from './plan.ts'

function isMarked(plan: DatacenterPlan): boolean {
  const files = filesOf(plan)
  // Earlier releases left no marker, but wrote these files only after that point.
  return existsSync(files.seeded) || existsSync(plan.primary ? files.secret : files.log('mesh-gateway'))
}

/** Notes that the first start has made all that the datacenter begins with. */
export function markSeeded(plan: DatacenterPlan): void {
  writeFileSync(filesOf(plan).seeded, '')
}

/** Whether all servers of a datacenter begin without data. Those behind a link, or in a place of the user's, may only be out of reach. */
export function isEmptied(plan: DatacenterPlan): boolean {
  return serversOf(plan).every((_, position) => {
    const { config, data } = filesOf(plan).server(position)
    if (lstatSync(data, { throwIfNoEntry: false })) return false
    return !existsSync(config) || readFileSync(config, 'utf8').includes(JSON.stringify(data))
  })
}

/**
 * The datacenters that this start does not seed: none where all data were removed. A secondary's alone count for nothing here, since
 * the primary keeps all tokens. No file says that seeding is due again, because it would say so of old data that are put back, too.
 *
 * @throws UP_PRIMARY_EMPTIED where only a secondary has data, which it would not give up
 */
export function seededAmong(datacenters: readonly DatacenterPlan[]): readonly DatacenterPlan[] {
  const [primary] = datacenters
  if (primary === undefined || !isMarked(primary) || !isEmptied(primary)) return datacenters.filter(isMarked)
  const other = datacenters.find((plan) => !isEmptied(plan))
  if (other) throw localError('UP_PRIMARY_EMPTIED', { path: primary.directory, other: other.name })
  return []
}
