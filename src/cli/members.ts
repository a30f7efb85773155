/**
 * `hanse members`: prints a table of the members of the LAN or WAN gossip pool.
 */
import { formatHostPort } from '#base'
import { AGENT_MEMBERS_RESOURCE, type Member } from '#client'
import { withAgentApi } from './agent-api.ts'
import { HTTP_CLIENT_FLAGS } from './api-flags.ts'
import { formatColumns } from './columns.ts'
import type { Command, Flags } from './command.ts'
import { cliError } from './errors.ts'

const NO_MATCH_EXIT_STATUS = 2
const STATUS_NAMES = ['none', 'alive', 'leaving', 'left', 'failed']
/** Segment name that selects all network segments. */
const ALL_SEGMENTS = '_all'

/** A member's table row, with defaults for missing tags. */
interface Row {
  readonly name: string
  readonly address: string
  readonly status: string
  readonly type: 'server' | 'client' | 'unknown'
  readonly partition: string
  readonly segment: string
  readonly tags: Readonly<Record<string, string>>
}

function rowOf(member: Member): Row {
  const tags = member.Tags
  const type = tags.role === 'consul' ? 'server' : tags.role === 'node' ? 'client' : 'unknown'
  const partition = tags.ap || 'default'
  const segment = tags.segment || (type === 'server' ? '<all>' : '<default>')
  return {
    name: member.Name,
    address: formatHostPort(member.Addr, member.Port),
    status: STATUS_NAMES[member.Status] ?? 'unknown',
    type,
    partition,
    segment,
    tags: { ...tags, ap: partition, segment },
  }
}

const order = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0)

/**
 * Sort order of the rows: servers first, then members of the default partition, then by segment, partition and name.
 */
function compare(a: Row, b: Row): number {
  const rank = (yes: boolean) => (yes ? 0 : 1)
  return (
    rank(a.type === 'server') - rank(b.type === 'server') ||
    rank(a.partition === 'default') - rank(b.partition === 'default') ||
    order(a.segment, b.segment) ||
    order(a.partition, b.partition) ||
    order(a.name, b.name)
  )
}

function standard(rows: readonly Row[]): string {
  const head = ['Node', 'Address', 'Status', 'Type', 'Build', 'Protocol', 'DC', 'Partition', 'Segment']
  const cells = rows.map(({ name, address, status, type, tags, partition, segment }) => {
    // The `build` tag has the form "version:revision".
    const build = (tags.build ?? '').split(':')[0] ?? ''
    return [name, address, status, type, build, tags.vsn ?? '', tags.dc ?? '', partition, segment]
  })
  return formatColumns([head, ...cells])
}

function detailed(rows: readonly Row[]): string {
  const cells = rows.map(({ name, address, status, tags }) => {
    const pairs = Object.entries(tags).map(([key, value]) => `${key}=${value}`)
    return [name, address, status, pairs.sort(order).join(',')]
  })
  return formatColumns([['Node', 'Address', 'Status', 'Tags'], ...cells])
}

/** Compiles the -status filter. @throws FLAG_VALUE if the value is not a valid regular expression */
function statusPattern(flags: Flags): RegExp {
  const text = flags.string('status') ?? ''
  try {
    return new RegExp(text)
  } catch {
    throw cliError('FLAG_VALUE', { flag: 'status', value: text, wanted: 'a regular expression' })
  }
}

export const command: Command = {
  name: 'members',
  help: `Lists the members of the LAN gossip pool or, with -wan, the servers of all datacenters. Servers are listed before other members, and each group is sorted by name.`,
  exits: { [NO_MATCH_EXIT_STATUS]: 'no member matches' },
  flags: {
    ...HTTP_CLIENT_FLAGS,
    wan: { kind: 'bool', help: 'List the WAN pool, which contains the servers of all datacenters' },
    detailed: { kind: 'bool', help: 'Show all tags' },
    status: {
      kind: 'string',
      value: 'regexp',
      help: 'List only members whose status matches: alive, leaving, left, failed',
    },
    segment: { kind: 'string', value: 'name', help: 'List only members of this network segment' },
    filter: { kind: 'string', value: 'expression', help: 'Filter expression, for example Tags.dc == "dc1"' },
  },
  run(context) {
    const { flags, print } = context
    const wanted = statusPattern(flags)
    return withAgentApi(context, async (agent) => {
      const members = await agent.get('Error retrieving members', AGENT_MEMBERS_RESOURCE, {
        segment: flags.string('segment') ?? ALL_SEGMENTS,
        wan: flags.bool('wan') ? '1' : undefined,
        filter: flags.string('filter'),
      })
      const rows = members.map(rowOf).filter(({ status }) => wanted.test(status))
      if (rows.length === 0) return NO_MATCH_EXIT_STATUS
      rows.sort(compare)
      print(flags.bool('detailed') ? detailed(rows) : standard(rows))
      return 0
    })
  },
}
