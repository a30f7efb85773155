/**
 * The list of a service's instances, sorted by health, worst first.
 */
import { Fragment } from 'preact'
import { useMemo } from 'preact/hooks'
import { useDatacenters } from '../federation/federation.ts'
import { HEALTH_LABELS, HealthMark, healthOfCheckCounts, worstFirst } from '../parts/health.tsx'
import { countOfTotal, Notice, QueryResult } from '../parts/parts.tsx'
import { InstanceName, instanceLabel, nodeLabel } from '../parts/pods.tsx'
import { pathTo } from '../parts/router.ts'
import { Rows } from '../parts/rows.tsx'
import { type ListFilter, NothingFound, Search, searchText, selectedFilterValue } from '../parts/search.tsx'
import { useLive } from '../server/live.ts'
import { apiPath } from '../server/request.ts'
import type { InstanceSummary } from '../server/responses.ts'
import { targetHealthText, useTargetHealth } from './target-health.ts'

const HEALTH: ListFilter = { name: 'health', label: 'Health', options: { any: 'any', ...HEALTH_LABELS } }
/** Lists up to this length have no search field. */
const MAX_WITHOUT_SEARCH = 5

interface InstancesProps {
  readonly datacenter: string
  readonly service: string
}

export function Instances({ datacenter, service }: InstancesProps) {
  const live = useLive<readonly InstanceSummary[]>(apiPath(datacenter, '/v1/internal/summary/instances', service))
  return (
    <QueryResult
      live={live}
      needs={`service:read on ${service}, and node:read`}
      isEmpty={(instances) => instances.length === 0}
      empty={
        <Notice title={`No instances in ${datacenter}`}>
          <OtherDatacenters datacenter={datacenter} service={service} />
        </Notice>
      }
    >
      {(instances) => <List datacenter={datacenter} service={service} instances={instances} />}
    </QueryResult>
  )
}

/** Links to the other datacenters where the service runs. */
export function OtherDatacenters({ datacenter, service }: InstancesProps) {
  const others = useDatacenters().filter((name) => name !== datacenter)
  const reachOf = useTargetHealth(others.map((name) => ({ Service: service, Datacenter: name })))
  const all = others.map((name) => ({ name, reach: reachOf({ Service: service, Datacenter: name }) }))
  const running = all.filter(({ reach }) => reach !== undefined && reach.all > 0)
  const unknown = all.filter(({ reach }) => reach === undefined)
  const shown = running.length > 0 ? running : unknown
  if (others.length === 0) return null
  if (shown.length === 0) return <p>The service does not run in any other datacenter either.</p>
  return (
    <p>
      {running.length > 0 ? 'It runs in ' : 'Check for instances in '}
      {shown.map(({ name, reach }, index) => (
        <Fragment key={name}>
          {index > 0 && ', '}
          <a href={pathTo(name, 'services', service)}>
            <bdi>{name}</bdi>
          </a>
          {reach !== undefined && ` (${targetHealthText(reach)})`}
        </Fragment>
      ))}
    </p>
  )
}

function List({ datacenter, service, instances }: InstancesProps & { readonly instances: readonly InstanceSummary[] }) {
  const text = searchText()
  const health = selectedFilterValue(HEALTH)
  const shown = useMemo(
    () =>
      instances
        .filter((instance) => health === 'any' || healthOfCheckCounts(instance) === health)
        .filter(({ ID, Pod, Node, Address }) =>
          [ID, instanceLabel(ID, Pod), Node, Address].some((each) => each.toLowerCase().includes(text)),
        )
        .sort(
          (left, right) =>
            worstFirst(healthOfCheckCounts(left), healthOfCheckCounts(right)) ||
            (instanceLabel(left.ID, left.Pod) < instanceLabel(right.ID, right.Pod) ? -1 : 1),
        ),
    [instances, text, health],
  )
  return (
    <>
      {instances.length > MAX_WITHOUT_SEARCH && <Search label="Search by name, node or address" choices={[HEALTH]} />}
      {instances.length > MAX_WITHOUT_SEARCH && (
        <p class="soft" role="status">
          {countOfTotal(shown.length, instances.length, 'instance')}
        </p>
      )}
      {shown.length === 0 && <NothingFound />}
      <Rows label="Instances" items={shown} keyOf={({ Node, ID }) => `${Node}/${ID}`}>
        {(instance) => {
          const { ID, Pod, Node, IsSyntheticNode, Address, Port, Failing } = instance
          return (
            <a href={pathTo(datacenter, 'services', service, 'instances', Node, ID)}>
              <HealthMark health={healthOfCheckCounts(instance)} />
              <InstanceName id={ID} pod={Pod} />
              <span class="notes soft">
                on <bdi>{nodeLabel(Node, IsSyntheticNode)}</bdi>
              </span>
              {Failing.length > 0 && (
                <span class={`count ${instance.ChecksCritical > 0 ? 'wrong' : 'doubtful'}`}>{Failing.join(', ')}</span>
              )}
              <span class="count address">{hostPort(Address, Port)}</span>
            </a>
          )
        }}
      </Rows>
    </>
  )
}

/** Formats a host and optional port as in a URL. */
export function hostPort(host: string, port: number): string {
  const written = host.includes(':') ? `[${host}]` : host
  return port > 0 ? `${written}:${port}` : written
}
