/**
 * The node detail page, with tabs for health checks, service instances, round-trip times, lock sessions and metadata.
 */

import { serviceLabel } from '../intentions/namespaces.ts'
import { HEALTH_LABELS, HealthCheckList, HealthIcon, healthOfChecks } from '../parts/health.tsx'
import { CopyableText, DefinitionList, Notice, Page, QueryResultView } from '../parts/parts.tsx'
import { InstanceName, isSyntheticNode, nodeDisplayName, podFromMeta } from '../parts/pods.tsx'
import { pageUrl } from '../parts/router.ts'
import { RowList } from '../parts/rows.tsx'
import { Tabs } from '../parts/tabs.tsx'
import { useLiveQuery } from '../server/live.ts'
import { apiPath } from '../server/request.ts'
import type { HealthCheck, NodeServices, RegisteredService } from '../server/responses.ts'
import { formatHostPort } from '../services/instances.tsx'
import { NodeRoundTripTimes } from './round-trips.tsx'
import { NodeSessionList } from './sessions.tsx'

const TABS = {
  'health-checks': 'Health checks',
  'service-instances': 'Service instances',
  'round-trip-time': 'Round-trip times',
  'lock-sessions': 'Lock sessions',
  metadata: 'Metadata',
} as const
type NodeTab = keyof typeof TABS
const ALL = Object.keys(TABS) as readonly NodeTab[]

interface NodeProps {
  readonly datacenter: string
  readonly node: string
}

/** The checks of a node and of its services. */
type NodeChecks = readonly (HealthCheck & { readonly ServiceID: string })[]

/**
 * Shows a node.
 * @param props.tab - the tab's URL segment; defaults to the health checks
 */
export function NodePage({ datacenter, node, tab }: NodeProps & { readonly tab: string }) {
  const services = useLiveQuery<NodeServices | null>(apiPath(datacenter, '/v1/catalog/node-services', node))
  const checks = useLiveQuery<NodeChecks>(apiPath(datacenter, '/v1/health/node', node))
  const running = services.value?.Services ?? []
  const shown = ALL.find((name) => name === tab) ?? 'health-checks'
  const hrefOf = (name: NodeTab) => pageUrl(datacenter, 'nodes', node, name)
  const counts: Partial<Record<NodeTab, number | undefined>> = {
    'health-checks': checks.value?.length,
    'service-instances': services.value?.Services?.filter((each) => !isSidecar(each)).length,
  }
  const title = nodeDisplayName(node, isSyntheticNode(services.value?.Node?.Meta))
  return (
    <Page title={title} datacenter={datacenter} isName above={<a href={pageUrl(datacenter, 'nodes')}>Nodes</a>}>
      <QueryResultView
        live={services}
        needs={`node:read on ${node}`}
        needsForAll={shown === 'service-instances' ? 'service:read' : ''}
        isEmpty={(value) => !value?.Node}
        empty={<Notice title={`Node not found in ${datacenter}`} />}
      >
        {(value) => (
          <>
            <Summary datacenter={datacenter} value={value} checks={checks.value} />
            <Tabs
              label="Node details"
              tabs={ALL.map((name) => ({ href: hrefOf(name), title: TABS[name], count: counts[name] }))}
              at={hrefOf(shown)}
            />
            {shown === 'health-checks' && (
              <QueryResultView live={checks} needs={`node:read on ${node}`} needsForAll="service:read">
                {(all) => (
                  <HealthCheckList checks={all} hrefOf={(service) => pageUrl(datacenter, 'services', service)} />
                )}
              </QueryResultView>
            )}
            {shown === 'service-instances' && (
              <Running datacenter={datacenter} node={node} services={running} checks={checks.value ?? []} />
            )}
            {shown === 'round-trip-time' && <NodeRoundTripTimes datacenter={datacenter} node={node} />}
            {shown === 'lock-sessions' && <NodeSessionList datacenter={datacenter} node={node} />}
            {shown === 'metadata' && <Metadata meta={value?.Node?.Meta ?? {}} />}
          </>
        )}
      </QueryResultView>
    </Page>
  )
}

function Metadata({ meta }: { readonly meta: Readonly<Record<string, string>> }) {
  const rows = Object.entries(meta).filter(([, value]) => value !== '')
  return rows.length === 0 ? <Notice title="No metadata" /> : <DefinitionList rows={rows} />
}

interface SummaryProps {
  readonly datacenter: string
  readonly value: NodeServices | null
  readonly checks: NodeChecks | undefined
}

function Summary({ datacenter, value, checks }: SummaryProps) {
  const health = checks === undefined ? 'unknown' : healthOfChecks(checks)
  const { ID = '', Node = '', Address = '', Meta } = value?.Node ?? {}
  const server = value?.Services?.find(({ Service }) => Service === 'consul')
  return (
    <p class="summary">
      <HealthIcon health={health} words={HEALTH_LABELS[health]} />
      {server !== undefined && <ServerBadge datacenter={datacenter} address={formatHostPort(Address, server.Port)} />}
      {isSyntheticNode(Meta) && (
        <span>
          Kubernetes node, <bdi>{Node}</bdi> in the catalog
        </span>
      )}
      <CopyableText text={Address} />
      {ID !== '' && <CopyableText text={ID} />}
    </p>
  )
}

/**
 * Shows a badge that identifies the node as a server or as the leader.
 * @param props.address - the server's "ip:port"
 */
function ServerBadge({ datacenter, address }: { readonly datacenter: string; readonly address: string }) {
  const leader = useLiveQuery<string>(apiPath(datacenter, '/v1/status/leader'))
  return <span class="badge">{leader.value === address ? 'Leader' : 'Server'}</span>
}

interface RunningProps extends NodeProps {
  readonly services: NonNullable<NodeServices['Services']>
  readonly checks: NodeChecks
}

const isSidecar = ({ Kind }: RegisteredService): boolean => Kind === 'connect-proxy'

function Running({ services, ...rest }: RunningProps) {
  if (services.length === 0) return <Notice title="No services are registered on this node" />
  const [sidecars, others] = [services.filter(isSidecar), services.filter((each) => !isSidecar(each))]
  return (
    <>
      {others.length > 0 && <InstanceRows label="Services on this node" services={others} {...rest} />}
      {sidecars.length > 0 && (
        <section aria-labelledby="sidecars-heading">
          <h2 id="sidecars-heading">Sidecar proxies</h2>
          <InstanceRows label="Sidecar proxies on this node" services={sidecars} {...rest} />
        </section>
      )}
    </>
  )
}

function InstanceRows({ label, datacenter, node, services, checks }: RunningProps & { readonly label: string }) {
  const byInstance = Map.groupBy(checks, ({ ServiceID }) => ServiceID)
  return (
    <RowList label={label} items={services} keyOf={({ ID }) => ID}>
      {({ ID, Service, Address, Port, Meta, Proxy: proxy }) => {
        const pod = podFromMeta(Meta)
        const name = proxy?.DestinationServiceName || Service
        const namespace = pod !== undefined && name.startsWith(`${pod.Namespace}_`) ? pod.Namespace : undefined
        return (
          <a href={pageUrl(datacenter, 'services', Service, 'instances', node, ID)}>
            <HealthIcon health={healthOfChecks(byInstance.get(ID) ?? [])} />
            <InstanceName id={ID} pod={pod} />
            <span class="notes soft">{ID !== name && <bdi>{serviceLabel(name, namespace)}</bdi>}</span>
            <span class="count">{Address === '' ? Port > 0 && `port ${Port}` : formatHostPort(Address, Port)}</span>
          </a>
        )
      }}
    </RowList>
  )
}
