/**
 * A Lua filter that runs before RBAC and writes the alternative interpretations ("readings") of an ambiguous path or
 * header to dynamic metadata.
 *
 * Envoy's matchers see only one spelling of a path, and their handling of repeated headers varies by version. Envoy's
 * own normalization settings would change what the application receives. This filter does not modify the request, and
 * writes no metadata for an unambiguous request. It mirrors mesh/calls/request-path.ts and request-headers.ts.
 */
import {
  dashedHeaderName,
  hasOtherHeaderSpellings,
  type IntentionRule,
  MAX_HEADER_VALUES,
  MAX_PERCENT_DECODE_PASSES,
} from '#mesh'
import { packAny } from '../../messages.ts'
import type { HttpFilter } from '../kinds.ts'

/** The filter's name, and the namespace of its metadata. */
export const INTENTION_LUA_FILTER_NAME = 'hanse.request_readings'

/** The dynamic metadata keys that the Lua filter writes and the RBAC rules read. */
export const REQUEST_METADATA_KEYS = {
  /** Set if the path is malformed, or the script has failed. */
  invalid: 'invalid',
  /** The key of the RFC 3986 normalized path. Set only if the path is ambiguous. */
  exact: 'exact',
  /**
   * The key of the path as a lenient HTTP server decodes it. Set only if the decoded path differs from the `exact`
   * path.
   */
  generous: 'generous',
  /**
   * The metadata key for a header. Set if the header is repeated, is a comma-separated list or is not ASCII. The
   * metadata value has the fields `some` and `every0`, `every1` and so on.
   */
  header: (name: string) => `header:${name.toLowerCase()}`,
  /** The metadata key for the headers whose names differ only in dashes and underscores. Its value has only `some`. */
  respelled: (name: string) => `respelled:${name.toLowerCase()}`,
  /** The field that lists all interpretations of a header's value. */
  some: 'some',
  /**
   * The metadata fields that must all match for an allow permission to apply. The first field holds the header's
   * comma-joined values, and each other field holds one distinct value. All of these fields are absent if the header
   * has more than MAX_HEADER_VALUES distinct values.
   */
  every: Array.from({ length: MAX_HEADER_VALUES + 1 }, (_, index) => `every${index}`),
} as const

/** Whether a rule has HTTP conditions, as opposed to only JWT requirements. */
export const hasHttpConditions = ({ Permissions }: IntentionRule): boolean =>
  Permissions.some(({ HTTP }) => HTTP !== null)

/**
 * Returns the Lua filter for a service's intentions. If no intention needs the filter, the filter is still present but
 * disabled, so that routes can later enable the filter on connections that are already open (route-rbac.ts).
 */
export function intentionLuaFilter(rules: readonly IntentionRule[]): HttpFilter {
  const type = 'envoy.extensions.filters.http.lua.v3.Lua'
  if (!rules.some(hasHttpConditions)) {
    // The filter is optional, so that an Envoy built without Lua can still serve services whose intentions do not need
    // the filter.
    return { name: INTENTION_LUA_FILTER_NAME, typed_config: packAny(type, {}), disabled: true, is_optional: true }
  }
  const conditions = rules.flatMap(({ Permissions }) => Permissions.flatMap(({ HTTP }) => HTTP?.Header ?? []))
  const names = new Set(conditions.filter(({ Present }) => !Present).map(({ Name }) => Name.toLowerCase()))
  const headers = [...names]
    .sort()
    .map((name) => `[${quoted(REQUEST_METADATA_KEYS.header(name))}] = ${quoted(name === 'host' ? ':authority' : name)}`)
  const respellable = conditions.map(({ Name }) => Name.toLowerCase()).filter(hasOtherHeaderSpellings)
  const inline_string = `local HEADERS = { ${headers.join(', ')} }\n${SCRIPT}${respelledHeadersScript(respellable)}`
  return { name: INTENTION_LUA_FILTER_NAME, typed_config: packAny(type, { default_source_code: { inline_string } }) }
}

/** Quotes user input as a Lua string literal, escaping every byte that could have a special meaning in Lua. */
export function quoted(text: string): string {
  const bytes = Buffer.from(text).toString('latin1')
  return `"${bytes.replace(/[^\w:.-]/g, (byte) => `\\${String(byte.charCodeAt(0)).padStart(3, '0')}`)}"`
}

