/**
 * The service page, with tabs for instances, topology, traffic, routing, intentions and tags.
 */

import { nameWithoutNamespace } from '../intentions/namespaces.ts'
import { HEALTH_LABELS, HealthIcon, healthOfCheckCounts } from '../parts/health.tsx'
import { Notice, Page, pluralize, QueryResultView } from '../parts/parts.tsx'
import { pageUrl } from '../parts/router.ts'
import { Tabs } from '../parts/tabs.tsx'
import { type LiveQueryState, useLiveQueries } from '../server/live.ts'
import { apiPath, withQueryParams } from '../server/request.ts'
import type { ServiceSummary } from '../server/responses.ts'
import { GatewayServices } from './gateway-services.tsx'
import { ServiceInstanceList } from './instances.tsx'
import { ServiceRoutingTab } from './routing.tsx'
import { ExternalSourceBadge, GATEWAY_KIND_LABELS, InMeshBadge } from './service-badges.tsx'
import { ServiceIntentions } from './service-intentions.tsx'
import { ServiceTraffic } from './service-traffic.tsx'
import { Topology } from './topology.tsx'

export interface ServiceProps {
  readonly datacenter: string
  readonly service: string
}

const TABS = {
  instances: 'Instances',
  topology: 'Topology',
  traffic: 'Traffic',
  routing: 'Routing',
  services: 'Linked services',
  intentions: 'Intentions',
  tags: 'Tags',
} as const
type ServiceTab = keyof typeof TABS
const SERVICE_TABS: readonly ServiceTab[] = ['instances', 'topology', 'traffic', 'routing', 'intentions', 'tags']
const GATEWAY_TABS: readonly ServiceTab[] = ['instances', 'services', 'traffic', 'tags']
/** A terminating gateway has no traffic tab, because its calls are attributed to its linked services. */
const TERMINATING_GATEWAY_TABS: readonly ServiceTab[] = ['instances', 'services', 'tags']
/** A mesh gateway serves every mesh service, so it has no linked services tab. */
const MESH_GATEWAY_TABS: readonly ServiceTab[] = ['instances', 'tags']

/**
 * Shows a service.
 * @param props.tab - the tab's URL segment (Consul's tab names work too); defaults to the instances
 */
export function ServicePage({ datacenter, service, tab }: ServiceProps & { readonly tab: string }) {
  // Poll instead of blocking, because every catalog change would wake a blocking query.
  const path = withQueryParams(apiPath(datacenter, '/v1/internal/summary/services'), { about: service })
  const [live = {}] = useLiveQueries<readonly ServiceSummary[]>([path], { polls: true })
  const summary = live.value?.find(({ Name }) => Name === service)
  const tabs = tabsOf(summary?.Kind ?? '')
  // Consul's "upstreams" tab maps to a gateway's linked services, or to a regular service's topology.
  const wanted = tab === 'upstreams' ? (tabs.includes('services') ? 'services' : 'topology') : tab
  const shown = tabs.find((name) => name === wanted) ?? 'instances'
  const hrefOf = (name: ServiceTab) => pageUrl(datacenter, 'services', service, name)
  return (
    <Page title={service} datacenter={datacenter} isName above={<a href={pageUrl(datacenter, 'services')}>Services</a>}>
      {summary !== undefined && <Summary datacenter={datacenter} summary={summary} />}
      <Tabs
        label="Service details"
        tabs={tabs.map((name) => ({ href: hrefOf(name), title: TABS[name], count: countOf(name, summary) }))}
        at={hrefOf(shown)}
      />
      {shown === 'instances' && <ServiceInstanceList datacenter={datacenter} service={service} />}
      {shown === 'topology' && <Topology datacenter={datacenter} service={service} live={live} />}
      {shown === 'traffic' && <ServiceTraffic datacenter={datacenter} service={service} />}
      {shown === 'routing' && <ServiceRoutingTab datacenter={datacenter} service={service} />}
      {shown === 'services' && <GatewayServices datacenter={datacenter} gateway={service} />}
      {shown === 'intentions' && <ServiceIntentions datacenter={datacenter} service={service} />}
      {shown === 'tags' && <Tags service={service} live={live} />}
    </Page>
  )
}

function tabsOf(kind: string): readonly ServiceTab[] {
  if (kind === 'mesh-gateway') return MESH_GATEWAY_TABS
  if (kind === 'terminating-gateway') return TERMINATING_GATEWAY_TABS
  return Object.hasOwn(GATEWAY_KIND_LABELS, kind) ? GATEWAY_TABS : SERVICE_TABS
}

function countOf(tab: ServiceTab, summary: ServiceSummary | undefined): number | undefined {
  if (tab === 'instances') return summary?.InstanceCount
  return tab === 'tags' ? summary?.Tags.length : undefined
}

function Summary({ datacenter, summary }: { readonly datacenter: string; readonly summary: ServiceSummary }) {
  const { Name, Namespace, Kind, ExternalSources, ConnectedWithProxy, ChecksCritical, ChecksWarning } = summary
  const health = healthOfCheckCounts(summary)
  const failing = ChecksCritical + ChecksWarning
  return (
    <p class="summary">
      <HealthIcon
        health={health}
        words={failing > 0 ? `${pluralize(failing, 'check')} not passing` : HEALTH_LABELS[health]}
      />
      {Namespace !== undefined && (
        <a href={withQueryParams(pageUrl(datacenter, 'services'), { namespace: Namespace })}>
          <bdi>{nameWithoutNamespace(Name, Namespace)}</bdi> in namespace <bdi>{Namespace}</bdi>
        </a>
      )}
      {Object.hasOwn(GATEWAY_KIND_LABELS, Kind) && <span>{GATEWAY_KIND_LABELS[Kind]}</span>}
      {Kind === 'connect-proxy' && <span>Sidecar proxy</span>}
      {ExternalSources.map((source) => (
        <ExternalSourceBadge key={source} source={source} hasWords />
      ))}
      {ConnectedWithProxy && <InMeshBadge hasWords />}
    </p>
  )
}

interface TagsProps {
  readonly service: string
  readonly live: LiveQueryState<readonly ServiceSummary[]>
}

function Tags({ service, live }: TagsProps) {
  const tagsOf = (all: readonly ServiceSummary[]) => all.find(({ Name }) => Name === service)?.Tags ?? []
  return (
    <QueryResultView
      live={live}
      needs={`service:read on ${service}, and node:read`}
      isEmpty={(all) => tagsOf(all).length === 0}
      empty={
        <Notice title="No tags">
          <p>Tags are set when an instance is registered, and can filter DNS and catalog queries.</p>
        </Notice>
      }
    >
      {(all) => (
        <ul class="tags card">
          {tagsOf(all).map((tag) => (
            <li key={tag} class="badge">
              <bdi>{tag}</bdi>
            </li>
          ))}
        </ul>
      )}
    </QueryResultView>
  )
}
