/**
 * The routing tab: a service's discovery chain as a left-to-right diagram, with links to the config entries that define
 * each step.
 */
import { Fragment } from 'preact'
import { type ConnectorLine, ConnectorLines } from '../parts/curves.tsx'
import { HealthIcon } from '../parts/health.tsx'
import { Notice, pluralize, QueryResultView } from '../parts/parts.tsx'
import { pageUrl } from '../parts/router.ts'
import { useLiveQuery } from '../server/live.ts'
import { apiPath } from '../server/request.ts'
import type { ChainTarget, DiscoveryChain } from '../server/responses.ts'
import { type ChainStep, type ColumnCrossingLine, layOutChainColumns } from './chain.ts'
import { LinksToOtherDatacenters } from './instances.tsx'
import { type TargetHealth, targetHealthText, useTargetHealth } from './target-health.ts'

interface RoutingProps {
  readonly datacenter: string
  readonly service: string
}

/** Draws the discovery chain if any config entry affects it. */
export function ServiceRoutingTab({ datacenter, service }: RoutingProps) {
  const live = useLiveQuery<{ readonly Chain: DiscoveryChain }>(apiPath(datacenter, '/v1/discovery-chain', service))
  return (
    <QueryResultView
      live={live}
      needs={`service:read on ${service}`}
      isEmpty={({ Chain }) => Chain.Default === true}
      empty={<Unrouted datacenter={datacenter} service={service} />}
    >
      {({ Chain }) => <Routed datacenter={datacenter} chain={Chain} />}
    </QueryResultView>
  )
}

/** Describes the default routing of a service without config entries. */
function Unrouted({ datacenter, service }: RoutingProps) {
  const target = { Service: service, Datacenter: datacenter }
  const reach = useTargetHealth([target])(target)
  const isLost = reach?.healthy === 0
  const found = reach === undefined ? 'the healthy instances' : pluralize(reach.healthy, 'healthy instance')
  return (
    <Notice
      title={
        isLost ? `Requests fail: ${datacenter} has no healthy instance` : `Requests go to ${found} in ${datacenter}`
      }
    >
      {isLost && <LinksToOtherDatacenters datacenter={datacenter} service={service} />}
      <p>
        A <a href={pageUrl(datacenter, 'config')}>config entry</a> can route requests by path, split them between
        versions, or fail over to another datacenter when no local instance is healthy.
      </p>
    </Notice>
  )
}

function Routed({ datacenter, chain }: Omit<ChainProps, 'reachOf'>) {
  return (
    <DiscoveryChainDiagram
      datacenter={datacenter}
      chain={chain}
      reachOf={useTargetHealth(Object.values(chain.Targets))}
    />
  )
}

/** Sizes in pixels; they must match the style sheet. */
const [HEAD_PX, BRANCH_PX, LANE_PX, BETWEEN_PX] = [44, 34, 8, 16]
const GAP_PX = 72

interface ChainProps {
  readonly datacenter: string
  readonly chain: DiscoveryChain
  /** Returns a target's instance health, if known. */
  readonly reachOf: (target: ChainTarget) => TargetHealth | undefined
}

export function DiscoveryChainDiagram({ datacenter, chain, reachOf }: ChainProps) {
  const columns = layOutChainColumns(chain)
  const heights = columns.map((items) => items.reduce((sum, item) => sum + heightOf(item) + BETWEEN_PX, -BETWEEN_PX))
  const height = Math.max(...heights)
  const placed = columns.map((items, index) => {
    let top = (height - (heights[index] ?? 0)) / 2
    return items.map((item) => {
      const at = top
      top += heightOf(item) + BETWEEN_PX
      return { item, top: at }
    })
  })
  const names = new Map(columns.flat().flatMap((item) => (item.branches ? [[item.id, nameOf(item)] as const] : [])))
  return (
    <div class="chain">
      {placed.map((items, index) => (
        <Fragment key={index}>
          {index > 0 && (
            <ConnectorLines
              width={GAP_PX}
              height={height}
              bend={[0, GAP_PX]}
              lines={linesTo(items, placed[index - 1] ?? [])}
            />
          )}
          <ul>
            {items.map(({ item }) =>
              item.branches ? (
                <StepCard key={item.id} datacenter={datacenter} step={item} names={names} reachOf={reachOf} />
              ) : (
                <li key={item.id} class="lane" aria-hidden="true" />
              ),
            )}
          </ul>
        </Fragment>
      ))}
    </div>
  )
}

