/**
 * Gives the share of a split without a ready instance to the splitter's other splits. Pure.
 *
 * Only the weights of an upstream's chain change, which every data plane reads for each request. The clusters and the
 * weights for L4 connections, which are part of a listener, stay.
 */
import type { CompiledDiscoveryChain, DiscoverySplit } from '#codec'
import type { ResolvedCluster, ResolvedTarget } from './types.ts'
import { hasLambdaEndpoints } from './unavailable.ts'
import { scaleWeights } from './weights.ts'

/** As in kube-proxy, terminating pods get calls only if nothing else can. */
const RANKS = { none: 0, terminating: 1, readyOrUnknown: 2 } as const

function rankOf({ Pending, Gateway, Peer, Remote, Endpoints }: ResolvedTarget, isHidden: boolean): number {
  if (Pending || isHidden) return RANKS.readyOrUnknown
  // The peer does not export the service, or has no healthy instance of it.
  if (Peer) return Remote && !Remote.Instances ? RANKS.readyOrUnknown : RANKS.none
  if (Gateway !== 'none') {
    if (Remote?.Instances?.length !== 0) return RANKS.readyOrUnknown
    return Remote.IsDown ? RANKS.none : RANKS.terminating
  }
  if (Endpoints.some(({ Healthy, Terminating }) => Healthy && !Terminating)) return RANKS.readyOrUnknown
  return Endpoints.some(({ Terminating }) => Terminating) ? RANKS.terminating : RANKS.none
}

const splitId = (splitter: string, index: number) => `${index} ${splitter}`

/**
 * Returns the IDs of the splits that give their share away. At least one split with weight keeps its own.
 *
 * @param clusters - by resolver node
 * @param isHidden - whether ACLs may hide instances of a target
 */
export function findUnreadySplits(
  chain: CompiledDiscoveryChain,
  clusters: ReadonlyMap<string, ResolvedCluster>,
  isHidden: (targetId: string) => boolean,
): readonly string[] {
  if (hasLambdaEndpoints(chain)) return []
  const rankOfNode = (node: string) =>
    Math.max(RANKS.none, ...(clusters.get(node)?.Targets ?? []).map((each) => rankOf(each, isHidden(each.TargetID))))
  return Object.entries(chain.Nodes ?? {}).flatMap(([key, node]) => {
    const weighted = (node?.Splits ?? []).flatMap((split, index) =>
      split && split.Weight > 0 ? { index, rank: rankOfNode(split.NextNode) } : [],
    )
    const best = Math.max(...weighted.map(({ rank }) => rank))
    return weighted.filter(({ rank }) => rank < best).map(({ index }) => splitId(key, index))
  })
}

/** Returns the chain in which the other splits have the shares of those that findUnreadySplits() has returned. */
export function withoutUnreadySplits(chain: CompiledDiscoveryChain, ids: readonly string[]): CompiledDiscoveryChain {
  if (ids.length === 0) return chain
  const unready = new Set(ids)
  const nodes = Object.entries(chain.Nodes ?? {}).map(([key, node]) => {
    if (!node?.Splits) return [key, node] as const
    return [key, { ...node, Splits: reassign(node.Splits, (index) => unready.has(splitId(key, index))) }] as const
  })
  return { ...chain, Nodes: Object.fromEntries(nodes) }
}

const hundredths = ({ Weight }: DiscoverySplit) => Math.round(Weight * 100)

/**
 * Fills the place of each unready split with parts of the others. A hash selects a position in the list, so the users
 * of the other splits keep their version. The unready split stays with weight 0, because its hash policy may be the
 * only one.
 */
function reassign(all: readonly (DiscoverySplit | null)[], isUnready: (index: number) => boolean): DiscoverySplit[] {
  const splits = all.flatMap((split, index) => (split ? { split, gives: isUnready(index) } : []))
  const takers = splits.filter(({ split, gives }) => !gives && split.Weight > 0).map(({ split }) => split)
  const freed = splits.reduce((sum, { split, gives }) => sum + (gives ? hundredths(split) : 0), 0)
  const owed = [...scaleWeights(takers.map(hundredths), freed)]
  let next = 0
  return splits.flatMap(({ split, gives }) => {
    if (!gives) return split
    const parts = [{ ...split, Weight: 0 }]
    for (let left = hundredths(split); left > 0 && next < takers.length;) {
      const part = Math.min(left, owed[next]!)
      if (part > 0) parts.push({ ...takers[next]!, Weight: part / 100 })
      left -= part
      owed[next]! -= part
      if (owed[next] === 0) next++
    }
    return parts
  })
}
