/**
 * Combines the diagnoses of the clusters among which a call is split. A splitter's leg that is known to have no healthy
 * instance gives its share to the other legs; a backend of a Gateway API route does not.
 */
import type { DiscoveryTarget } from '#codec'
import { routesToInstances } from '#mesh'
import { type ClusterFacts, fetchedValueOr, type PathFacts } from './facts.ts'
import { type HopDiagnosis, warningHop } from './hop.ts'

/** The diagnosis of one cluster. */
export interface LegDiagnosis {
  readonly way: ClusterFacts
  readonly name: string
  readonly hops: readonly HopDiagnosis[]
  /** Set if the leg and its failover targets are known to have no healthy instance: the hop that says why. */
  readonly emptiness: HopDiagnosis | undefined
}

/** Whether proxies learn that a target has no instance. They do not behind Consul's mesh gateways, for example. */
export function isKnownToProxies({ question, gateways }: PathFacts, target: DiscoveryTarget): boolean {
  const { Peer, Datacenter, MeshGateway } = target
  if (Peer !== '' || Datacenter === question.datacenter || MeshGateway.Mode === 'none') return true
  const theirs = fetchedValueOr(gateways, {})[Datacenter] ?? []
  return theirs.length === 0 ? MeshGateway.Mode === '' : routesToInstances(theirs)
}

const sharesOf = (legs: readonly LegDiagnosis[]) => legs.reduce((sum, { way }) => sum + way.share, 0)

/** Returns the hops of all legs, and the clusters that receive calls. A fault of only some legs names their share. */
export function diagnoseSplit(legs: readonly LegDiagnosis[]) {
  const ofSplitter = ({ way }: LegDiagnosis) => legs.filter((other) => other.way.backend === way.backend)
  const heirsOf = (leg: LegDiagnosis) => ofSplitter(leg).filter(({ emptiness }) => !emptiness)
  const used = legs.filter((leg) => !leg.emptiness || heirsOf(leg).length === 0)
  const shareOf = (leg: LegDiagnosis) =>
    leg.emptiness ? leg.way.share : (leg.way.share * sharesOf(ofSplitter(leg))) / sharesOf(heirsOf(leg))
  const isBroken = ({ hops }: LegDiagnosis) => hops.some(({ State, Doubt }) => State === 'broken' && Doubt === '')
  const failsWholly = used.every(isBroken)
  const withShare = (hop: HopDiagnosis) => {
    if (hop.State !== 'broken' || failsWholly) return hop
    const affected = used.filter(({ hops }) => hops.some(({ Text }) => Text === hop.Text))
    if (affected.length === used.length) return hop
    const share = affected.reduce((sum, leg) => sum + shareOf(leg), 0)
    return { ...hop, Text: `for ${Number((100 * share).toFixed(2))}% of the calls, ${hop.Text}` }
  }
  const hops = legs.flatMap((leg) => {
    if (!leg.emptiness || used.includes(leg)) return leg.hops.map(withShare)
    const { Name, Text, Hint, Command, Code, Evidence } = leg.emptiness
    const heirs = heirsOf(leg).map(({ name }) => name)
    const text = `the share of ${leg.name} goes to ${heirs.join(', ')}, because ${Text}`
    return { ...warningHop(Name, text, { Hint, Command, Code }), Evidence }
  })
  return { hops, used: used.map(({ way }) => way) }
}
