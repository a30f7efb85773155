/**
 * The Lua filters that reduce the response to a probe or lifecycle hook to its status. The kubelet evaluates nothing
 * else, and any client can reach these listeners.
 */
import { luaFilter } from '../http-manager.ts'
import type { HttpFilter } from '../kinds.ts'

export const STATUS_FILTER_NAME = 'hanse_only_status'
/** The kubelet does not wait for the end of a longer body. */
const KUBELET_BODY_BYTES = 10 * 1024

const KEEP_ONLY = `
local function keep_only(headers, kept)
  local dropped = {}
  for name in pairs(headers or {}) do
    if not kept[name] then dropped[#dropped + 1] = name end
  end
  for _, name in ipairs(dropped) do headers:remove(name) end
end`

const statusFilter = (script: string): HttpFilter => ({ ...luaFilter(KEEP_ONLY + script), name: STATUS_FILTER_NAME })

/**
 * The empty response ends when the application's does, so a hook still waits for its work. This cannot be part of the
 * script that follows redirects: Lua never sees the bytes that arrive during its own HTTP call.
 */
export const HTTP_STATUS_FILTER = statusFilter(`
function envoy_on_response(handle)
  local headers = handle:headers()
  local length = tonumber(headers:get("content-length") or "") or 0
  keep_only(headers, {[":status"] = true})
  if length > ${KUBELET_BODY_BYTES} then headers:add("content-length", "0") end
  for chunk in handle:bodyChunks() do chunk:setBytes("") end
  keep_only(handle:trailers(), {})
end`)

/** The message of a gRPC health check is its status. Any other body is a page of the application. */
export const GRPC_STATUS_FILTER = statusFilter(`
function envoy_on_response(handle)
  local headers = handle:headers()
  local is_grpc = (headers:get("content-type") or ""):find("^application/grpc") ~= nil
  keep_only(headers, {[":status"] = true, ["grpc-status"] = true, ["content-type"] = is_grpc, ["grpc-encoding"] = is_grpc})
  for chunk in handle:bodyChunks() do
    if not is_grpc then chunk:setBytes("") end
  end
  keep_only(handle:trailers(), {["grpc-status"] = true})
end`)
