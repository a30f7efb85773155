/**
 * Makes Envoy report its traffic to the Hanse servers, with a metrics service sink.
 *
 * The sink sends every used statistic at each flush. A statistics matcher would also remove them from the user's own
 * sinks and from Prometheus, so a Lua filter on the servers' cluster removes from each message what the server does not
 * need. It runs on Envoy's main thread, and never for the application's requests.
 */
import { TOKEN_METADATA_KEY } from '../login-metadata.ts'
import { type Message, typed } from '../messages.ts'
import type { HttpFilter } from '../resources/kinds.ts'
import {
  ACCESS_LOG_PATH,
  MAX_REPORT_BYTES,
  METRICS_PATH,
  REPORTED_STATS,
  XDS_SERVER_CLUSTER,
} from '../traffic/protocol.ts'
import { luaString } from './merged-metrics.ts'

/** The gRPC metadata that authenticates a proxy. */
export type Credentials = readonly { readonly key: string; readonly value: string }[]

/**
 * Closes a connection to a server that has carried no stream for less than a flush interval. The server ends a report
 * stream that had to wait for its connection (report-streams.ts), and Envoy sends the next report to the next server.
 * The reports thus settle on the connection of the xDS stream, and no second connection stays open.
 */
export const SERVER_IDLE_TIMEOUT = '4s'

/** Returns the sink. Counters are deltas, so that a server needs no earlier report to understand one. */
export const trafficSink = (credentials: Credentials): Message<'envoy.config.metrics.v3.StatsSink'> => ({
  name: 'envoy.stat_sinks.metrics_service',
  typed_config: typed('envoy.config.metrics.v3.MetricsServiceConfig', {
    transport_api_version: 'V3',
    grpc_service: { initial_metadata: credentials, envoy_grpc: { cluster_name: XDS_SERVER_CLUSTER } },
    report_counters_as_deltas: true,
    histogram_emit_mode: 'SUMMARY',
  }),
})

/**
 * Shrinks a StreamMetricsMessage. It keeps the ID and the metadata of the node, and the wanted statistics of mesh
 * clusters unless they are zero. Every field that it reads is length-delimited, except for the type of a metric.
 */
const SHRINK = `
local byte, sub, char, floor = string.byte, string.sub, string.char, math.floor
local WANTED = {${Object.keys(REPORTED_STATS).map((name) => `${name} = true`)}}
local ZERO = "\\9\\9" .. string.rep("\\0", 8)

local function span(text, at)
  local length, scale = 0, 1
  repeat
    at = at + 1
    local each = byte(text, at)
    length, scale = length + each % 128 * scale, scale * 128
  until each < 128
  return at + 1, at + 1 + length
end

local function field(tag, value)
  local head, length = char(tag), #value
  while length >= 128 do head, length = head .. char(length % 128 + 128), floor(length / 128) end
  return head .. char(length) .. value
end

local function identifier(text, start)
  local kept = ""
  local at, stop = span(text, start)
  while at < stop and byte(text, at) <= 26 do
    local _, after = span(text, at)
    kept, at = kept .. sub(text, at, after - 1), after
  end
  return field(10, field(10, kept))
end

local function wanted(text, start)
  local name, after = span(text, start)
  if byte(text, name) ~= 99 then return false end
  if byte(text, after) == 24 and byte(text, after + 2) == 34 then
    local value = span(text, after + 2)
    if byte(text, value) == 34 then
      local count = span(text, value)
      if sub(text, count, count + 1) == "\\8\\0" then return false end
    elseif sub(text, value + 1, value + 10) == ZERO then return false end
  end
  return WANTED[string.match(sub(text, math.max(name, after - 40), after - 1), "%.consul%.([%w_]+)$")]
end

local function shrink(text)
  local a, b, c, d = byte(text, 2, 5)
  if ((a * 256 + b) * 256 + c) * 256 + d ~= #text - 5 then return text end
  local kept, size, at = {}, 0, 6
  while at <= #text do
    local start, after = span(text, at)
    local tag, part = byte(text, at), nil
    if tag == 10 then part = identifier(text, start)
    elseif tag == 18 and wanted(text, start) then part = sub(text, at, after - 1) end
    if part and size + #part <= ${MAX_REPORT_BYTES} then kept[#kept + 1], size = part, size + #part end
    at = after
  end
  return char(0, 0, floor(size / 65536), floor(size / 256) % 256, size % 256) .. table.concat(kept)
end
`

/**
 * Returns the upstream HTTP filter of the servers' cluster. It also authenticates the access log of denials, so that
 * the listeners that configure that log contain no token.
 */
export const trafficFilter = (credentials: Credentials): HttpFilter => ({
  name: 'hanse.traffic_reports',
  typed_config: typed('envoy.extensions.filters.http.lua.v3.Lua', {
    default_source_code: {
      inline_string: `${SHRINK}
function envoy_on_request(handle)
  local headers = handle:headers()
  local path = headers:get(":path")
  if path == "${ACCESS_LOG_PATH}" and headers:get("${TOKEN_METADATA_KEY}") == nil then
${credentials.map(({ key, value }) => `    headers:replace("${key}", ${luaString(value)})`).join('\n')}
  elseif path == "${METRICS_PATH}" then
    for chunk in handle:bodyChunks() do
      if chunk:length() > 5 then chunk:setBytes(shrink(chunk:getBytes(0, chunk:length()))) end
    end
  end
end
`,
    },
  }),
})
