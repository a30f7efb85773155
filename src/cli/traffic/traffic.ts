/**
 * `hanse traffic`: shows the calls that the proxies of all datacenters have reported, grouped by service or by edge (a
 * pair of caller and callee).
 */
import {
  errorMessageOf,
  escapeControlCharacters,
  foldCase,
  HOUR_MS,
  isNamespaceName,
  qualifiedName,
  sleep,
  systemClock,
} from '#base'
import { encodeGoJson, TrafficSummary } from '#codec'
import type { AgentApi } from '../agent-api.ts'
import { HTTP_CLIENT_FLAGS } from '../api-flags.ts'
import type { Command, CommandContext, Flags } from '../command.ts'
import { cliError } from '../errors.ts'
import { parseNamespaceFlag } from '../namespaces.ts'
import { writeChunk } from '../output.ts'
import { fetchTrafficSummary, parseWindowFlag, withLocalAgentApi } from './source.ts'
import { fetchTcpPorts, type TcpPort, TcpPortNotes } from './tcp-ports.ts'
import { formatTrafficSummary, type TrafficView } from './text.ts'

const JSON_INDENT = '    '
/** Default refresh interval of -watch. Matches the interval at which proxies report traffic. */
const DEFAULT_INTERVAL_MS = 5_000
const MIN_INTERVAL_MS = 1_000
const MAX_INTERVAL_MS = HOUR_MS
const CLEAR_SCREEN = '\u001b[H\u001b[2J'

/**
 * Builds the query parameters for the traffic API. Each parameter has the same name as its flag.
 * @throws ARGUMENTS, FLAG_VALUE
 */
function queryOf(flags: Flags): Readonly<Record<string, string>> {
  const namespace = parseNamespaceFlag(flags)
  const given = flags.string('service') ?? ''
  const [, prefix = '', name = ''] = /^([^/]+)\/([^/]+)$/.exec(given) ?? []
  const service = isNamespaceName(prefix)
    ? qualifiedName(prefix.toLowerCase(), name)
    : given && qualifiedName(namespace ?? '', given)
  // With -service, omit the namespace parameter, because the qualified service name already includes the namespace.
  const scope = service === '' ? { namespace } : { service }
  const query = {
    window: parseWindowFlag(flags, '1m'),
    ...scope,
    datacenter: flags.string('datacenter'),
    pods: flags.bool('pods') && 'true',
  }
  return Object.fromEntries(Object.entries(query).flatMap(([key, value]) => (value ? [[key, value]] : [])))
}

/** @throws ARGUMENTS */
function viewOf(flags: Flags): TrafficView {
  const [view = 'services', other] = (['edges', 'pods', 'outside', 'egress'] as const).filter((name) =>
    flags.bool(name),
  )
  if (other !== undefined) throw cliError('ARGUMENTS', { message: `-${view} cannot be combined with -${other}` })
  return view
}

interface Result {
  readonly summary: TrafficSummary
  readonly tcpPorts: readonly TcpPort[]
}

const jsonOf = ({ summary, tcpPorts }: Result) =>
  Object.assign({}, TrafficSummary.toJson(summary), TcpPortNotes.toJson({ TcpPorts: tcpPorts }))

async function readFromAgent(agent: AgentApi, query: Readonly<Record<string, string>>): Promise<Result> {
  const summary = withKnownDatacenter(await fetchTrafficSummary(agent, query), query['datacenter'])
  return { summary, tcpPorts: await fetchTcpPorts(agent, summary, query['service']) }
}

function intervalOf(flags: Flags): number {
  const intervalMs = flags.durationMs('interval') ?? DEFAULT_INTERVAL_MS
  if (intervalMs >= MIN_INTERVAL_MS && intervalMs <= MAX_INTERVAL_MS) return intervalMs
  const value = flags.string('interval') ?? ''
  throw cliError('FLAG_VALUE', { flag: 'interval', value, wanted: 'a duration from 1s to 1h' })
}

/**
 * Rejects an unknown -datacenter value, so that a typo produces an error instead of an empty table.
 * @throws FLAG_VALUE
 */
