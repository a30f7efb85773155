/**
 * Validates the samples of a report, and converts them to tallies.
 */
import { isWildcardName } from '#base'
import type { TrafficSample } from '#codec'
import { AT, type Tally } from './tally.ts'

/** The most samples that the store reads from one report. */
export const MAX_REPORT_SAMPLES = 2000
/** The most latency points in one sample. */
export const MAX_LATENCY_POINTS = 512
/** The longest service or datacenter name in a sample. */
export const MAX_PEER_NAME_LENGTH = 256
/** More than a proxy can count between two reports, and small enough that sums stay exact. */
const MAX_COUNT = 2 ** 40

const isCount = (value: number): boolean => value >= 0 && value <= MAX_COUNT
const isName = (name: string): boolean =>
  name.length <= MAX_PEER_NAME_LENGTH && !/[\p{Cc}\p{Cs}\p{Zl}\p{Zp}\p{Bidi_Control}]/u.test(name)

/**
 * Whether an edge may have this service and datacenter at one end. Control characters could drive a terminal, and the
 * UI would offer a wildcard intention for a denied call from or to `*`.
 */
export const isValidEnd = (service: string, datacenter: string): boolean =>
  service !== '' && datacenter !== '' && isName(service) && isName(datacenter) && !isWildcardName(service)

/** Whether every number of a sample is in range. */
export const hasValidNumbers = (sample: TrafficSample): boolean =>
  isCount(sample.Requests) &&
  isCount(sample.Errors) &&
  isCount(sample.Denied) &&
  isCount(sample.Connections) &&
  isCount(sample.FailedConnections) &&
  isCount(sample.OpenConnections) &&
  isCount(sample.BytesSent) &&
  isCount(sample.BytesReceived) &&
  (sample.Latency?.length ?? 0) <= MAX_LATENCY_POINTS &&
  (sample.Latency ?? []).every(({ Ms, Count }) => isCount(Ms) && isCount(Count))

/**
 * Fills a tally from a valid sample.
 *
 * @param offset - from 0 to 1, and evenly spread over the samples. Latency counts may be fractions, which are rounded
 * at this offset, so that a point of 0.05 requests counts once in twenty samples instead of never.
 */
export function fillTally(tally: Tally, sample: TrafficSample, offset: number): void {
  const { counts } = tally
  tally.clear()
  if (sample.IsInbound) {
    counts[AT.DeniedAtCallee] = Math.round(sample.Denied)
    counts[AT.DeniedRequests] = Math.round(Math.min(sample.Requests, sample.Denied))
    return
  }
  counts[AT.OpenConnections] = Math.round(sample.OpenConnections)
  counts[AT.Requests] = Math.round(sample.Requests)
  counts[AT.Errors] = Math.round(sample.Errors)
  counts[AT.Connections] = Math.round(sample.Connections)
  counts[AT.FailedConnections] = Math.round(sample.FailedConnections)
  counts[AT.BytesSent] = Math.round(sample.BytesSent)
  counts[AT.BytesReceived] = Math.round(sample.BytesReceived)
  counts[AT.DeniedAtCaller] = Math.round(sample.Denied)
  let carry = offset
  for (const { Ms, Count } of sample.Latency ?? []) {
    const whole = Math.floor(carry + Count)
    carry += Count - whole
    tally.latency.add(Ms, whole)
  }
}