/** The filter's Lua script. Every Lua pattern in it runs in linear time. */
const SCRIPT = String.raw`
local function set(handle, key, value)
  handle:streamInfo():dynamicMetadata():set("${INTENTION_LUA_FILTER_NAME}", key, value)
end

local function decoded(path, wanted)
  return (path:gsub("%%%x%x", function(code)
    local character = string.char(tonumber(code:sub(2), 16))
    return character:find(wanted) and character or code:upper()
  end))
end

local function without_dots(path)
  local kept, is_dots = {}, false
  for segment in path:gmatch("/([^/]*)") do
    is_dots = segment == "." or segment == ".."
    if segment == ".." then table.remove(kept) end
    if not is_dots then kept[#kept + 1] = segment end
  end
  if is_dots then kept[#kept + 1] = "" end
  return "/" .. table.concat(kept, "/")
end

local function read_path(handle, target)
  local path = target:match("^[^?]*")
  if path:find("^/[%w/._~-]*$") and not path:find("/[/.]") then return end
  if not path:find('^/[!"$-~]*$') or path:find("%00", 1, true) or path:gsub("%%%x%x", ""):find("%", 1, true) then
    return set(handle, "${REQUEST_METADATA_KEYS.invalid}", true)
  end
  local escaped = path:gsub('["<>^\096{|}]', function(character) return ("%%%02X"):format(character:byte()) end)
  local exact = without_dots(decoded(escaped, "[A-Za-z0-9._~-]"))
  local generous = escaped
  for _ = 1, ${MAX_PERCENT_DECODE_PASSES} do generous = decoded(generous, "[ -~]") end
  generous = without_dots((generous:gsub("\\", "/"):gsub(";[^/]*", ""):gsub("//+", "/")))
  if exact ~= path or generous ~= path then set(handle, "${REQUEST_METADATA_KEYS.exact}", exact) end
  if generous ~= exact then set(handle, "${REQUEST_METADATA_KEYS.generous}", generous) end
end

local SEQUENCES = {
  "^[\194-\223][\128-\191]", "^\224[\160-\191][\128-\191]", "^[\225-\236\238\239][\128-\191][\128-\191]",
  "^\237[\128-\159][\128-\191]", "^\240[\144-\191][\128-\191][\128-\191]",
  "^[\241-\243][\128-\191][\128-\191][\128-\191]", "^\244[\128-\143][\128-\191][\128-\191]",
}

-- RE2 in UTF-8 mode matches no malformed byte, not even with ".*".
local function well_formed(value)
  return (value:gsub("[\128-\255][\128-\191]*", function(bytes)
    local valid = ""
    for _, sequence in ipairs(SEQUENCES) do valid = bytes:match(sequence) or valid end
    return valid .. ("\239\191\189"):rep(#bytes - #valid)
  end))
end

local function read_header(handle, headers, key, name)
  local count = headers:getNumValues(name)
  if count == 0 or (count == 1 and not headers:get(name):find("[,\128-\255]")) then return end
  local values, some, seen = {}, {}, {}
  local function add(reading)
    if not seen[reading] then seen[reading], some[#some + 1] = true, reading end
  end
  for index = 1, count do
    values[index] = well_formed(headers:getAtIndex(name, index - 1))
    add(values[index])
  end
  local joined = table.concat(values, ",")
  local readings = { ${REQUEST_METADATA_KEYS.some} = some }
  if #some <= ${MAX_HEADER_VALUES} then
    for index = 0, ${MAX_HEADER_VALUES} do readings["every" .. index] = some[index] or joined end
  end
  add(joined)
  for element in joined:gmatch("[^, \t][^,]*") do add(element:match("^.*[^ \t]")) end
  set(handle, key, readings)
end

local function read(handle)
  local headers = handle:headers()
  read_path(handle, headers:get(":path") or "")
  for key, name in pairs(HEADERS) do read_header(handle, headers, key, name) end
end

function envoy_on_request(handle)
  -- Envoy lets a request continue when its script fails.
  if not pcall(read, handle) then set(handle, "${REQUEST_METADATA_KEYS.invalid}", true) end
end
`

/** Returns the continuation of SCRIPT that reads these headers under their other names. It visits every header. */
function respelledHeadersScript(names: readonly string[]): string {
  if (names.length === 0) return ''
  const table = [...Map.groupBy([...new Set(names)].sort(), dashedHeaderName)].map(
    ([dashed, own]) => `[${quoted(dashed)}] = { ${own.map(quoted).join(', ')} }`,
  )
  return String.raw`
local RESPELLED, NONE = { ${table.join(', ')} }, {}

local function read_respelled(handle)
  local found = {}
  for name, sent in pairs(handle:headers()) do
    for _, own in ipairs(RESPELLED[(name:gsub("_", "-"))] or NONE) do
      if own ~= name then
        local some, value = found[own] or {}, well_formed(sent)
        found[own], some[#some + 1] = some, value
        for element in value:gmatch("[^, \t][^,]*") do some[#some + 1] = element:match("^.*[^ \t]") end
      end
    end
  end
  for own, some in pairs(found) do
    set(handle, "${REQUEST_METADATA_KEYS.respelled('')}" .. own, { ${REQUEST_METADATA_KEYS.some} = some })
  end
end

local read_own = read
read = function(handle)
  read_own(handle)
  read_respelled(handle)
end
`
}

/** The script for a filter that reads only the path. */
export const PATH_READER_SCRIPT = `local HEADERS = {}\n${SCRIPT}`
