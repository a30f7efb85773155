/**
 * The list page for the services of one or all datacenters.
 */
import { useMemo } from 'preact/hooks'
import { useDatacenters } from '../federation/federation.ts'
import { ANY_NAMESPACE, buildNamespaceFilter, DEFAULT_NAMESPACE, serviceLabel } from '../intentions/namespaces.ts'
import {
  compareHealthWorstFirst,
  FailingCheckCount,
  HEALTH_LABELS,
  HealthIcon,
  healthOfCheckCounts,
} from '../parts/health.tsx'
import { Notice, Page, pluralize, QueryResultView } from '../parts/parts.tsx'
import { pageUrl } from '../parts/router.ts'
import { FilteredRows, type ListFilter, SearchBar, searchText, selectedFilterValue } from '../parts/search.tsx'
import { type LiveQueryState, useLiveQueries } from '../server/live.ts'
import { apiPath } from '../server/request.ts'
import type { ServiceSummary } from '../server/responses.ts'
import { externalSourceLabel, GATEWAY_KIND_LABELS, ServiceBadges } from './service-badges.tsx'
import { ServiceName } from './service-name.tsx'

const WHERE: ListFilter = { name: 'in', label: 'In', options: { one: 'this datacenter', all: 'all datacenters' } }
const HEALTH: ListFilter = { name: 'health', label: 'Health', options: { any: 'any', ...HEALTH_LABELS } }
const KIND: ListFilter = {
  name: 'kind',
  label: 'Kind',
  options: { any: 'any', service: 'Service', ...GATEWAY_KIND_LABELS },
}
const SORT: ListFilter = {
  name: 'sort',
  label: 'Sort',
  options: { health: 'worst first', name: 'by name', instances: 'most instances' },
}
/** The filter value for services without an external source. */
const NO_SOURCE = 'none'

interface Listed extends ServiceSummary {
  readonly datacenter: string
}

type Order = (left: Listed, right: Listed) => number
const byName: Order = (left, right) => (left.Name < right.Name ? -1 : left.Name > right.Name ? 1 : 0)
const ORDERS: Readonly<Record<string, Order>> = {
  health: (left, right) =>
    compareHealthWorstFirst(healthOfCheckCounts(left), healthOfCheckCounts(right)) || byName(left, right),
  name: byName,
  instances: (left, right) => right.InstanceCount - left.InstanceCount || byName(left, right),
}

/** Lists the services. Sidecars have no rows of their own; a service with a sidecar gets a badge instead. */
export function ServicesPage({ datacenter }: { readonly datacenter: string }) {
  const all = useDatacenters()
  const isAll = selectedFilterValue(WHERE) === 'all'
  const names = isAll ? all : [datacenter]
  const paths = names.map((name) => apiPath(name, '/v1/internal/summary/services'))
  const lives = useLiveQueries<readonly ServiceSummary[]>(paths, { polls: isAll })
  const silent = isAll ? names.filter((_, index) => lives[index]?.error !== undefined) : []
  const live = joined(names, lives)
  const source = sourceChoice(live.value ?? [])
  const namespaces = buildNamespaceFilter((live.value ?? []).map(({ Namespace }) => Namespace))
  const choices = [all.length > 1 ? WHERE : undefined, namespaces, HEALTH, KIND, source, SORT].filter(
    (each) => each !== undefined,
  )
  return (
    <Page title="Services" datacenter={datacenter}>
      <SearchBar label="Search by name or tag" choices={choices} />
      {silent.length > 0 && (
        <p class="banner warning" role="alert">
          Data may be stale or missing for {silent.join(', ')}: {lives.find(({ error }) => error)?.error?.message}
        </p>
      )}
      <QueryResultView
        live={live}
        needs="service:read and node:read"
        isEmpty={(services) => services.length === 0}
        empty={
          <Notice title="No services yet">
            <p>
              Register one: <code>hanse services register my-service.json</code>
            </p>
          </Notice>
        }
      >
        {(services) => <List services={services} showsDatacenter={isAll} source={source} namespaces={namespaces} />}
      </QueryResultView>
    </Page>
  )
}

