/**
 * The Lua filter that makes a proxied probe or lifecycle hook look to the application like the kubelet's own request.
 *
 * The kubelet follows redirects to the pod's address, but would find only mTLS on the application's port. Envoy
 * therefore follows the redirects itself, and returns only the final status, so that no other page is exposed. Any
 * client can reach the listener, so Envoy drops the headers with which a client could steer the redirect.
 *
 * Source: https://kubernetes.io/docs/concepts/configuration/liveness-readiness-startup-probes/
 */
import { POD_HOOK_KEY, type PodListener } from '#mesh'
import { luaFilter } from '../http-manager.ts'
import type { HttpFilter } from '../kinds.ts'

/** The same limit as in the kubelet, which fails a probe at the tenth redirect. */
const MAX_REDIRECTS = 9
const COMMON_HEADERS = [':method', ':path', ':authority', ':scheme', 'accept', 'user-agent']
const SCRAPE_HEADERS = ['accept-encoding', 'authorization', 'x-prometheus-scrape-timeout-seconds']

/** Quotes an arbitrary string as a Lua literal. */
const quoted = (text: string): string =>
  `"${[...Buffer.from(text)].map((byte) => (byte > 44 && byte < 123 && byte !== 92 ? String.fromCharCode(byte) : `\\${String(byte).padStart(3, '0')}`)).join('')}"`

/**
 * Lua code that removes all headers that are not allowed. It leaves `x-forwarded-proto`, which Envoy needs for route
 * matching; the route removes that header afterwards.
 */
const DROP_HEADERS = `
local function drop_headers(headers)
  local kept, dropped = {}, {}
  for name, value in pairs(headers) do
    if ALLOWED[name] then kept[name] = value elseif name ~= "x-forwarded-proto" then dropped[#dropped + 1] = name end
  end
  for _, name in ipairs(dropped) do headers:remove(name) end
  return kept
end`

const SCRAPE = 'function envoy_on_request(handle) drop_headers(handle:headers()) end'

const REQUEST = `
local REDIRECTS = {["301"] = true, ["302"] = true, ["303"] = true, ["307"] = true, ["308"] = true}

function envoy_on_request(handle)
  local headers = handle:headers()
  headers:replace(":authority", (headers:get(":authority"):gsub(":" .. LISTENER_PORT .. "$", ":" .. PORT)))
  handle:streamInfo():dynamicMetadata():set("hanse.kubelet", "request", drop_headers(headers))
end

local function resolve(base, reference)
  local path, query = reference:match("^([^?]*)(.*)$")
  local base_path = base:match("^[^?]*")
  if path == "" then return query == "" and base or base_path .. query end
  if path:sub(1, 1) ~= "/" then path = base_path:match("^.*/") .. path end
  local segments, last = {}, ""
  for segment in path:gmatch("/([^/]*)") do
    if segment == ".." then table.remove(segments) elseif segment ~= "." then segments[#segments + 1] = segment end
    last = segment
  end
  if last == "." or last == ".." then segments[#segments + 1] = "" end
  return "/" .. table.concat(segments, "/") .. query
end

-- Points the request at the location. Returns false if the location is not on the application's port.
local function redirect(request, location, pod_address)
  location = location:match("^[^#]*"):gsub("[^!-~]", function(byte) return ("%%%02X"):format(byte:byte()) end)
  if location:sub(1, 2) == "//" then location = SCHEME .. ":" .. location end
  local scheme, authority, rest = location:match("^(%a[%w+.-]*)://([^/?]*)(.*)$")
  if scheme == nil then
    request[":path"] = resolve(request[":path"], location)
    return true
  end
  local host, port = authority:match("^(.*):(%d+)$")
  if host == nil then host, port = authority, SCHEME == "https" and "443" or "80" end
  if scheme:lower() ~= SCHEME or host ~= pod_address or port ~= PORT then return false end
  request[":authority"], request[":path"] = authority, resolve("/", rest)
  return true
end

local function final_status(handle, status, location)
  local request = handle:streamInfo():dynamicMetadata():get("hanse.kubelet")["request"]
  local pod_address = handle:streamInfo():downstreamLocalAddress():match("^(.*):%d+$")
  for _ = 1, ${MAX_REDIRECTS} do
    -- The kubelet counts a redirect that it does not follow as a success.
    if not redirect(request, location, pod_address) then return "200" end
    local response = handle:httpCall(CLUSTER, request, "", 0)
    status, location = response[":status"], response["location"]
    if not REDIRECTS[status] or type(location) ~= "string" then return tonumber(status) < 400 and "200" or status end
  end
  return "508"
end

function envoy_on_response(handle)
  local status, location = handle:headers():get(":status"), handle:headers():get("location")
  if not REDIRECTS[status] or location == nil then return end
  status = final_status(handle, status, location)
  handle:headers():replace(":status", status)
  handle:headers():remove("location")
end`

const REQUIRE_HOOK_KEY = `
local KEY, forward = os.getenv("${POD_HOOK_KEY.variable}"), envoy_on_request

function envoy_on_request(handle)
  if KEY == nil or handle:headers():get("${POD_HOOK_KEY.header}") ~= KEY then
    handle:respond({[":status"] = "403"}, "")
    return
  end
  handle:headers():remove("${POD_HOOK_KEY.header}")
  forward(handle)
end`

/**
 * Builds the Lua filter for a probe, lifecycle hook or metrics listener.
 * @param cluster - the cluster for the application's port
 */
export function podListenerLuaFilter(listener: PodListener, cluster: string): HttpFilter {
  const { kind, listenerPort, port, protocol, headers } = listener
  const allowed = [...COMMON_HEADERS, ...(kind === 'scrape' ? SCRAPE_HEADERS : []), ...(headers ?? [])]
  const source = [
    `local ALLOWED = {${allowed.map((name) => `[${quoted(name)}] = true`).join(', ')}}`,
    `local LISTENER_PORT, PORT, CLUSTER = "${listenerPort}", "${port}", ${quoted(cluster)}`,
    `local SCHEME = "${protocol === 'https' ? 'https' : 'http'}"`,
    DROP_HEADERS,
    kind === 'scrape' ? SCRAPE : REQUEST,
    ...(headers?.includes(POD_HOOK_KEY.header) ? [REQUIRE_HOOK_KEY] : []),
  ]
  return luaFilter(source.join('\n'))
}
