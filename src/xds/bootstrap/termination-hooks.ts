/**
 * The preStop hooks that a sidecar's Envoy serves on its readiness port. With them, a pod terminates without failing
 * calls even if the control plane never tells the callers.
 *
 * 1. The sidecar's hook asks HTTP callers to close their connections. The application's hook waits.
 * 2. After the delay, the sidecar releases the application's hook as soon as no call has arrived for a second. If the
 *    servers do not know of the termination yet, the sidecar first starts to refuse calls, for a few seconds.
 * 3. The sidecar refuses calls to ports that the application has closed, and returns when running requests are done.
 *
 * A refused connection is closed before the TLS handshake, and a refused request is marked, so callers retry both on
 * another instance. The hooks are written in Lua, so they need no shell and start no process on a busy node.
 */
import { MAX_SHUTDOWN_HOLD_SECONDS, POD_HOOK_KEY, TERMINATION_HOOK_PATHS } from '#mesh'
import { packAny } from '../messages.ts'
import { luaFilter } from '../resources/http-manager.ts'
import { LOCAL_APP_CLUSTER } from '../resources/inbound/local-cluster.ts'
import { REFUSAL_RUNTIME_PREFIX, TERMINATING_CLUSTER } from '../resources/inbound/termination.ts'
import type { HttpFilter, Route } from '../resources/kinds.ts'
import { NO_TIMEOUTS } from '../resources/values.ts'

/** The cluster for Envoy's own readiness listener. */
export const READY_CLUSTER = 'self_ready'
/** Envoy's Lua has no timers, so a hook sleeps by requesting this path. The status is 202 while the shutdown is held. */
const PAUSE_PATH = '/prestop/pause'
const PAUSE = '0.05s'
const HOLD_RUNTIME_KEY = 'termination.holds_shutdown'
/** Time for the calls that Envoy accepted just before it began to refuse to reach the application. */
const SETTLE_MS = 250
/** An application that still listens this long after its release means to serve, and may be the last instance. */
const MAX_EARLY_REFUSAL_MS = 5_000
/** Linux lists the listening sockets first, so the rest of a large table need not be read. */
const MAX_CONNECTED_SOCKETS = 200

