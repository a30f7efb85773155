/**
 * Metrics merging: serves Envoy's and the application's metrics in one response. Merging is needed because Prometheus
 * scrapes one port per pod, and the application's own port may require mTLS.
 */
import type { HostPort } from '#base'
import { luaFilter } from '../resources/http-manager.ts'
import type { HttpFilter } from '../resources/kinds.ts'

/** The Prometheus path of Envoy's admin interface. */
export const ENVOY_METRICS_PATH = '/stats/prometheus'
/**
 * Timeout for each of the two metrics requests (to Envoy and to the application). Both must finish within Prometheus's
 * default scrape timeout of ten seconds.
 */
const TIMEOUT_MS = 4_000

/** The application's metrics endpoint. */
export interface AppMetricsEndpoint {
  readonly at: HostPort
  /** The IP address that Envoy tries if `at` refuses the connection. */
  readonly fallbackHost?: string
  readonly path: string
}

interface Merged {
  /** The path that serves the merged metrics. */
  readonly path: string
  readonly service: AppMetricsEndpoint
  /**
   * Two cluster names: `own` is the cluster that serves Envoy's metrics, and `other` is the cluster that serves the
   * application's metrics.
   */
  readonly own: string
  readonly other: string
}

/** Quotes an arbitrary string as a Lua literal. */
export const quoteLuaString = (text: string): string =>
  `"${[...Buffer.from(text)].map((byte) => `\\${String(byte).padStart(3, '0')}`).join('')}"`

/**
 * A Lua filter that fetches Envoy's and the application's metrics and concatenates them. If the request to the
 * application fails, the application's metrics are replaced by a comment line, which Prometheus ignores.
 */
export const mergedMetricsFilter = ({ path, service, own, other }: Merged): HttpFilter =>
  luaFilter(`
function fetch(handle, cluster, path)
  local headers, body = handle:httpCall(
    cluster, {[":method"] = "GET", [":path"] = path, [":authority"] = "127.0.0.1"}, "", ${TIMEOUT_MS})
  return headers[":status"], body or ""
end
function envoy_on_request(handle)
  if string.gsub(handle:headers():get(":path"), "%?.*", "") ~= ${quoteLuaString(path)} then return end
  local status, text = fetch(handle, "${own}", "${ENVOY_METRICS_PATH}")
  if status ~= "200" then
    handle:respond({[":status"] = "503"}, text)
    return
  end
  local app_status, metrics = fetch(handle, "${other}", ${quoteLuaString(service.path)})
  if app_status ~= "200" then
    metrics = "# the application answers " .. app_status .. " to the question for its metrics\\n"
  end
  handle:respond({[":status"] = "200", ["content-type"] = "text/plain; version=0.0.4"}, text .. metrics)
end
`)
