/**
 * Whether a datacenter has got the tokens and entries that it begins with. From then on what is missing was removed by its user, and
 * must not come back.
 */
import { existsSync, lstatSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { systemRandom, uuid } from '#base'
import { filesOf } from './datacenter-files.ts'
import { localError } from './errors.ts'
import { type DatacenterPlan, serversOf } from './plan.ts'

/**
 * Says that a datacenter is to be seeded anew. It lies among the primary's new data and repeats their node ID, so it does not count for
 * old data, whether they are put in their place or copied over them.
 */
const dueName = ({ name }: DatacenterPlan) => `first-start-of-${name}`
const NODE_ID = 'node-id'
const dataOf = (primary: DatacenterPlan) => filesOf(primary).server(0).data

/** Whether the first start has made all that the datacenter begins with. */
export function isSeeded(plan: DatacenterPlan, primary: DatacenterPlan): boolean {
  const [due, nodeId] = [dueName(plan), NODE_ID]
    .map((name) => join(dataOf(primary), name))
    .map((path) => existsSync(path) && readFileSync(path, 'utf8'))
  if (due && due === nodeId) return false
  const files = filesOf(plan)
  // Earlier releases left no marker, but wrote these files only after that point.
  return existsSync(files.seeded) || existsSync(plan.primary ? files.secret : files.log('mesh-gateway'))
}

/** Notes that it has. */
export function markSeeded(plan: DatacenterPlan, primary: DatacenterPlan): void {
  writeFileSync(filesOf(plan).seeded, '')
  rmSync(join(dataOf(primary), dueName(plan)), { force: true })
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
 * Makes the next start a first one where the primary's data were removed. Those of a secondary count for nothing here: the primary
 * keeps all tokens.
 *
 * @throws UP_PRIMARY_EMPTIED where a secondary has copies of them, which it would not give up
 */
export function beginAnewIfEmptied(datacenters: readonly DatacenterPlan[]): void {
  const [primary] = datacenters
  if (primary === undefined || !isSeeded(primary, primary) || !isEmptied(primary)) return
  const other = datacenters.find((plan) => !isEmptied(plan))
  if (other) throw localError('UP_PRIMARY_EMPTIED', { path: primary.directory, other: other.name })
  const draft = `${dataOf(primary)}.new`
  mkdirSync(draft, { recursive: true, mode: 0o700 })
  const nodeId = `${uuid(systemRandom)}\n`
  for (const name of [NODE_ID, ...datacenters.map(dueName)])
    writeFileSync(join(draft, name), nodeId, { mode: 0o600, flush: true })
  renameSync(draft, dataOf(primary))
}