const script = (adminCluster: string) => String.raw`
local function call(handle, cluster, method, path)
  local headers, body = handle:httpCall(cluster, {[":method"] = method, [":path"] = path, [":authority"] = "pod"}, "", 0)
  assert(headers[":status"]:sub(1, 1) == "2", path .. " failed")
  return body or "", headers[":status"]
end
local function admin(handle, method, path) return (call(handle, "${adminCluster}", method, path)) end
local function pause(handle) return select(2, call(handle, "${READY_CLUSTER}", "GET", "${PAUSE_PATH}")) == "202" end
local function hold(handle, percent) admin(handle, "POST", "/runtime_modify?${HOLD_RUNTIME_KEY}=" .. percent) end

local function inbound_total(handle, suffix)
  local sum, path = 0, "/stats?usedonly&filter=public_listener.downstream_" .. suffix
  for value in admin(handle, "GET", path):gmatch(": (%d+)\n") do sum = sum + tonumber(value) end
  return sum
end

local function servers_know(handle)
  return admin(handle, "GET", "/stats?filter=%5Ecluster.${TERMINATING_CLUSTER}.membership_total") ~= ""
end

local function listening_ports()
  local ports = {}
  for _, path in ipairs({"/proc/net/tcp", "/proc/net/tcp6"}) do
    local file, connected = io.open(path), 0
    if file then
      for line in file:lines() do
        local port = line:match("^ *%d+: %x+:(%x+) %x+:%x+ 0A ")
        if port then ports[tonumber(port, 16)] = true else connected = connected + 1 end
        if connected > ${MAX_CONNECTED_SOCKETS} then break end
      end
      file:close()
    end
  end
  return ports
end

-- Returns the public listener's name, and the application's open ports. A Service can also target a port of Envoy.
local function find_inbound(handle)
  local open, ports = listening_ports(), {}
  local statuses = admin(handle, "GET", "/listeners?format=json")
  local listener = statuses:match('"name": *"(public_listener[^"]*)"')
  for port in statuses:gmatch('"port_value": *(%d+)') do open[tonumber(port)] = nil end
  for line in admin(handle, "GET", "/clusters"):gmatch("[^\n]+") do
    local port = tonumber(line:find("${LOCAL_APP_CLUSTER}", 1, true) and line:match(":(%d+)::cx_total::") or "")
    if port and open[port] then ports[#ports + 1], open[port] = port, nil end
  end
  return listener, ports
end

-- Refuses the calls to closed ports, or all calls. Returns whether a port is still open.
local function refuse(handle, inbound, refuses_all)
  local open, is_serving, query = listening_ports(), false, ""
  for _, port in ipairs(inbound.ports) do
    is_serving = is_serving or open[port]
    query = query .. "${REFUSAL_RUNTIME_PREFIX}" .. port .. ((refuses_all or not open[port]) and "=100&" or "=&")
  end
  local limit = (refuses_all or not is_serving) and "0" or ""
  query = query .. "envoy.resource_limits.listener." .. inbound.listener .. ".connection_limit=" .. limit
  if query ~= inbound.query then admin(handle, "POST", "/runtime_modify?" .. query) end
  inbound.query = query
  return is_serving
end

-- Follows the application's ports until the given time. Returns false as soon as all are closed.
local function watch(handle, inbound, until_ms, refuses_all)
  while refuse(handle, inbound, refuses_all) do
    if handle:timestamp() >= until_ms then return true end
    pause(handle)
  end
  return false
end

local function release_application(handle, inbound, due_ms)
  local before
  for second = -1, ${MAX_SHUTDOWN_HOLD_SECONDS - 2} do
    watch(handle, inbound, due_ms + second * 1000)
    local calls = inbound_total(handle, ".._total")
    if calls == before then break end
    before = calls
  end
  -- Callers that were told and still call have no other instance, or want this one.
  if servers_know(handle) then return end
  watch(handle, inbound, handle:timestamp() + ${SETTLE_MS}, true)
  hold(handle, 0)
  for _ = 1, ${MAX_EARLY_REFUSAL_MS / 1_000} do
    if not watch(handle, inbound, handle:timestamp() + 1000, true) or servers_know(handle) then return end
  end
end

local function sidecar_hook(handle, seconds)
  local due_ms = handle:timestamp() + seconds * 1000
  local listener, ports = find_inbound(handle)
  admin(handle, "POST", "/drain_listeners?graceful&inboundonly&skip_exit")
  if listener == nil or #ports == 0 then return end
  local inbound = {listener = listener, ports = ports}
  if seconds > 0 then
    hold(handle, 100)
    release_application(handle, inbound, due_ms)
    hold(handle, 0)
  end
  watch(handle, inbound, math.huge)
  while inbound_total(handle, "rq_active") > 0 do
    for _ = 1, 5 do pause(handle) end
  end
end

-- Changes nothing, because the kubelet also runs this hook when it restarts the container after a failed probe.
local function application_hook(handle, seconds)
  local due_ms = handle:timestamp() + seconds * 1000
  repeat
    local extra_ms = pause(handle) and ${MAX_SHUTDOWN_HOLD_SECONDS * 1_000} or 0
  until handle:timestamp() >= due_ms + extra_ms
end

local HOOKS = {["${TERMINATION_HOOK_PATHS.sidecar}"] = sidecar_hook, ["${TERMINATION_HOOK_PATHS.application}"] = application_hook}
local KEY = os.getenv("${POD_HOOK_KEY.variable}")

function envoy_on_request(handle)
  local path, seconds = (handle:headers():get(":path") or ""):match("^([%a/]+)(%d+)$")
  local hook = HOOKS[path]
  if hook == nil then return end
  local is_allowed = KEY ~= nil and handle:headers():get("${POD_HOOK_KEY.header}") == KEY
  if is_allowed then hook(handle, tonumber(seconds)) end
  handle:respond({[":status"] = is_allowed and "200" or "403"}, "")
end
`

/** Returns the readiness listener's filters for the hooks. */
export const terminationHookFilters = (adminCluster: string): HttpFilter[] => [
  {
    name: 'envoy.filters.http.fault',
    typed_config: packAny('envoy.extensions.filters.http.fault.v3.HTTPFault', {
      delay: { fixed_delay: PAUSE, percentage: { numerator: 100 } },
      headers: [{ name: ':path', string_match: { exact: PAUSE_PATH } }],
    }),
  },
  luaFilter(script(adminCluster)),
]

/** Returns the readiness listener's routes for the hooks. */
export const terminationHookRoutes = (adminCluster: string): Route[] => [
  {
    match: { path: PAUSE_PATH, runtime_fraction: { default_value: { numerator: 0 }, runtime_key: HOLD_RUNTIME_KEY } },
    direct_response: { status: 202 },
  },
  { match: { path: PAUSE_PATH }, direct_response: { status: 200 } },
  // The filter answers the hook. This route only lets it outlast the stream idle timeout.
  {
    match: { safe_regex: { regex: `${TERMINATION_HOOK_PATHS.sidecar}[0-9]+` } },
    route: { cluster: adminCluster, prefix_rewrite: '/ready', ...NO_TIMEOUTS },
  },
]
