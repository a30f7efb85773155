/**
 * Validates the samples in a proxy's traffic report, and converts them to the counters that the store uses.
 */
import { isIP } from 'node:net'
import { isWildcardName } from '#base'
import { peerOfLocation, type TrafficSample } from '#codec'
import { COUNTER_INDEX_BY_FIELD, type TrafficAccumulator } from './edge-counters.ts'

/** Maximum number of samples that the store reads from one report. */
export const MAX_SAMPLES_PER_REPORT = 2000
/** Maximum number of latency points in one sample. */
export const MAX_LATENCY_POINTS = 512
/** The longest service or datacenter name in a sample. */
export const MAX_PEER_NAME_LENGTH = 256
/**
 * Maximum value of a counter in a sample. No proxy reaches it between two reports, and it is small enough that sums
 * stay exact.
 */
const MAX_COUNT = 2 ** 40

/** Whether a reported counter is in range. */
export const isCount = (value: number): boolean => value >= 0 && value <= MAX_COUNT
const isName = (name: string): boolean =>
  name.length <= MAX_PEER_NAME_LENGTH && !/[\p{Cc}\p{Cs}\p{Zl}\p{Zp}\p{Bidi_Control}]/u.test(name)

/**
 * Returns whether a service and datacenter name are valid as the source or destination of reported traffic. Control
 * characters are rejected because they could inject terminal escape sequences. Wildcards are rejected because the UI
 * offers to create an intention for a denied call, and a service named `*` would make that a wildcard intention.
 */
export const isValidTrafficPeer = (service: string, datacenter: string): boolean =>
  service !== '' && datacenter !== '' && isName(service) && isName(datacenter) && !isWildcardName(service)

/** Whether a record has a port, and an IP address or none. */
export const isValidPeerAddress = ({ Address, Port }: { readonly Address: string; readonly Port: number }): boolean =>
  (Address === '' || (isIP(Address) !== 0 && !Address.includes('%'))) && Port >= 1 && Port <= 65_535

/** Whether every number of a sample is in range. */
export const areSampleValuesInRange = (sample: TrafficSample): boolean =>
  isCount(sample.Requests) &&
  isCount(sample.Errors) &&
  isCount(sample.Denied) &&
  isCount(sample.Connections) &&
  isCount(sample.FailedConnections) &&
  isCount(sample.ProtocolErrors) &&
  isCount(sample.OpenConnections) &&
  isCount(sample.BytesSent) &&
  isCount(sample.BytesReceived) &&
  (sample.Statuses ?? []).every(({ Count }) => isCount(Count)) &&
  (sample.Latency?.length ?? 0) <= MAX_LATENCY_POINTS &&
  (sample.Latency ?? []).every(({ Ms, Count }) => isCount(Ms) && isCount(Count))

/** Whether a validated sample has nothing to record. */
export const isQuietSample = (sample: TrafficSample): boolean =>
  sample.Requests + sample.Errors + sample.Denied + sample.BytesSent + sample.BytesReceived === 0 &&
  sample.Connections + sample.FailedConnections + sample.ProtocolErrors + sample.OpenConnections === 0 &&
  !sample.Statuses?.length &&
  !sample.Latency?.length

const GOLDEN_RATIO = 0.6180339887498949
/** Returns the next of a sequence of evenly distributed offsets for `fillAccumulatorFromSample`. */
export const nextDitherOffset = (offset: number): number => (offset + GOLDEN_RATIO) % 1

/**
 * Overwrites `tally` with the counters and latencies of a validated sample.
 *
 * @param offset - a dithering value from 0 to 1, which must be evenly distributed across samples. It is added to
 *   fractional latency counts before they are rounded down, so that a count of 0.05 is recorded once in twenty samples
 *   instead of never.
 */
export function fillAccumulatorFromSample(tally: TrafficAccumulator, sample: TrafficSample, offset: number): void {
  const { counts } = tally
  tally.clear()
  if (sample.IsInbound) {
    counts[COUNTER_INDEX_BY_FIELD.DeniedAtCallee] = Math.round(sample.Denied)
    counts[COUNTER_INDEX_BY_FIELD.DeniedRequests] = Math.round(Math.min(sample.Requests, sample.Denied))
    if (peerOfLocation(sample.PeerDatacenter) === '') return
  } else counts[COUNTER_INDEX_BY_FIELD.DeniedAtCaller] = Math.round(sample.Denied)
  counts[COUNTER_INDEX_BY_FIELD.OpenConnections] = Math.round(sample.OpenConnections)
  counts[COUNTER_INDEX_BY_FIELD.Requests] = Math.round(sample.Requests)
  counts[COUNTER_INDEX_BY_FIELD.Errors] = Math.round(sample.Errors)
  counts[COUNTER_INDEX_BY_FIELD.Connections] = Math.round(sample.Connections)
  counts[COUNTER_INDEX_BY_FIELD.FailedConnections] = Math.round(sample.FailedConnections)
  counts[COUNTER_INDEX_BY_FIELD.ProtocolErrors] = Math.round(sample.ProtocolErrors)
  counts[COUNTER_INDEX_BY_FIELD.BytesSent] = Math.round(sample.BytesSent)
  counts[COUNTER_INDEX_BY_FIELD.BytesReceived] = Math.round(sample.BytesReceived)
  for (const { Code, Count } of sample.Statuses ?? []) tally.statuses.add(Code, Math.round(Count))
  let carry = offset
  for (const { Ms, Count } of sample.Latency ?? []) {
    const whole = Math.floor(carry + Count)
    carry += Count - whole
    if (whole > 0) tally.latency.add(Ms, whole)
  }
}
