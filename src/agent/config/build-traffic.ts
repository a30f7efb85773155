/**
 * Builds and validates the tracing and access log defaults for the Envoy proxies that this server configures.
 */
import { isIP } from 'node:net'
import { type HostPort, parseHostPort } from '#base'
import type { TelemetryDefaults } from '#xds'
import type { ConfigTreeReader } from './read.ts'

const ENDPOINT = 'traffic.tracing.otlp_endpoint'
const SAMPLING = 'traffic.tracing.sampling_percent'
const OTLP_GRPC_PORT = 4317

export function buildProxyTelemetry(reader: ConfigTreeReader): TelemetryDefaults {
  const collector = parseCollectorAddress(reader.text(ENDPOINT))
  return {
    accessLogs: reader.bool('traffic.access_logs'),
    tracing: collector && { collector, samplingPercent: reader.number(SAMPLING) },
  }
}

/**
 * Validates the tracing settings, and calls `problem` for each error. The messages never quote the OTLP endpoint,
 * because it could contain a password.
 */
export function validateProxyTelemetry(reader: ConfigTreeReader, problem: (key: string, reason: string) => void): void {
  const endpoint = reader.text(ENDPOINT)
  if (endpoint !== '' && !parseCollectorAddress(endpoint)) {
    problem(ENDPOINT, 'it must be the HOST:PORT of an OTLP/gRPC receiver without TLS, such as "otel-collector:4317"')
  }
  const percent = reader.number(SAMPLING)
  if (!(percent >= 0 && percent <= 100)) problem(SAMPLING, 'it must be between 0 and 100')
}

/** Parses the collector's address as `HOST:PORT` or as `http://HOST:PORT`, the form that OpenTelemetry SDKs use. */
function parseCollectorAddress(text: string): HostPort | undefined {
  const found = parseHostPort(text.replace(/^http:\/\/(.*?)\/?$/, '$1'), OTLP_GRPC_PORT)
  if (!found || found.port === 0) return undefined
  return /^[\w.-]{1,253}$/.test(found.host) || (isIP(found.host) === 6 && !found.host.includes('%')) ? found : undefined
}