function withKnownDatacenter(summary: TrafficSummary, value: string | undefined): TrafficSummary {
  const known = (summary.Datacenters ?? []).map(({ Datacenter }) => Datacenter)
  // Accept an unknown name if it matches any traffic: recorded calls remain after a datacenter leaves the federation.
  if (value === undefined || known.map(foldCase).includes(foldCase(value)) || summary.Edges?.length) return summary
  throw cliError('FLAG_VALUE', { flag: 'datacenter', value, wanted: `a known datacenter (${known.join(', ')})` })
}

/**
 * Prints a result at each interval until Ctrl-C. Throws if the first query fails. Later failures only print a warning.
 */
async function watch(
  { stdout, signal, warn }: CommandContext,
  intervalMs: number,
  next: () => Promise<string>,
): Promise<void> {
  await writeChunk(stdout, await next(), signal)
  try {
    for (;;) {
      await sleep(systemClock, intervalMs, signal)
      const text = await next().catch((error: unknown) => {
        signal.throwIfAborted()
        warn(errorMessageOf(error))
      })
      if (text !== undefined) await writeChunk(stdout, text, signal)
    }
  } catch (error) {
    if (!signal.aborted) throw error
  }
}

export const command: Command = {
  name: 'traffic',
  help: `Shows the calls that each service received in all datacenters: requests per second, success rate, latency percentiles, denied
calls, open and failed connections, and bytes per second. Lines below the table list the datacenters and services whose calls
are missing, and say why a port is treated as TCP. If a namespace that audits egress has called out of the mesh, a second table
shows the first calls that leave it. A token sees only the services that it may read.`,
  flags: {
    ...HTTP_CLIENT_FLAGS,
    edges: { kind: 'bool', help: 'Show one row for each pair of caller and callee' },
    pods: { kind: 'bool', help: 'Show one row for each pod or other instance, with the calls that it received' },
    outside: { kind: 'bool', help: 'Show the callers without mTLS that sidecars admitted or refused' },
    egress: {
      kind: 'bool',
      help: 'Show only the calls that leave the mesh, and all of them: caller, TLS server name or address, port, and whether they were blocked',
    },
    codes: { kind: 'bool', help: 'Add a column with the number of responses for each HTTP status and gRPC failure' },
    service: {
      kind: 'string',
      value: 'name',
      help: 'Show only this service; with -edges, only its inbound and outbound calls',
    },
    namespace: {
      kind: 'string',
      value: 'name',
      help: 'Show only this namespace; with -edges, only its inbound and outbound calls',
    },
    datacenter: {
      kind: 'string',
      value: 'name',
      help: 'Show only this datacenter, or peer:NAME; with -edges, only its inbound and outbound calls',
    },
    window: { kind: 'string', value: 'duration', help: 'Period to show, from 5s to 1h (default: 1m)' },
    watch: { kind: 'bool', help: 'Refresh until interrupted' },
    interval: { kind: 'string', value: 'duration', help: 'Time between the refreshes of -watch (default: 5s)' },
    format: {
      kind: 'string',
      value: 'pretty or json',
      help: 'Output format (default: pretty). JSON includes both services and edges. With -watch, each refresh is one JSON line',
    },
  },
  async run(context) {
    const { flags, stdout, print } = context
    const isJson = flags.choice('format', ['pretty', 'json']) === 'json'
    const [query, intervalMs] = [queryOf(flags), intervalOf(flags)]
    const [view, showsCodes] = [viewOf(flags), flags.bool('codes')]
    const pretty = ({ summary, tcpPorts }: Result) =>
      escapeControlCharacters(formatTrafficSummary(summary, { view, showsCodes, tcpPorts }))
    const frame = (result: Result) => {
      if (isJson) return `${encodeGoJson(jsonOf(result))}\n`
      return 'isTTY' in stdout && stdout.isTTY ? `${CLEAR_SCREEN}${pretty(result)}\n` : `${pretty(result)}\n\n`
    }
    const show = async (read: () => Promise<Result>) => {
      if (flags.bool('watch')) await watch(context, intervalMs, async () => frame(await read()))
      else if (isJson) print(encodeGoJson(jsonOf(await read()), { indent: JSON_INDENT }))
      else print(pretty(await read()))
      return 0
    }
    return withLocalAgentApi(context, (agent) => show(() => readFromAgent(agent, query)))
  },
}
