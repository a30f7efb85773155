/**
 * Reports a mesh gateway's cross-datacenter traffic to the local servers, with one small request every few seconds.
 */
import { type Clock, errorMessageOf, formatHostPort, type HostPort, type Logger, sleep } from '#base'
import type { HttpClient } from '#client'
import type { TrafficCounters } from './traffic-counters.ts'

/** The interval between reports. The servers consider a gateway gone after three intervals without a report. */
const REPORT_INTERVAL_MS = 5_000
/** Retry interval after a 403, in case the token's permissions are changed. */
const FORBIDDEN_RETRY_MS = 300_000

/** The reporting gateway and its counters. */
export interface TrafficReportOptions {
  readonly service: string
  /** The gateway's LAN address, which distinguishes gateways with the same service name. */
  readonly lan: HostPort
  readonly traffic: TrafficCounters
}

/**
 * Reports until the signal aborts. A failed report loses no bytes, because each report contains totals rather than
 * deltas.
 */
export async function reportTraffic(
  { service, lan, traffic }: TrafficReportOptions,
  { client, clock, log, signal }: { client: HttpClient; clock: Clock; log: Logger; signal: AbortSignal },
): Promise<void> {
  let isLogged = false
  while (!signal.aborted) {
    const report = { Service: service, Address: formatHostPort(lan.host, lan.port), Passed: traffic.totals }
    const failure = await client
      .request('PUT', '/v1/internal/gateway-traffic', { body: { ...report, Limits: traffic.limits.take() }, signal })
      .then(
        (response) =>
          response.status === 200 ? undefined : { status: response.status, text: response.body.toString().trim() },
        (error: unknown) => ({ status: 0, text: errorMessageOf(error) }),
      )
    if (signal.aborted) return
    const isForbidden = failure?.status === 403
    if (failure) {
      const level = isForbidden && !isLogged ? 'info' : 'debug'
      isLogged ||= isForbidden
      log[level]('failed to report gateway traffic to the servers', { error: failure.text })
    }
    await sleep(clock, isForbidden ? FORBIDDEN_RETRY_MS : REPORT_INTERVAL_MS, signal).catch(() => undefined)
  }
}