/** Merges the service lists of several datacenters, skipping the lists that have not loaded yet. */
function joined(
  names: readonly string[],
  lives: readonly LiveQueryState<readonly ServiceSummary[]>[],
): LiveQueryState<readonly Listed[]> {
  const values = lives.map(({ value }) => value)
  return useMemo(() => {
    const isPartial = lives.some((live) => live.isPartial)
    const error = lives.find((live) => live.error)?.error
    if (values.every((value) => value === undefined)) return error === undefined ? {} : { error }
    const value = names.flatMap((datacenter, index) =>
      (values[index] ?? [])
        .filter(({ Kind }) => Kind !== 'connect-proxy')
        .map((service) => ({ ...service, datacenter })),
    )
    return names.length === 1 && error !== undefined ? { value, isPartial, error } : { value, isPartial }
  }, [names.join('\n'), ...lives])
}

/** The filter for external sources; undefined if no service has one. */
function sourceChoice(services: readonly Listed[]): ListFilter | undefined {
  const sources = [...new Set(services.flatMap(({ ExternalSources }) => ExternalSources))].sort()
  if (sources.length === 0) return undefined
  const named = Object.fromEntries(sources.map((source) => [source, externalSourceLabel(source)]))
  return { name: 'source', label: 'Source', options: { any: 'any', ...named, [NO_SOURCE]: 'none' } }
}

interface ListProps {
  readonly services: readonly Listed[]
  readonly showsDatacenter: boolean
  readonly source: ListFilter | undefined
  readonly namespaces: ListFilter | undefined
}

function List({ services, showsDatacenter, source: sources, namespaces }: ListProps) {
  const text = searchText()
  const health = selectedFilterValue(HEALTH)
  const kind = selectedFilterValue(KIND)
  const source = sources === undefined ? 'any' : selectedFilterValue(sources)
  const namespace = namespaces === undefined ? ANY_NAMESPACE : selectedFilterValue(namespaces)
  const sort = selectedFilterValue(SORT)
  const shown = useMemo(
    () =>
      services
        .filter((service) => health === 'any' || healthOfCheckCounts(service) === health)
        .filter(({ Kind }) => kind === 'any' || (Kind || 'service') === kind)
        .filter(({ ExternalSources: from }) => source === 'any' || (from.length ? from : [NO_SOURCE]).includes(source))
        .filter(({ Namespace }) => namespace === ANY_NAMESPACE || (Namespace ?? DEFAULT_NAMESPACE) === namespace)
        .filter(({ Name, Namespace, Tags }) =>
          [Name, serviceLabel(Name, Namespace), ...Tags].some((each) => each.toLowerCase().includes(text)),
        )
        .sort(ORDERS[sort]),
    [services, text, health, kind, source, namespace, sort],
  )
  return (
    <FilteredRows
      all={services.length}
      one="service"
      label="Services"
      items={shown}
      keyOf={(service) => `${service.datacenter}/${service.Name}`}
    >
      {(service) => <Row service={service} showsDatacenter={showsDatacenter} />}
    </FilteredRows>
  )
}

function Row({ service, showsDatacenter }: { readonly service: Listed; readonly showsDatacenter: boolean }) {
  const { Name, Kind, Tags, InstanceCount } = service
  return (
    <a href={pageUrl(service.datacenter, 'services', Name)}>
      <HealthIcon health={healthOfCheckCounts(service)} />
      <ServiceName name={Name} namespace={service.Namespace} />
      {showsDatacenter && <bdi class="badge">{service.datacenter}</bdi>}
      <span class="notes soft">
        {[GATEWAY_KIND_LABELS[Kind], ...Tags].filter((note) => note !== undefined).join(' · ')}
      </span>
      <FailingCheckCount of={service} />
      <ServiceBadges service={service} />
      <span class="count">{pluralize(InstanceCount, 'instance')}</span>
    </a>
  )
}
