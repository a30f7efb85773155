/**
 * The service instance page, with tabs for its health checks, its sidecar's upstreams and exposed paths, its addresses
 * and its metadata.
 */

import type { ComponentChildren } from 'preact'
import { serviceLabel, useNamespaces } from '../intentions/namespaces.ts'
import { HEALTH_LABELS, HealthCheckList, HealthIcon, healthOfChecks } from '../parts/health.tsx'
import { CopyableText, DefinitionList, Notice, Page, QueryResultView } from '../parts/parts.tsx'
import { isSyntheticNode, nodeDisplayName, podFromMeta } from '../parts/pods.tsx'
import { pageUrl } from '../parts/router.ts'
import { RowList } from '../parts/rows.tsx'
import { Tabs } from '../parts/tabs.tsx'
import { useLiveQuery } from '../server/live.ts'
import { apiPath, withQueryParams } from '../server/request.ts'
import type { ProxyRegistration, ServiceInstance } from '../server/responses.ts'
import { formatHostPort } from './instances.tsx'
import { ProxyNotice } from './proxy-notice.tsx'
import { ExternalSourceBadge } from './service-badges.tsx'
import type { ServiceProps } from './service-page.tsx'

const TABS = {
  'health-checks': 'Health checks',
  upstreams: 'Upstreams',
  'exposed-paths': 'Exposed paths',
  addresses: 'Addresses',
  metadata: 'Metadata',
} as const
type InstanceTab = keyof typeof TABS
const ALL = Object.keys(TABS) as readonly InstanceTab[]

interface InstanceProps extends ServiceProps {
  readonly node: string
  readonly id: string
  /** The tab's URL segment; defaults to the health checks. */
  readonly tab: string
}

export function InstancePage({ datacenter, service, node, id, tab }: InstanceProps) {
  const filter = `Node.Node == ${quoted(node)} and Service.ID == ${quoted(id)}`
  const live = useLiveQuery<readonly ServiceInstance[]>(
    withQueryParams(apiPath(datacenter, '/v1/health/service', service), { filter }),
  )
  const pod = podFromMeta(live.value?.[0]?.Service.Meta)
  const above = (
    <>
      <a href={pageUrl(datacenter, 'services')}>Services</a> <span aria-hidden="true">›</span>{' '}
      <a href={pageUrl(datacenter, 'services', service)}>
        <bdi>{service}</bdi>
      </a>
    </>
  )
  return (
    <Page title={pod?.Name ?? id} datacenter={datacenter} isName above={above}>
      <QueryResultView
        live={live}
        needs={`service:read on ${service}, and node:read on ${node}`}
        isEmpty={(found) => found.length === 0}
        empty={
          <Notice title="This instance no longer exists">
            <p>
              <a href={pageUrl(datacenter, 'services', service)}>View the service's current instances</a>
            </p>
          </Notice>
        }
      >
        {([instance]) => instance && <InstanceTabs datacenter={datacenter} instance={instance} tab={tab} />}
      </QueryResultView>
    </Page>
  )
}

/** Quotes a string for a filter expression. Prefers backquotes, because the text between them needs no escaping. */
function quoted(text: string): string {
  return text.includes('`') ? JSON.stringify(text) : `\`${text}\``
}

interface InstanceTabsProps {
  readonly datacenter: string
  readonly instance: ServiceInstance
  readonly tab: string
}

function InstanceTabs({ datacenter, instance, tab }: InstanceTabsProps) {
  const { Node, Service, Checks: checks } = instance
  const shown = ALL.find((name) => name === tab) ?? 'health-checks'
  const hrefOf = (name: InstanceTab) =>
    pageUrl(datacenter, 'services', Service.Service, 'instances', Node.Node, Service.ID, name)
  const counts: Partial<Record<InstanceTab, number>> = { 'health-checks': checks.length }
  const pod = podFromMeta(Service.Meta)
  return (
    <>
      <p class="summary">
        <HealthIcon health={healthOfChecks(checks)} words={HEALTH_LABELS[healthOfChecks(checks)]} />
        <CopyableText text={formatHostPort(Service.Address || Node.Address, Service.Port)} />
        <span>
          {pod !== undefined && (
            <>
              {Service.Kind === 'connect-proxy' ? 'Sidecar of a pod' : 'Pod'} in namespace <bdi>
                {pod.Namespace}
              </bdi>{' '}
            </>
          )}
          on{' '}
          <a href={pageUrl(datacenter, 'nodes', Node.Node)}>
            <bdi>{nodeDisplayName(Node.Node, isSyntheticNode(Node.Meta))}</bdi>
          </a>
        </span>
        {Service.Meta?.['external-source'] && <ExternalSourceBadge source={Service.Meta['external-source']} hasWords />}
      </p>
      <ProxyNotice datacenter={datacenter} instance={instance} />
      <Tabs
        label="Instance details"
        tabs={ALL.map((name) => ({ href: hrefOf(name), title: TABS[name], count: counts[name] }))}
        at={hrefOf(shown)}
      />
      {shown === 'health-checks' && <HealthCheckList checks={checks} />}
      {shown === 'upstreams' && (
        <WithSidecar datacenter={datacenter} instance={instance}>
          {(proxy) => <Upstreams datacenter={datacenter} proxy={proxy} />}
        </WithSidecar>
      )}
      {shown === 'exposed-paths' && (
        <WithSidecar datacenter={datacenter} instance={instance}>
          {(proxy) => <ExposedPaths proxy={proxy} />}
        </WithSidecar>
      )}
      {shown === 'addresses' && <Addresses instance={instance} />}
      {shown === 'metadata' && <Metadata id={Service.ID} meta={Service.Meta} tags={Service.Tags} />}
    </>
  )
}

