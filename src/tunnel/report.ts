/**
 * Reports an agent's tunnels to the local servers, for `hanse federation status`, and sets the agent's gauges.
 */
import { canonicalHost, errorMessageOf, formatHostPort, type HostPort, SECOND_MS, sleep } from '#base'
import type { HttpClient } from '#client'
import { TUNNEL_REPORT_LIMITS, type TunnelPeerReport } from '#codec'
import type { TunnelAgent } from './agent.ts'
import type { TunnelAgentStatus, TunnelDependencies, TunnelStatus } from './context.ts'

/** The servers forget a report after three intervals. */
const REPORT_INTERVAL_MS = 5 * SECOND_MS
/** Single reports fail during every leader election. */
const FAILURES_BEFORE_WARNING = 3

/** Reports until the signal aborts. @param gateway - the service name and LAN address of the agent's mesh gateway */
export async function reportTunnels(
  agent: Pick<TunnelAgent, 'config' | 'status'>,
  client: HttpClient,
  gateway: { readonly service: string; readonly address: HostPort },
  { clock, log, metrics, signal }: Pick<TunnelDependencies, 'clock' | 'log' | 'metrics'> & { signal: AbortSignal },
): Promise<void> {
  const sender = {
    Service: gateway.service,
    Address: formatHostPort(canonicalHost(gateway.address.host), gateway.address.port),
  }
  const send = (Tunnels: object) =>
    client.request('PUT', '/v1/internal/gateway-traffic', {
      body: { ...sender, Tunnels },
      signal,
      timeoutMs: REPORT_INTERVAL_MS,
    })
  let failures = 0
  while (!signal.aborted) {
    const { status, config } = agent
    metrics.gauge('hanse.tunnel.open', status.Tunnels.length)
    metrics.gauge('hanse.tunnel.streams', countStreams(status.Tunnels))
    metrics.gauge('hanse.tunnel.failing', status.Tunnels.filter(isFailing).length)
    // Without a config, the servers may not know the gateway yet.
    if (config) {
      const error = await send({ Peers: peersOf(status), Error: printable(status.Error) }).then(
        (response) => (response.status === 200 ? undefined : response.body.toString().trim()),
        errorMessageOf,
      )
      failures = error === undefined ? 0 : failures + 1
      if (failures === FAILURES_BEFORE_WARNING && !signal.aborted)
        log.warn('failed to report the tunnels to the servers', { error })
    }
    await sleep(clock, REPORT_INTERVAL_MS, signal).catch(() => undefined)
  }
}

const countStreams = (tunnels: TunnelAgentStatus['Tunnels']) => tunnels.reduce((sum, { Streams }) => sum + Streams, 0)

/** Dials to a gateway that is shutting down are expected to fail. */
const isFailing = (tunnel: TunnelStatus) => tunnel.IsServing && tunnel.Error !== ''
const printable = (text: string) => text.slice(0, TUNNEL_REPORT_LIMITS.errorLength).replaceAll(/[^ -~]/g, '?')

function peersOf({ Tunnels, Failures, Relayed }: TunnelAgentStatus): readonly TunnelPeerReport[] {
  const tunnels = Map.groupBy(Tunnels, ({ Datacenter }) => Datacenter)
  const errors = new Map(Failures.map((each) => [each.Datacenter, each.Error]))
  const names = [...new Set([...tunnels.keys(), ...errors.keys(), ...Relayed])]
  return names.slice(0, TUNNEL_REPORT_LIMITS.peers).map((Datacenter) => {
    const open = tunnels.get(Datacenter) ?? []
    // The other end measures the round trip and words the error. Neither may make the whole report invalid or too large.
    const roundTripMs = Math.max(0, ...open.map(({ RoundTripMs }) => RoundTripMs || 0))
    const failing = open.filter(isFailing)
    return {
      Datacenter,
      Open: open.length,
      Serving: open.filter(({ IsServing }) => IsServing).length,
      Streams: countStreams(open),
      RoundTripMs: Math.ceil(Math.min(roundTripMs, TUNNEL_REPORT_LIMITS.roundTripMs)),
      Failing: failing.length,
      Error: printable(failing[0]?.Error ?? errors.get(Datacenter) ?? ''),
      IsRelayed: Relayed.includes(Datacenter),
    }
  })
}
