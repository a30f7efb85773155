/**
 * The list of a service's instances, sorted by health, worst first.
 */
import { Fragment } from 'preact'
import { useMemo } from 'preact/hooks'
import { useDatacenters } from '../federation/federation.ts'
import { compareHealthWorstFirst, HEALTH_LABELS, HealthIcon, healthOfCheckCounts } from '../parts/health.tsx'
import { formatCountOfTotal, Notice, QueryResultView } from '../parts/parts.tsx'
import { InstanceName, instanceDisplayName, nodeDisplayName } from '../parts/pods.tsx'
import { pageUrl } from '../parts/router.ts'
import { RowList } from '../parts/rows.tsx'
import { type ListFilter, NothingFound, SearchBar, searchText, selectedFilterValue } from '../parts/search.tsx'
import { useLiveQuery } from '../server/live.ts'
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

export function ServiceInstanceList({ datacenter, service }: InstancesProps) {
  const live = useLiveQuery<readonly InstanceSummary[]>(apiPath(datacenter, '/v1/internal/summary/instances', service))
  return (
    <QueryResultView
      live={live}
      needs={`service:read on ${service}, and node:read`}
      isEmpty={(instances) => instances.length === 0}
      empty={
        <Notice title={`No instances in ${datacenter}`}>
          <LinksToOtherDatacenters datacenter={datacenter} service={service} />
        </Notice>
      }
    >
      {(instances) => <List datacenter={datacenter} service={service} instances={instances} />}
    </QueryResultView>
  )
}

/** Links to the other datacenters where the service runs. */
export function LinksToOtherDatacenters({ datacenter, service }: InstancesProps) {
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
          <a href={pageUrl(name, 'services', service)}>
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
          [ID, instanceDisplayName(ID, Pod), Node, Address].some((each) => each.toLowerCase().includes(text)),
        )
        .sort(
          (left, right) =>
            compareHealthWorstFirst(healthOfCheckCounts(left), healthOfCheckCounts(right)) ||
            (instanceDisplayName(left.ID, left.Pod) < instanceDisplayName(right.ID, right.Pod) ? -1 : 1),
        ),
    [instances, text, health],
  )
  return (
    <>
      {instances.length > MAX_WITHOUT_SEARCH && (
        <SearchBar label="Search by name, node or address" choices={[HEALTH]} />
      )}
      {instances.length > MAX_WITHOUT_SEARCH && (
        <p class="soft" role="status">
          {formatCountOfTotal(shown.length, instances.length, 'instance')}
        </p>
      )}
      {shown.length === 0 && <NothingFound />}
      <RowList label="Instances" items={shown} keyOf={({ Node, ID }) => `${Node}/${ID}`}>
        {(instance) => {
          const { ID, Pod, Node, IsSyntheticNode, Address, Port, Failing } = instance
          return (
            <a href={pageUrl(datacenter, 'services', service, 'instances', Node, ID)}>
              <HealthIcon health={healthOfCheckCounts(instance)} />
              <InstanceName id={ID} pod={Pod} />
              <span class="notes soft">
                on <bdi>{nodeDisplayName(Node, IsSyntheticNode)}</bdi>
              </span>
              {Failing.length > 0 && (
                <span class={`count ${instance.ChecksCritical > 0 ? 'wrong' : 'doubtful'}`}>{Failing.join(', ')}</span>
              )}
              <span class="count address">{formatHostPort(Address, Port)}</span>
            </a>
          )
        }}
      </RowList>
    </>
  )
}

/** Formats a host and optional port as in a URL. */
export function formatHostPort(host: string, port: number): string {
  const written = host.includes(':') ? `[${host}]` : host
  return port > 0 ? `${written}:${port}` : written
}
