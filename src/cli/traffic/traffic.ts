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
import type { Command, CommandContext, Flags } from '../command.ts'
import { cliError } from '../errors.ts'
import { parseNamespaceFlag } from '../namespaces.ts'
import { writeChunk } from '../output.ts'
import {
  fetchTrafficSummary,
  kubectlFromContextFlag,
  parseWindowFlag,
  TRAFFIC_SOURCE_FLAGS,
  withLocalAgentApi,
} from './source.ts'
import { formatTrafficSummary } from './text.ts'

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
  const query = { window: parseWindowFlag(flags, '1m'), ...scope, datacenter: flags.string('datacenter') }
  return Object.fromEntries(Object.entries(query).flatMap(([key, value]) => (value ? [[key, value]] : [])))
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
are missing. A token sees only the services that it may read.`,
  flags: {
    ...TRAFFIC_SOURCE_FLAGS,
    edges: { kind: 'bool', help: 'Show one row for each pair of caller and callee' },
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
      help: 'Show only this datacenter; with -edges, only its inbound and outbound calls',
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
    const pretty = (summary: TrafficSummary) =>
      escapeControlCharacters(formatTrafficSummary(summary, flags.bool('edges') ? 'edges' : 'services'))
    const frame = (summary: TrafficSummary) => {
      if (isJson) return `${encodeGoJson(TrafficSummary.toJson(summary))}\n`
      return 'isTTY' in stdout && stdout.isTTY ? `${CLEAR_SCREEN}${pretty(summary)}\n` : `${pretty(summary)}\n\n`
    }
    const show = async (ask: () => Promise<TrafficSummary>) => {
      const read = async () => withKnownDatacenter(await ask(), query['datacenter'])
      if (flags.bool('watch')) await watch(context, intervalMs, async () => frame(await read()))
      else if (isJson) print(encodeGoJson(TrafficSummary.toJson(await read()), { indent: JSON_INDENT }))
      else print(pretty(await read()))
      return 0
    }
    const cluster = await kubectlFromContextFlag(context)
    if (cluster === undefined)
      return withLocalAgentApi(context, (agent) => show(() => fetchTrafficSummary(agent, query)))
    const { runHanseInServerPod } = await import('#kubernetes')
    const words = ['traffic', '-format=json', ...Object.entries(query).map(([key, value]) => `-${key}=${value}`)]
    return show(async () =>
      TrafficSummary.fromJson(await runHanseInServerPod(words, flags.string('release'), cluster), '', {
        unknownKeys: 'skip',
      }),
    )
  },
}
