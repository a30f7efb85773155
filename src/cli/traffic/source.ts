/**
 * Fetches the data for `hanse traffic` and `hanse intention suggest`, from an agent's HTTP API or, with `-context`,
 * from a server pod.
 */
import { HanseError, HOUR_MS } from '#base'
import { type QueryParams, TRAFFIC_SUMMARY_RESOURCE } from '#client'
import type { TrafficSummary } from '#codec'
import type { ClusterTools } from '#k8s-commands'
import { type AgentApi, withAgentApi } from '../agent-api.ts'
import { HTTP_CLIENT_FLAGS } from '../api-flags.ts'
import { type CommandContext, type FlagSpecs, Flags } from '../command.ts'
import { cliError } from '../errors.ts'

const MIN_WINDOW_MS = 5_000
const MAX_WINDOW_MS = HOUR_MS

export const TRAFFIC_SOURCE_FLAGS: FlagSpecs = {
  ...HTTP_CLIENT_FLAGS,
  context: {
    kind: 'string',
    value: 'name',
    help: 'Use kubectl with this kubeconfig context to query a server pod, instead of connecting to an agent directly',
  },
  'release-namespace': { kind: 'string', value: 'name', help: 'Namespace of the Helm release (default: consul)' },
  release: { kind: 'string', value: 'name', help: 'Name of the Helm release, if the namespace has several' },
}

export const releaseNamespaceFromFlags = (flags: Flags): string => flags.string('release-namespace') || 'consul'

/** Converts the -window flag to the `window` query parameter, such as "60s". @throws FLAG_VALUE */
export function parseWindowFlag(flags: Flags, fallback: string): string {
  const windowMs = flags.durationMs('window')
  if (windowMs === undefined) return fallback
  if (windowMs >= MIN_WINDOW_MS && windowMs <= MAX_WINDOW_MS) return `${Math.round(windowMs / 1_000)}s`
  throw cliError('FLAG_VALUE', {
    flag: 'window',
    value: flags.string('window') ?? '',
    wanted: 'a duration from 5s to 1h',
  })
}

/**
 * Returns the kubectl wrapper for the cluster that `-context` selects, or undefined without that flag.
 * @throws ARGUMENTS
 */
export async function kubectlFromContextFlag({ flags, signal }: CommandContext): Promise<ClusterTools | undefined> {
  if (!flags.has('context')) return undefined
  // Reject client flags such as -token instead of ignoring them. With -context, the query runs in a server pod with the
  // management token, and the user might wrongly assume that -token restricted the result.
  const ignored = Object.keys(HTTP_CLIENT_FLAGS).find((name) => flags.has(name))
  if (ignored !== undefined) throw cliError('ARGUMENTS', { message: `-context cannot be combined with -${ignored}` })
  const { ClusterTools: Tools } = await import('#k8s-commands')
  return new Tools({
    context: flags.string('context') || undefined,
    namespace: releaseNamespaceFromFlags(flags),
    signal,
  })
}

/**
 * Like `withAgentApi()`, but never forwards requests to another datacenter. In the traffic commands, `-datacenter` only
 * filters the results.
 */
export function withLocalAgentApi(context: CommandContext, run: (agent: AgentApi) => Promise<number>): Promise<number> {
  const given = Object.keys(HTTP_CLIENT_FLAGS).filter((name) => context.flags.has(name))
  const flags = new Flags(new Map(given.map((name) => [name, context.flags.list(name)])))
  // Drop the note that other datacenters do not know a local token. The traffic summary says whether that hid anything,
  // and with `-context` the note would precede the JSON that the server pod prints.
  return withAgentApi({ ...context, flags, warn: () => {} }, run)
}

/** Fetches the traffic summary from the agent. @throws REQUEST_FAILED */
export function fetchTrafficSummary(agent: AgentApi, query: QueryParams): Promise<TrafficSummary> {
  const doing = 'Error querying traffic'
  return agent.get(doing, TRAFFIC_SUMMARY_RESOURCE, query).catch((error: unknown) => {
    const cause = error instanceof HanseError ? error.cause : undefined
    if (!(cause instanceof HanseError) || cause.facts['statusCode'] !== 404) throw error
    const reason = 'the agent does not collect traffic data, because it runs Consul or an earlier release of Hanse'
    throw cliError('REQUEST_FAILED', { doing, reason, hint: 'select an upgraded server with -http-addr' }, error)
  })
}
