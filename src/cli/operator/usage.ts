/**
 * `hanse operator usage instances`: counts nodes, services and service instances.
 */
import type { ApiResource } from '#client'
import { type ServiceUsage, Usage } from '#codec'
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import { formatColumns } from '../columns.ts'
import type { Command } from '../command.ts'

const USAGE: ApiResource<Usage> = { path: '/v1/operator/usage', kind: Usage }
const GUTTER = 6

type Row = readonly [datacenter: string, numbers: ServiceUsage]

const total = (rows: readonly Row[], numberOf: (numbers: ServiceUsage) => number) =>
  rows.reduce((sum, [, numbers]) => sum + numberOf(numbers), 0)

const billableOf = ({ BillableServiceInstances }: ServiceUsage) => BillableServiceInstances
const servicesOf = ({ Services }: ServiceUsage) => Services
const nodesOf = ({ Nodes }: ServiceUsage) => Nodes

/** Renders one row per datacenter and a total row. Each function in `numbers` computes one column. */
function byDatacenter(
  rows: readonly Row[],
  header: readonly string[],
  numbers: readonly ((numbers: ServiceUsage) => number)[],
): string {
  const line = (name: string, of: readonly Row[]) => [name, ...numbers.map((each) => String(total(of, each)))]
  const lines = rows.map((row) => line(row[0], [row]))
  return formatColumns([header, ...lines, header.filter(Boolean).map(() => ''), line('Total', rows)], GUTTER)
}

function billableText(rows: readonly Row[], isGlobal: boolean): string {
  const sums = rows.map((row) => `${row[0]} Billable Service Instances: ${billableOf(row[1])}\n`)
  const table = isGlobal
    ? byDatacenter(rows, ['Datacenter', 'Services', 'Service instances'], [servicesOf, billableOf])
    : formatColumns(
        [
          ['Services', 'Service instances'],
          [String(total(rows, servicesOf)), String(total(rows, billableOf))],
        ],
        GUTTER,
      )
  return `Billable Service Instances Total: ${total(rows, billableOf)}\n${sums.join('')}\nBillable Services\n${table}`
}

function connectText(rows: readonly Row[], isGlobal: boolean): string {
  const lines = rows.flatMap(([name, { ConnectServiceInstances }]) =>
    Object.entries(ConnectServiceInstances ?? {})
      .sort(([one], [other]) => (one < other ? -1 : 1))
      .map(([kind, count]) => [...(isGlobal ? [name] : []), kind, String(count)]),
  )
  const header = [...(isGlobal ? ['Datacenter'] : []), 'Type', 'Service instances']
  return `Connect Services\n${formatColumns([header, ...lines], GUTTER)}`
}

export const usageInstances: Command = {
  name: 'operator usage instances',
  help: `Counts nodes, services and service instances. Billable instances exclude proxies, gateways and the servers themselves.`,
  flags: {
    ...API_FLAGS,
    'all-datacenters': { kind: 'bool', help: 'Count in all datacenters' },
    billable: { kind: 'bool', help: 'Show only billable services' },
    connect: { kind: 'bool', help: 'Show only service mesh instances' },
  },
  run: (context) =>
    withAgentApi(context, async (agent) => {
      const isGlobal = context.flags.bool('all-datacenters') ?? false
      const wantsBillable = context.flags.bool('billable') ?? false
      const wantsConnect = context.flags.bool('connect') ?? false
      const wantsAll = wantsBillable === wantsConnect
      const reply = await agent.get('Error fetching usage information', USAGE, { global: isGlobal || undefined })
      const rows = Object.entries(reply.Usage ?? {}).sort(([one], [other]) => (one < other ? -1 : 1))
      const parts = [
        ...(wantsAll || wantsBillable ? [billableText(rows, isGlobal)] : []),
        // The empty headings match Consul's output, whose header row ends with an empty column.
        ...(wantsAll ? [`Nodes\n${byDatacenter(rows, ['Datacenter', 'Count', '', ''], [nodesOf])}`] : []),
        ...(wantsAll || wantsConnect ? [connectText(rows, isGlobal)] : []),
      ]
      context.print(parts.join('\n\n\n'))
      return 0
    }),
}
