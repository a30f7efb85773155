/**
 * Sends the built-in sidecar's traffic counts to the agent. A failure never affects the traffic itself.
 */
import { type Clock, errorMessageOf, type Logger, sleep } from '#base'
import { encodePathSegment, type HttpClient } from '#client'
import { TrafficSample } from '#codec'
import { TRAFFIC_REPORT_INTERVAL_MS } from '#traffic'
import { isUnknownPathResponse } from '../unsupported-server.ts'
import type { TrafficMeter } from './traffic-meter.ts'

/**
 * The report interval while the server does not collect traffic. The sidecar keeps trying, because a server upgrade or
 * restart may enable collection.
 */
export const TRAFFIC_REPORT_BACKOFF_MS = 60_000
const TIMEOUT_MS = 2_000
/** The HTTP status that a server returns if traffic collection is disabled. */
const DISABLED = 204

interface ReportDependencies {
  readonly client: HttpClient
  readonly clock: Clock
  readonly log: Logger
}

/**
 * Reports at every interval, even without traffic, so that the server can distinguish an idle sidecar from a sidecar
 * that has stopped reporting. When the signal aborts, sends a last report and resolves.
 *
 * A failed report is not retried. If the server did receive it, a retry would count the traffic twice; if not, the
 * traffic would be attributed to the wrong time.
 */
export async function reportSidecarTraffic(
  proxyId: string,
  meter: TrafficMeter,
  { signal, ...dependencies }: ReportDependencies & { readonly signal: AbortSignal },
): Promise<void> {
  const pause = (ms: number) => sleep(dependencies.clock, ms, signal).catch(() => undefined)
  for (;;) {
    const isLast = signal.aborted
    const isWanted = await send(proxyId, meter, dependencies)
    if (isLast) return
    await pause(isWanted ? TRAFFIC_REPORT_INTERVAL_MS : TRAFFIC_REPORT_BACKOFF_MS)
    if (isWanted) continue
    if (signal.aborted) return
    // Discard the counts that accumulated during the backoff. If they were sent, the server would attribute a whole
    // minute of traffic to one report interval.
    meter.take()
  }
}

/** Sends one report. @returns false if the server does not collect traffic */
async function send(proxyId: string, meter: TrafficMeter, { client, log }: ReportDependencies): Promise<boolean> {
  const failed = (error: string) => log.debug('failed to report traffic to the agent', { error })
  try {
    const path = `/v1/internal/proxy-traffic/${encodePathSegment(proxyId)}`
    const Samples = meter.take().map((sample) => TrafficSample.toJson(sample))
    const { status, body } = await client.request('PUT', path, {
      body: { Samples, Limits: meter.limits.take() },
      timeoutMs: TIMEOUT_MS,
    })
    if (status === DISABLED || isUnknownPathResponse(status, body.toString())) return false
    if (status !== 200) failed(body.toString().trim())
  } catch (error) {
    failed(errorMessageOf(error))
  }
  return true
}
