/**
 * Lays out a discovery chain in columns (router, splitters, resolvers), each step with its outgoing branches.
 *
 * A branch that skips a column crosses that column in a lane of its own, so that no line is hidden behind a step.
 */
import type { ChainNode, ChainTarget, DiscoveryChain } from '../server/responses.ts'
import { describeRouteMatch } from '../server/route-match.ts'

/** A step of the chain, and the config entry that defines it. */
export interface ChainStep {
  readonly id: string
  readonly type: ChainNode['Type']
  readonly name: string
  /** False for a default step that has no config entry. */
  readonly hasEntry: boolean
  readonly branches: readonly ChainBranch[]
}

/** An outgoing branch: to the next step, or to a final target. */
export interface ChainBranch {
  readonly text: string
  readonly to?: string
  /** The final target, for a resolver's branch. */
  readonly target?: ChainTarget
}

/** A line that passes through a column on its way to a later step. */
export interface ColumnCrossingLine {
  readonly id: string
  readonly branches?: undefined
}

const ORDER: readonly ChainNode['Type'][] = ['router', 'splitter', 'resolver']

/** Arranges a chain's steps in columns, ordered to minimize crossing lines. */
export function layOutChainColumns(chain: DiscoveryChain): readonly (readonly (ChainStep | ColumnCrossingLine)[])[] {
  const columns: (readonly (ChainStep | ColumnCrossingLine)[])[] = []
  let wanted: readonly string[] = [chain.StartNode]
  for (const type of ORDER) {
    const items = wanted.flatMap((id): readonly (ChainStep | ColumnCrossingLine)[] => {
      const node = chain.Nodes[id]
      if (node === undefined) return []
      return [node.Type === type ? stepOf(chain, id, node) : { id }]
    })
    if (items.every(({ branches }) => branches === undefined)) continue
    columns.push(items)
    wanted = [...new Set(items.flatMap(({ id, branches }) => branches?.map(({ to = '' }) => to) ?? [id]))]
  }
  return columns
}

function stepOf(chain: DiscoveryChain, id: string, node: ChainNode): ChainStep {
  if (node.Type === 'resolver') return resolverOf(chain, id, node)
  const branches =
    node.Type === 'router'
      ? (node.Routes ?? []).map(({ Definition, NextNode }) => ({
          text: describeRouteMatch(Definition?.Match),
          to: NextNode,
        }))
      : (node.Splits ?? []).map(({ Weight, NextNode }) => ({ text: `${Weight} %`, to: NextNode }))
  return { id, type: node.Type, name: node.Name.replace(/\.default\.default$/, ''), hasEntry: true, branches }
}

function resolverOf(chain: DiscoveryChain, id: string, { Name, Resolver }: ChainNode): ChainStep {
  const targets = [Resolver?.Target ?? '', ...(Resolver?.Failover?.Targets ?? [])].flatMap(
    (id) => chain.Targets[id] ?? [],
  )
  const name = targets[0]?.Service ?? Name
  return {
    id,
    type: 'resolver',
    name,
    hasEntry: Resolver?.Default !== true,
    branches: targets.map((target, index) => ({
      text: `${index === 0 ? '' : 'else '}${targetText(target, name)}`,
      target,
    })),
  }
}

/**
 * Describes a discovery chain target by its subset and datacenter. The target's service is included only if it differs
 * from `name`.
 */
function targetText({ Service, ServiceSubset, Datacenter }: ChainTarget, name: string): string {
  const which = [Service === name ? '' : Service, ServiceSubset ?? ''].filter((text) => text !== '')
  return [...which, `in ${Datacenter}`].join(' ')
}
