/**
 * Asks the caller's sidecar what became of a connection. The application cannot tell: the sidecar accepts every
 * connection before it dials the destination.
 */
import { escapeRegex, systemClock } from '#base'
import { type CallDiagnosis, HttpClient, nonNullList, TRAFFIC_SUMMARY_RESOURCE } from '#client'
import { int, peerOfLocation, string, struct } from '#codec'
import type { AgentApi } from '../../agent-api.ts'

/** What a sidecar did for the destination since the call began. Other calls of the same time count too. */
export interface SidecarActivity {
  /** Connections and requests that it began. */
  readonly attempts: number
  readonly handshakes: number
  /** Attempts that found no healthy endpoint, or that failed before the end of the handshake. */
  readonly failures: number
  /** Those of `failures` in which the sidecar rejected the destination's certificate. */
  readonly rejections: number
}

export interface SidecarWitness {
  /** Where the figures come from, as in "according to …". */
  readonly name: string
  readonly intervalMs: number
  /** Returns undefined if the figures are not available. */
  read(): Promise<SidecarActivity | undefined>
}

type Targets = CallDiagnosis['Targets']

const STATS = {
  path: '/stats',
  kind: struct('Stats', { stats: nonNullList(struct('Stat', { name: string, value: int })) }),
} as const
const COUNTERS = {
  attempts: /\.upstream_(?:cx|rq)_total$/,
  handshakes: /\.ssl\.handshake$/,
  failures: /\.upstream_cx_(?:connect_fail|none_healthy)$/,
  rejections: /\.ssl\.fail_verify_\w+$/,
}
const ADMIN_TIMEOUT_MS = 3_000

/** Reads the counters of the destination's clusters from Envoy's admin API. Create it right before the call. */
export async function envoyWitness(address: string, targets: Targets, signal: AbortSignal): Promise<SidecarWitness> {
  const names = targets.map(({ Service, Datacenter }) => {
    const peer = peerOfLocation(Datacenter)
    return escapeRegex(`${Service}.default.${peer ? `${peer}.external` : `${Datacenter}.internal`}.`)
  })
  // Without the short list, a cluster also has statistics whose values are text.
  const counters = Object.values(COUNTERS).map(({ source }) => source)
  const filter = `^cluster(?:\\.|\\..*[.~])(?:${names.join('|')}).*(?:${counters.join('|')})`
  const query = { format: 'json', filter }
  const totals = async () => {
    const client = new HttpClient({ address, signal: AbortSignal.any([signal, AbortSignal.timeout(ADMIN_TIMEOUT_MS)]) })
    const reply = await client.get(STATS, { query }).catch(() => undefined)
    client.close()
    return reply?.stats
  }
  const before = await totals()
  return {
    name: "Envoy's counters",
    intervalMs: 200,
    async read() {
      const after = before && (await totals())
      if (!before || !after) return undefined
      const sum = (stats: typeof before, pattern: RegExp) =>
        stats.reduce((total, { name, value }) => (pattern.test(name) ? total + Number(value) : total), 0)
      const increase = (kind: keyof typeof COUNTERS) => sum(after, COUNTERS[kind]) - sum(before, COUNTERS[kind])
      return {
        attempts: increase('attempts'),
        handshakes: increase('handshakes'),
        failures: increase('failures'),
        rejections: increase('rejections'),
      }
    },
  }
}

/** Envoy counts an attempt as a connection until it fails, so this covers the default connect timeout and one report. */
const REPORTED_AFTER_MS = 11_000

/** Reads the traffic that the source's sidecars report to the servers. It is slow, but needs no admin API. */
export function trafficWitness(agent: AgentApi, { Source, Datacenter, Targets }: CallDiagnosis): SidecarWitness {
  const startMs = systemClock.nowMs()
  return {
    name: 'its traffic reports',
    intervalMs: REPORTED_AFTER_MS,
    async read() {
      if (systemClock.nowMs() - startMs < REPORTED_AFTER_MS) return undefined
      const query = { service: Source, window: '15s' }
      const summary = await agent.get('', TRAFFIC_SUMMARY_RESOURCE, query).catch(() => undefined)
      const edges = (summary?.Edges ?? []).filter(
        (edge) =>
          edge.Source === Source &&
          edge.SourceDatacenter === Datacenter &&
          Targets.some((each) => each.Service === edge.Destination && each.Datacenter === edge.DestinationDatacenter),
      )
      if (edges.length === 0) return undefined
      const opened = edges.reduce((sum, { Figures }) => sum + Math.min(Figures.Connections, Figures.OpenConnections), 0)
      const failures = edges.reduce((sum, { Figures }) => sum + Figures.FailedConnections - Figures.ProtocolErrors, 0)
      // The reports do not say which of the two was this call, and a retry at another instance causes both.
      if (opened > 0 && failures > 0) return undefined
      return { attempts: opened + failures, handshakes: opened, failures, rejections: 0 }
    },
  }
}