interface WithSidecarProps {
  readonly datacenter: string
  readonly instance: ServiceInstance
  readonly children: (proxy: ProxyRegistration) => ComponentChildren
}

/**
 * Loads the `Proxy` registration of an instance's sidecar. If the instance is itself a proxy, its own registration is
 * used.
 */
function WithSidecar({ datacenter, instance: { Node, Service }, children }: WithSidecarProps) {
  const isProxy = Service.Kind === 'connect-proxy'
  const filter = `Node.Node == ${quoted(Node.Node)} and Service.Proxy.DestinationServiceID == ${quoted(Service.ID)}`
  const live = useLiveQuery<readonly ServiceInstance[]>(
    isProxy ? undefined : withQueryParams(apiPath(datacenter, '/v1/health/connect', Service.Service), { filter }),
  )
  if (isProxy) return <>{children(Service.Proxy ?? {})}</>
  return (
    <QueryResultView
      live={live}
      needs="service:read and node:read"
      isEmpty={(proxies) => proxies.length === 0}
      empty={
        <Notice title="This instance has no sidecar proxy">
          <p>It is not part of the mesh: callers connect to it directly, without mTLS or intentions.</p>
        </Notice>
      }
    >
      {([found]) => children(found?.Service.Proxy ?? {})}
    </QueryResultView>
  )
}

function Upstreams({ datacenter, proxy }: { readonly datacenter: string; readonly proxy: ProxyRegistration }) {
  const upstreams = proxy.Upstreams ?? []
  const namespaceOf = useNamespaces(upstreams.map(({ DestinationName }) => DestinationName))
  if (upstreams.length === 0) {
    return (
      <Notice title="No upstreams are registered">
        {proxy.Mode === 'transparent' && (
          <p>
            A transparent proxy does not need explicit upstreams.{' '}
            <a href={pageUrl(datacenter, 'services', proxy.DestinationServiceName ?? '', 'topology')}>
              The topology shows the calls that the service makes
            </a>
          </p>
        )}
      </Notice>
    )
  }
  return (
    <>
      <p class="soft">The instance reaches its upstreams at these local addresses.</p>
      <RowList
        label="Upstreams"
        items={upstreams}
        keyOf={(each) => `${each.Datacenter} ${each.DestinationName} ${each.LocalBindPort} ${each.LocalBindSocketPath}`}
      >
        {({
          DestinationName,
          DestinationType,
          Datacenter,
          LocalBindAddress,
          LocalBindPort = 0,
          LocalBindSocketPath,
        }) => (
          <div>
            {DestinationType === 'prepared_query' ? (
              <bdi class="name">{DestinationName}</bdi>
            ) : (
              <a class="name" href={pageUrl(Datacenter || datacenter, 'services', DestinationName)}>
                <bdi>{serviceLabel(DestinationName, namespaceOf(DestinationName))}</bdi>
              </a>
            )}
            {Datacenter && Datacenter !== datacenter && <bdi class="badge">{Datacenter}</bdi>}
            {DestinationType === 'prepared_query' && <span class="notes soft">a prepared query</span>}
            <CopyableText
              text={LocalBindSocketPath || formatHostPort(LocalBindAddress || '127.0.0.1', LocalBindPort)}
            />
          </div>
        )}
      </RowList>
    </>
  )
}

function ExposedPaths({ proxy: { Expose } }: { readonly proxy: ProxyRegistration }) {
  const paths = Expose?.Paths ?? []
  if (paths.length === 0) {
    return (
      <Notice title={Expose?.Checks ? 'The paths of its health checks are exposed' : 'No exposed paths'}>
        <p>Exposed paths are served without mTLS, for health checks and metrics.</p>
      </Notice>
    )
  }
  return (
    <RowList label="Exposed paths" items={paths} keyOf={({ Path, ListenerPort }) => `${Path} ${ListenerPort}`}>
      {({ Path, Protocol, ListenerPort, LocalPathPort }) => (
        <div>
          <bdi class="name">{Path}</bdi>
          <span class="notes soft">{Protocol || 'http'}</span>
          <span class="count">
            port {ListenerPort} forwards to {LocalPathPort}
          </span>
        </div>
      )}
    </RowList>
  )
}

function Addresses({ instance: { Node, Service } }: { readonly instance: ServiceInstance }) {
  const tagged = Object.entries(Service.TaggedAddresses ?? {}).sort(([left], [right]) => (left < right ? -1 : 1))
  const rows = [
    ['Address', formatHostPort(Service.Address || Node.Address, Service.Port)],
    ['Node', Node.Address],
    ...tagged.map(([tag, { Address, Port }]) => [tag, formatHostPort(Address, Port)]),
  ]
  return <DefinitionList rows={rows.map(([name = '', text = '']) => [name, <CopyableText key={name} text={text} />])} />
}

interface MetadataProps {
  readonly id: string
  readonly meta: Readonly<Record<string, string>> | null
  readonly tags: readonly string[] | null
}

function Metadata({ id, meta, tags }: MetadataProps) {
  // For a pod, add a row with the instance ID, because the page title shows the pod name instead of the ID.
  const rows = [
    ...(podFromMeta(meta) === undefined ? [] : [['Instance ID', id] as const]),
    ...Object.entries(meta ?? {}),
  ]
  const tagRows = (tags ?? []).length === 0 ? [] : [['Tags', (tags ?? []).join(', ')] as const]
  if (rows.length + tagRows.length === 0) return <Notice title="This instance has no tags or metadata" />
  return <DefinitionList rows={[...tagRows, ...rows]} />
}
