/**
 * The list page for a datacenter's nodes, which marks servers and the leader.
 */
import { useMemo } from 'preact/hooks'
import { FailingChecks, HEALTH_LABELS, HealthMark, healthOfCheckCounts, worstFirst } from '../parts/health.tsx'
import { Notice, Page, pluralize, QueryResult } from '../parts/parts.tsx'
import { nodeLabel } from '../parts/pods.tsx'
import { pathTo } from '../parts/router.ts'
import { FilteredRows, type ListFilter, Search, searchText, selectedFilterValue } from '../parts/search.tsx'
import { useLive } from '../server/live.ts'
import { apiPath } from '../server/request.ts'
import type { NodeSummary } from '../server/responses.ts'
import { ExternalSourceBadge } from '../services/service-badges.tsx'

const HEALTH: ListFilter = { name: 'health', label: 'Health', options: { any: 'any', ...HEALTH_LABELS } }

export function NodesPage({ datacenter }: { readonly datacenter: string }) {
  const nodes = useLive<readonly NodeSummary[]>(apiPath(datacenter, '/v1/internal/summary/nodes'))
  const leader = useLive<string>(apiPath(datacenter, '/v1/status/leader'))
  return (
    <Page title="Nodes" datacenter={datacenter}>
      <Search label="Search by name or address" choices={[HEALTH]} />
      <QueryResult
        live={nodes}
        needs="node:read"
        isEmpty={(value) => value.length === 0}
        empty={<Notice title="No nodes yet" />}
      >
        {(value) => <List datacenter={datacenter} nodes={value} leader={leader.value ?? ''} />}
      </QueryResult>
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
            worstFirst(healthOfCheckCounts(left), healthOfCheckCounts(right)) || left.Node.localeCompare(right.Node),
        ),
    [nodes, text, health],
  )
  return (
    <FilteredRows all={nodes.length} one="node" label="Nodes" items={shown} keyOf={({ Node }) => Node}>
      {(node) => (
        <a href={pathTo(datacenter, 'nodes', node.Node)}>
          <HealthMark health={healthOfCheckCounts(node)} />
          <bdi class="name">{nodeLabel(node.Node, node.IsSyntheticNode)}</bdi>
          {node.IsSyntheticNode && <ExternalSourceBadge source="kubernetes" />}
          {node.ServerPort > 0 && <span class="badge">{leader === addressOf(node) ? 'Leader' : 'Server'}</span>}
          <span class="notes soft">{node.Address}</span>
          <FailingChecks of={node} />
          <span class="count">{pluralize(node.ServiceCount - (node.SidecarCount ?? 0), 'instance')}</span>
        </a>
      )}
    </FilteredRows>
  )
}

function addressOf({ Address, ServerPort }: NodeSummary): string {
  return `${Address.includes(':') ? `[${Address}]` : Address}:${ServerPort}`
}
