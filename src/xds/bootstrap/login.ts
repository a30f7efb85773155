/**
 * Makes Envoy send its pod's current ServiceAccount token with each xDS stream, so that the server can log the pod in
 * again if the ACL token in the bootstrap is lost (login-renewal.ts).
 *
 * The kubelet replaces the token file before the token expires, so Envoy reads it again for each stream. The token is
 * never part of Envoy's configuration, and so is not in config dumps.
 */
import { LOGIN_BEARER_METADATA_KEY, LOGIN_META_METADATA_KEY, LOGIN_METHOD_METADATA_KEY } from '../login-metadata.ts'
import { typed } from '../messages.ts'
import type { HttpFilter } from '../resources/kinds.ts'
import { luaString } from './merged-metrics.ts'

/** A longer file is not sent, because the server would reject the stream for the size of its metadata. */
const MAX_BEARER_BYTES = 8_192

/** How a pod logs in. */
export interface ProxyLogin {
  readonly method: string
  readonly meta: Readonly<Record<string, string>>
  /** The path of the ServiceAccount token, as Envoy sees it. */
  readonly bearerTokenFile: string
}

/** Returns the stream metadata that describes the login. It contains no secret. */
export const loginMetadata = ({ method, meta }: ProxyLogin) => [
  { key: LOGIN_METHOD_METADATA_KEY, value: method },
  { key: LOGIN_META_METADATA_KEY, value: Buffer.from(JSON.stringify(meta)).toString('base64url') },
]

/** Returns an upstream HTTP filter for the xDS cluster. If the file is unreadable, the stream opens without it. */
export const loginFilter = ({ bearerTokenFile }: ProxyLogin): HttpFilter => ({
  name: 'envoy.filters.http.lua',
  typed_config: typed('envoy.extensions.filters.http.lua.v3.Lua', {
    default_source_code: {
      inline_string: `
function envoy_on_request(handle)
  local file = io.open(${luaString(bearerTokenFile)}, "rb")
  if file == nil then return end
  local text = file:read(${MAX_BEARER_BYTES + 1}) or ""
  file:close()
  local token = #text <= ${MAX_BEARER_BYTES} and string.match(text, "^([%w._-]+)%s*$")
  if token then handle:headers():replace("${LOGIN_BEARER_METADATA_KEY}", token) end
end
`,
    },
  }),
})
