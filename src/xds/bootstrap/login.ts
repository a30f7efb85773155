/**
 * Makes Envoy send its pod's current ServiceAccount token with each xDS stream, so that the server can log the pod in
 * again if the ACL token in the bootstrap is lost (login-renewal.ts).
 *
 * The kubelet replaces the token file before the token expires. Envoy can pick up the new token in two ways, and
 * neither puts the token in config dumps:
 *
 * - The credential injector watches the file. Envoy needs two inotify instances for that, and aborts without them.
 * - A Lua filter reads the file for each stream. At exit, Envoy frees the Lua state before it resets the open streams,
 *   and so crashes with a segmentation fault, whatever the script does.
 */
import { LOGIN_BEARER_METADATA_KEY, LOGIN_META_METADATA_KEY, LOGIN_METHOD_METADATA_KEY } from '../login-metadata.ts'
import { packAny } from '../messages.ts'
import { luaFilter } from '../resources/http-manager.ts'
import type { HttpFilter } from '../resources/kinds.ts'
import { quoteLuaString } from './merged-metrics.ts'

/**
 * Maximum size of the token file. A larger token is not sent, because the server would reject the stream's metadata as
 * too large.
 */
const MAX_BEARER_BYTES = 8_192
const SECRET_NAME = 'hanse_login'

/** The settings for a pod's login to an ACL auth method. */
export interface ProxyLoginSettings {
  readonly method: string
  readonly meta: Readonly<Record<string, string>>
  /** The path of the ServiceAccount token, as Envoy sees it. */
  readonly bearerTokenFile: string
  /**
   * The path of the SDS file that contains the output of `bearerTokenSdsResponse()`. If absent, Envoy reads the token
   * with Lua.
   */
  readonly secretFile?: string
}

/** Returns the stream metadata that describes the login. It contains no secret. */
export const loginGrpcMetadata = ({ method, meta }: ProxyLoginSettings) => [
  { key: LOGIN_METHOD_METADATA_KEY, value: method },
  { key: LOGIN_META_METADATA_KEY, value: Buffer.from(JSON.stringify(meta)).toString('base64url') },
]

/**
 * Whether a token file's content is usable with Envoy's credential injector. The injector sends the content verbatim,
 * and Envoy 1.36 opens no stream at all if the file ends with a newline.
 */
export const isValidForCredentialInjector = (text: string): boolean =>
  text.length <= MAX_BEARER_BYTES && /^[\w.-]+$/.test(text)

/**
 * Returns the SDS response that points to the token file. Envoy watches a secret's file for changes only if the secret
 * comes from SDS.
 */
export const bearerTokenSdsResponse = ({ bearerTokenFile }: ProxyLoginSettings): object => ({
  resources: [
    packAny('envoy.extensions.transport_sockets.tls.v3.Secret', {
      name: SECRET_NAME,
      generic_secret: { secret: { filename: bearerTokenFile } },
    }),
  ],
})

/**
 * Returns the upstream HTTP filter that adds the ServiceAccount token to each stream to the xDS server. If the token is
 * unreadable, the stream opens without it.
 */
export const bearerTokenInjectorFilter = ({ bearerTokenFile, secretFile }: ProxyLoginSettings): HttpFilter =>
  secretFile === undefined ? tokenFileReader(bearerTokenFile) : credentialInjector(secretFile)

const credentialInjector = (path: string): HttpFilter => ({
  name: 'envoy.filters.http.credential_injector',
  typed_config: packAny('envoy.extensions.filters.http.credential_injector.v3.CredentialInjector', {
    overwrite: true,
    allow_request_without_credential: true,
    credential: {
      name: 'envoy.http.injected_credentials.generic',
      typed_config: packAny('envoy.extensions.http.injected_credentials.generic.v3.Generic', {
        header: LOGIN_BEARER_METADATA_KEY,
        credential: { name: SECRET_NAME, sds_config: { path_config_source: { path }, resource_api_version: 'V3' } },
      }),
    },
  }),
})

const tokenFileReader = (bearerTokenFile: string): HttpFilter =>
  luaFilter(`
function envoy_on_request(handle)
  local file = io.open(${quoteLuaString(bearerTokenFile)}, "rb")
  if file == nil then return end
  local text = file:read(${MAX_BEARER_BYTES + 1}) or ""
  file:close()
  local token = #text <= ${MAX_BEARER_BYTES} and string.match(text, "^([%w._-]+)%s*$")
  if token then handle:headers():replace("${LOGIN_BEARER_METADATA_KEY}", token) end
end
`)
