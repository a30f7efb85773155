/**
 * Encodes messages of Envoy's metrics service, as Envoy does.
 */
import { BinaryWriter, WireType } from '@bufbuild/protobuf/wire'
import type { LatencyPoint } from '#codec'
import { quantilesToLatencyPoints } from '../latency.ts'

export const TRUST_DOMAIN = '11111111-2222-3333-4444-555555555555.consul'

/** The name of a service's plain cluster. */
export const clusterOf = (service: string, datacenter = 'dc1'): string =>
  `${service}.default.${datacenter}.internal.${TRUST_DOMAIN}`

/** The quantiles that Envoy reports. */
export const QUANTILES = [0, 0.25, 0.5, 0.75, 0.9, 0.95, 0.99, 0.995, 0.999, 1]

/** A counter or gauge, or a summary with a time for each of QUANTILES. */
export type Value = number | { readonly count: number; readonly times: readonly number[] }

/** Returns the latency points that the server derives from a summary. */
export const pointsOf = (count: number, times: readonly number[]): LatencyPoint[] =>
  quantilesToLatencyPoints(
    count,
    times.flatMap((ms, index) => [QUANTILES[index] ?? 1, ms]),
  )

/** Encodes a length-delimited field. */
export const field = (number: number, ...parts: readonly Uint8Array[]): Uint8Array =>
  new BinaryWriter().tag(number, WireType.LengthDelimited).bytes(Buffer.concat(parts)).finish()
const text = (number: number, value: string) => field(number, Buffer.from(value))
const double = (number: number, value: number) => new BinaryWriter().tag(number, WireType.Bit64).double(value).finish()
const varint = (number: number, value: number) => new BinaryWriter().tag(number, WireType.Varint).uint64(value).finish()

function metric(name: string, value: Value): Uint8Array {
  if (typeof value === 'number') return field(name.endsWith('_active') ? 2 : 3, double(1, value))
  const quantiles = value.times.map((ms, index) => field(3, double(1, QUANTILES[index] ?? 1), double(2, ms)))
  return field(4, varint(1, value.count), double(2, 0), ...quantiles)
}

/** Encodes the fields of a statistic that follow its name. */
export const statisticValue = (name: string, value: Value): Uint8Array =>
  Buffer.concat([varint(3, 0), field(4, metric(name, value), varint(6, 1.8e12))])

/** Encodes one statistic of a StreamMetricsMessage. */
export const statistic = (name: string, value: Value): Uint8Array =>
  field(2, text(1, name), statisticValue(name, value))

/**
 * Returns a StreamMetricsMessage.
 *
 * @param clusters - the statistics of each cluster
 * @param proxy - set in the first message of a stream
 */
export function metricsReport(
  clusters: Readonly<Record<string, Readonly<Record<string, Value>>>>,
  proxy?: { readonly id: string; readonly node: string },
): Buffer {
  const metadata = proxy && field(3, field(1, text(1, 'node_name'), field(2, text(3, proxy.node))))
  const families = Object.entries(clusters).flatMap(([cluster, stats]) =>
    Object.entries(stats).map(([name, value]) => statistic(`cluster.${cluster}.${name}`, value)),
  )
  return Buffer.concat([...(metadata ? [field(1, field(1, text(1, proxy.id), metadata))] : []), ...families])
}
