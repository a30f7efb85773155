/**
 * Fetches the data for `hanse traffic` and `hanse intention suggest`.
 */
import { HanseError, HOUR_MS } from '#base'
import { type QueryParams, TRAFFIC_SUMMARY_RESOURCE } from '#client'
import type { TrafficSummary } from '#codec'
import { type AgentApi, withAgentApi } from '../agent-api.ts'
import { HTTP_CLIENT_FLAGS } from '../api-flags.ts'
import { type CommandContext, Flags } from '../command.ts'
import { cliError } from '../errors.ts'

const MIN_WINDOW_MS = 5_000
const MAX_WINDOW_MS = HOUR_MS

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
 * Like `withAgentApi()`, but never forwards requests to another datacenter. In the traffic commands, `-datacenter` only
 * filters the results.
 */
export function withLocalAgentApi(context: CommandContext, run: (agent: AgentApi) => Promise<number>): Promise<number> {
  const given = Object.keys(HTTP_CLIENT_FLAGS).filter((name) => context.flags.has(name))
  const flags = new Flags(new Map(given.map((name) => [name, context.flags.list(name)])))
  // Drop the note that other datacenters do not know a local token. The traffic summary says whether that hid anything.
  return withAgentApi({ ...context, flags, warn: () => {} }, run)
}

/** Fetches the traffic summary from the agent. @throws REQUEST_FAILED */
export function fetchTrafficSummary(agent: AgentApi, query: QueryParams): Promise<TrafficSummary> {
  const doing = 'Error querying traffic'
  return agent.get(doing, TRAFFIC_SUMMARY_RESOURCE, query).catch((error: unknown) => {
    const cause = error instanceof HanseError ? error.cause : undefined
    if (!(cause instanceof HanseError) || cause.facts['statusCode'] !== 404) throw error
    const reason = 'the agent does not collect traffic data, because it runs Consul'
    throw cliError(
      'REQUEST_FAILED',
      { doing, reason, hint: 'select a server of Hanse with -http-addr or -server-pod' },
      error,
    )
  })
}
