/**
 * Round-trip times from a node to the other nodes in its datacenter, estimated from network coordinates.
 */
import { useMemo } from 'preact/hooks'
import { type Coordinate, coordinateRttMs } from '../federation/round-trip.ts'
import { Notice, QueryResultView } from '../parts/parts.tsx'
import { pageUrl } from '../parts/router.ts'
import { RowList } from '../parts/rows.tsx'
import { formatMilliseconds } from '../parts/units.tsx'
import { useLiveQuery } from '../server/live.ts'
import { apiPath } from '../server/request.ts'

export interface NodeCoordinate {
  readonly Node: string
  readonly Coord: Coordinate
}

interface RoundTripsProps {
  readonly datacenter: string
  readonly node: string
}

export function NodeRoundTripTimes({ datacenter, node }: RoundTripsProps) {
  const live = useLiveQuery<readonly NodeCoordinate[]>(apiPath(datacenter, '/v1/coordinate/nodes'))
  return (
    <QueryResultView
      live={live}
      needs="node:read"
      isEmpty={(all) => !all.some(({ Node }) => Node === node) || all.every(({ Node }) => Node === node)}
      empty={
        <Notice title="No round-trip times yet">
          <p>
            Round-trip times are measured by gossip between agents, so they require an agent on this node and on at
            least one other.
          </p>
        </Notice>
      }
    >
      {(all) => <RoundTripChart datacenter={datacenter} node={node} all={all} />}
    </QueryResultView>
  )
}

/** Plots the times on an axis, shows the minimum, median and maximum, and lists all nodes. */
export function RoundTripChart({
  datacenter,
  node,
  all,
}: RoundTripsProps & { readonly all: readonly NodeCoordinate[] }) {
  const times = useMemo(() => {
    const own = all.find(({ Node }) => Node === node)
    return all
      .filter((other) => own !== undefined && other.Node !== node)
      .map((other) => ({ name: other.Node, ms: own === undefined ? 0 : coordinateRttMs(own.Coord, other.Coord) }))
      .sort((left, right) => left.ms - right.ms)
  }, [all, node])
  const msAt = (part: number) => times[Math.floor(part * (times.length - 1))]?.ms ?? 0
  const farthest = msAt(1)
  const x = (ms: number) => (farthest === 0 ? 0 : (ms / farthest) * 1_000).toFixed(1)
  return (
    <>
      <div class="card times">
        <dl>
          {Object.entries({ Nearest: msAt(0), Median: msAt(0.5), Farthest: farthest }).map(([name, ms]) => (
            <div key={name}>
              <dt>{name}</dt>
              <dd>{formatMilliseconds(ms)}</dd>
            </div>
          ))}
        </dl>
        <svg viewBox="0 0 1000 40" preserveAspectRatio="none" aria-hidden="true">
          <path class="axis" d="M0 39H1000" />
          <path d={times.map(({ ms }) => `M${x(ms)} 14V38`).join('')} />
          <path class="median" d={`M${x(msAt(0.5))} 2V38`} />
        </svg>
        <p class="soft scale" aria-hidden="true">
          <span>0 ms</span>
          <span>{formatMilliseconds(farthest)}</span>
        </p>
      </div>
      <RowList label="Round-trip times" items={times} keyOf={({ name }) => name}>
        {({ name, ms }) => (
          <a href={pageUrl(datacenter, 'nodes', name, 'round-trip-time')}>
            <bdi class="name">{name}</bdi>
            <span class="count">{formatMilliseconds(ms)}</span>
          </a>
        )}
      </RowList>
    </>
  )
}