/**
 * The label of a discovery chain step, as shown on the branches that point to it. A resolver's label includes its first
 * target.
 */
function nameOf({ type, name, branches }: ChainStep): string {
  return type === 'resolver' ? `${name} ${branches[0]?.text ?? ''}` : name
}

interface Placed {
  readonly item: ChainStep | ColumnCrossingLine
  readonly top: number
}

function heightOf({ branches }: ChainStep | ColumnCrossingLine): number {
  return branches === undefined ? LANE_PX : HEAD_PX + branches.length * BRANCH_PX
}

/** The lines from the branches of one column to the steps of the next. */
function linesTo(items: readonly Placed[], before: readonly Placed[]): readonly ConnectorLine[] {
  const entryOf = (id: string | undefined) => {
    const found = items.find(({ item }) => item.id === id)
    return found && found.top + (found.item.branches ? HEAD_PX : LANE_PX) / 2
  }
  return before.flatMap(({ item, top }) => {
    const exits = item.branches?.map(({ to }, index) => ({ to, from: top + HEAD_PX + (index + 0.5) * BRANCH_PX }))
    return (exits ?? [{ to: item.id, from: top + LANE_PX / 2 }]).flatMap(({ to: id, from }) => {
      const to = entryOf(id)
      return to === undefined ? [] : [{ from, to }]
    })
  })
}

const TITLES = { router: 'Router', splitter: 'Splitter', resolver: 'Resolver' } as const

interface StepCardProps extends Pick<ChainProps, 'datacenter' | 'reachOf'> {
  readonly step: ChainStep
  /** Step labels by ID. */
  readonly names: ReadonlyMap<string, string>
}

function StepCard({ datacenter, step: { type, name, hasEntry, branches }, names, reachOf }: StepCardProps) {
  const reaches = branches.map(({ target }) => target && reachOf(target))
  return (
    <li class="step">
      <h3>
        <bdi class="name">{name}</bdi>
        {hasEntry ? (
          <a href={pageUrl(datacenter, 'config', `service-${type}`, name)}>
            {TITLES[type]}
            <span class="unseen"> of {name}</span>
          </a>
        ) : (
          <span class="soft">by default</span>
        )}
      </h3>
      <ol>
        {branches.map(({ text, to = '' }, index) => (
          <li key={index} title={text}>
            <bdi>{text}</bdi>
            {names.has(to) && <span class="leads"> → {names.get(to)}</span>}
            <TargetStatus reaches={reaches.slice(0, index + 1)} />
          </li>
        ))}
      </ol>
    </li>
  )
}

/**
 * Shows the instance health of a branch's target.
 * @param props.reaches - the health of each higher-priority target, followed by the health of this branch's target
 */
function TargetStatus({ reaches }: { readonly reaches: readonly (TargetHealth | undefined)[] }) {
  const reach = reaches.at(-1)
  if (reach === undefined) return null
  // Traffic goes to the first target with a healthy instance. Later targets are standbys, so their health is not
  // flagged.
  const isTried = reaches.slice(0, -1).every((before) => before?.healthy === 0)
  const words = targetHealthText(reach)
  return isTried ? (
    <HealthIcon health={reach.healthy > 0 ? 'passing' : 'critical'} words={words} />
  ) : (
    <span class="soft">{words}</span>
  )
}
