/**
 * The preStop hooks that a sidecar's Envoy serves on its readiness port. With them, a pod terminates without failing
 * calls even if the control plane never tells the callers.
 *
 * 1. The sidecar's hook asks HTTP callers to close their connections. The application's hook waits.
 * 2. After the delay, the sidecar releases the application's hook once the servers know of the termination and no call
 *    has arrived for a second. If the time is up and the servers still do not know, it first refuses calls, briefly.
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
const PAUSE = '0.1s'
/** Marks the request with which Envoy starts its own drain. Unlike a hook's request, no client can cancel it halfway. */
const DRAIN_HEADER = 'x-hanse-drain'
const HOLD_RUNTIME_KEY = 'termination.holds_shutdown'
/** Time for the calls that Envoy accepted just before it began to refuse to reach the application. */
const SETTLE_MS = 250
/** An application that still listens this long after its release means to serve, and may be the last instance. */
const MAX_EARLY_REFUSAL_MS = 2_000
/** Linux walks the whole node's socket table to list the ports, so Envoy does that often only while they should close. */
const FAST_POLLING_MS = 5_000
const SLOW_POLL_INTERVAL_MS = 1_000
/** Linux lists the listening sockets first, so the rest of a large table need not be read. */
const MAX_CONNECTED_SOCKETS = 200

const script = (adminCluster: string) => String.raw`
local KEY = os.getenv("${POD_HOOK_KEY.variable}")

local function call(handle, cluster, method, path)
  local headers, body = handle:httpCall(cluster, {[":method"] = method, [":path"] = path, [":authority"] = "pod"}, "", 0)
  assert(headers[":status"]:sub(1, 1) == "2", path .. " failed")
  return body or "", headers[":status"]
end
local function admin(handle, method, path) return (call(handle, "${adminCluster}", method, path)) end
local function pause(handle) return select(2, call(handle, "${READY_CLUSTER}", "GET", "${PAUSE_PATH}")) == "202" end
local function sleep(handle, ms)
  local due_ms = handle:timestamp() + ms
  repeat pause(handle) until handle:timestamp() >= due_ms
end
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

local function has_any(open, ports)
  for _, port in ipairs(ports) do
    if open[port] then return true end
  end
  return false
end

-- Refuses requests for the other ports, and connections if no port is left. Returns whether one is left.
local function accept_only(handle, inbound, open)
  local is_serving = has_any(open, inbound.ports)
  local query = "envoy.resource_limits.listener." .. inbound.listener .. ".connection_limit=" .. (is_serving and "" or "0")
  for _, port in ipairs(inbound.ports) do
    query = query .. "&${REFUSAL_RUNTIME_PREFIX}" .. port .. (open[port] and "=" or "=100")
  end
  if query ~= inbound.query then admin(handle, "POST", "/runtime_modify?" .. query) end
  inbound.query = query
  return is_serving
end

-- Waits a limited time for the callers to leave. Silence alone proves nothing, because some callers call rarely.
local function wait_for_callers(handle, due_ms)
  local before
  for second = -1, ${MAX_SHUTDOWN_HOLD_SECONDS - 2} do
    -- A starved Envoy must not take two samples in quick succession for a quiet second.
    sleep(handle, math.max(due_ms + second * 1000 - handle:timestamp(), before and 800 or 0))
    local calls = servers_know(handle) and inbound_total(handle, ".._total")
    if calls and calls == before then return end
    before = calls
  end
end

-- Runs once, and follows the ports until Envoy exits, so a pod that lives on is never left refusing calls.
local function drain(handle, seconds)
  local due_ms = handle:timestamp() + seconds * 1000
  if admin(handle, "GET", "/runtime"):find("${HOLD_RUNTIME_KEY}", 1, true) then return end
  hold(handle, 100)
  local listener, ports = find_inbound(handle)
  if listener == nil or #ports == 0 then return hold(handle, 0) end
  local inbound = {listener = listener, ports = ports}
  if seconds > 0 then wait_for_callers(handle, due_ms) end
  -- Callers that were told and still call have no other instance, or want this one.
  local refuses_early = seconds > 0 and not servers_know(handle)
  if refuses_early then
    accept_only(handle, inbound, {})
    sleep(handle, ${SETTLE_MS})
  end
  hold(handle, 0)
  if refuses_early then sleep(handle, ${MAX_EARLY_REFUSAL_MS}) end
  local fast_until_ms = handle:timestamp() + ${FAST_POLLING_MS}
  while true do
    local is_serving = accept_only(handle, inbound, listening_ports())
    sleep(handle, is_serving and handle:timestamp() < fast_until_ms and 0 or ${SLOW_POLL_INTERVAL_MS})
  end
end

local function is_from_this_pod(handle)
  local info = handle:streamInfo()
  return info:downstreamDirectRemoteAddress():match("^(.*):") == info:downstreamLocalAddress():match("^(.*):")
end

local function sidecar_hook(handle, seconds)
  if handle:headers():get("${DRAIN_HEADER}") then return is_from_this_pod(handle) and drain(handle, seconds) end
  local request = {[":method"] = "GET", [":path"] = handle:headers():get(":path"), [":authority"] = "pod"}
  request["${POD_HOOK_KEY.header}"], request["${DRAIN_HEADER}"] = KEY, "true"
  handle:httpCall("${READY_CLUSTER}", request, "", 0, true)
  admin(handle, "POST", "/drain_listeners?graceful&inboundonly&skip_exit")
  local _, ports = find_inbound(handle)
  while has_any(listening_ports(), ports) or inbound_total(handle, "rq_active") > 0 do
    sleep(handle, ${SLOW_POLL_INTERVAL_MS})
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
