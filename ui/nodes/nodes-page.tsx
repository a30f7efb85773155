/**
 * The list page for a datacenter's nodes, which marks servers and the leader.
 */
import { useMemo } from 'preact/hooks'
import {
  compareHealthWorstFirst,
  FailingCheckCount,
  HEALTH_LABELS,
  HealthIcon,
  healthOfCheckCounts,
} from '../parts/health.tsx'
import { Notice, Page, pluralize, QueryResultView } from '../parts/parts.tsx'
import { nodeDisplayName } from '../parts/pods.tsx'
import { pageUrl } from '../parts/router.ts'
import { FilteredRows, type ListFilter, SearchBar, searchText, selectedFilterValue } from '../parts/search.tsx'
import { useLiveQuery } from '../server/live.ts'
import { apiPath } from '../server/request.ts'
import type { NodeSummary } from '../server/responses.ts'
import { ExternalSourceBadge } from '../services/service-badges.tsx'

const HEALTH: ListFilter = { name: 'health', label: 'Health', options: { any: 'any', ...HEALTH_LABELS } }

export function NodesPage({ datacenter }: { readonly datacenter: string }) {
  const nodes = useLiveQuery<readonly NodeSummary[]>(apiPath(datacenter, '/v1/internal/summary/nodes'))
  const leader = useLiveQuery<string>(apiPath(datacenter, '/v1/status/leader'))
  return (
    <Page title="Nodes" datacenter={datacenter}>
      <SearchBar label="Search by name or address" choices={[HEALTH]} />
      <QueryResultView
        live={nodes}
        needs="node:read"
        isEmpty={(value) => value.length === 0}
        empty={<Notice title="No nodes yet" />}
      >
        {(value) => <List datacenter={datacenter} nodes={value} leader={leader.value ?? ''} />}
      </QueryResultView>
    </Page>
  )
}

interface ListProps {
  readonly datacenter: string
  readonly nodes: readonly NodeSummary[]
  /** The leader's "ip:port". */
  readonly leader: string
}

function List({ datacenter, nodes, leader }: ListProps) {
  const text = searchText()
  const health = selectedFilterValue(HEALTH)
  const shown = useMemo(
    () =>
      nodes
        .filter((node) => health === 'any' || healthOfCheckCounts(node) === health)
        .filter(({ Node, Address }) => Node.toLowerCase().includes(text) || Address.includes(text))
        .sort(
          (left, right) =>
            compareHealthWorstFirst(healthOfCheckCounts(left), healthOfCheckCounts(right)) ||
            left.Node.localeCompare(right.Node),
        ),
    [nodes, text, health],
  )
  return (
    <FilteredRows all={nodes.length} one="node" label="Nodes" items={shown} keyOf={({ Node }) => Node}>
      {(node) => (
        <a href={pageUrl(datacenter, 'nodes', node.Node)}>
          <HealthIcon health={healthOfCheckCounts(node)} />
          <bdi class="name">{nodeDisplayName(node.Node, node.IsSyntheticNode)}</bdi>
          {node.IsSyntheticNode && <ExternalSourceBadge source="kubernetes" />}
          {node.ServerPort > 0 && <span class="badge">{leader === addressOf(node) ? 'Leader' : 'Server'}</span>}
          <span class="notes soft">{node.Address}</span>
          <FailingCheckCount of={node} />
          <span class="count">{pluralize(node.ServiceCount - (node.SidecarCount ?? 0), 'instance')}</span>
        </a>
      )}
    </FilteredRows>
  )
}

function addressOf({ Address, ServerPort }: NodeSummary): string {
  return `${Address.includes(':') ? `[${Address}]` : Address}:${ServerPort}`
}
