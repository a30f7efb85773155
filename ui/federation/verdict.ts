/**
 * Summarizes the broken links between datacenters in one sentence.
 */
import type { DatacenterStatusReport } from './federation.ts'

/** A broken direction of a link: source and destination. */
type Broken = readonly [string, string]

/** Describes the broken links; undefined if all responding datacenters can reach each other. */
export function describeBrokenLinks(views: readonly DatacenterStatusReport[]): string | undefined {
  const responding = views.filter(({ live: { error } }) => error === undefined)
  const broken = responding.flatMap(({ from, live: { value } }) =>
    (value?.Datacenters ?? [])
      .filter(({ RPC, State }) => !RPC.OK && State !== 'unknown')
      .map(({ Name }): Broken => [from, Name]),
  )
  const [first] = broken
  if (first === undefined) return undefined
  const [from, to] = first
  if (broken.length === 1) return `${from} cannot reach ${to}`
  const links = new Set(broken.map((ends) => ends.toSorted().join()))
  if (links.size === 1) return `${from} and ${to} cannot reach each other`
  if (broken.every(([, other]) => other === to)) {
    const isAlone = responding.every((view) => view.from === to || broken.some(([one]) => one === view.from))
    return isAlone ? `No datacenter can reach ${to}` : `${broken.length} datacenters cannot reach ${to}`
  }
  const common = first.find((name) => broken.every((ends) => ends.includes(name)))
  if (common === undefined) return `${links.size} links between datacenters are broken`
  return links.size === views.length - 1
    ? `${common} is cut off from all other datacenters`
    : `${common} is cut off from ${links.size} datacenters`
}
