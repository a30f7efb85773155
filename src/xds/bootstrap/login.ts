/**
 * Makes Envoy send its pod's current ServiceAccount token with each xDS stream, so that the server can log the pod in
 * again if the ACL token in the bootstrap is lost (login-renewal.ts).
 *
 * The kubelet replaces the token file before the token expires. Envoy's credential injector polls for it with SDS over
 * REST, and a Lua filter answers each poll from the file, so the token appears on no socket and in no config dump.
 * docs/decisions/0018-pod-identity.md explains why Envoy neither watches the file nor runs Lua on the xDS stream.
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
/** The cluster that Envoy polls for the token. Its filter answers every request. */
export const BEARER_TOKEN_CLUSTER = 'hanse_login'
/** The kubelet replaces a token minutes before it expires. */
const POLL_INTERVAL = '10s'

/** The settings for a pod's login to an ACL auth method. */
export interface ProxyLoginSettings {
  readonly method: string
  readonly meta: Readonly<Record<string, string>>
  /** The path of the ServiceAccount token, as Envoy sees it. */
  readonly bearerTokenFile: string
}

/** Returns the stream metadata that describes the login. It contains no secret. */
export const loginGrpcMetadata = ({ method, meta }: ProxyLoginSettings) => [
  { key: LOGIN_METHOD_METADATA_KEY, value: method },
  { key: LOGIN_META_METADATA_KEY, value: Buffer.from(JSON.stringify(meta)).toString('base64url') },
]

const POLLED = {
  resource_api_version: 'V3',
  api_config_source: {
    api_type: 'REST',
    transport_api_version: 'V3',
    cluster_names: [BEARER_TOKEN_CLUSTER],
    refresh_delay: POLL_INTERVAL,
  },
} as const

/**
 * The upstream HTTP filter that adds the ServiceAccount token to each stream to the xDS server. If the token is
 * unreadable, the stream opens without it.
 */
export const BEARER_TOKEN_INJECTOR: HttpFilter = {
  name: 'envoy.filters.http.credential_injector',
  typed_config: packAny('envoy.extensions.filters.http.credential_injector.v3.CredentialInjector', {
    overwrite: true,
    allow_request_without_credential: true,
    credential: {
      name: 'envoy.http.injected_credentials.generic',
      typed_config: packAny('envoy.extensions.http.injected_credentials.generic.v3.Generic', {
        header: LOGIN_BEARER_METADATA_KEY,
        credential: { name: SECRET_NAME, sds_config: POLLED },
      }),
    },
  }),
}

const SDS_RESPONSE = JSON.stringify({
  resources: [
    packAny('envoy.extensions.transport_sockets.tls.v3.Secret', {
      name: SECRET_NAME,
      generic_secret: { secret: { inline_string: '%s' } },
    }),
  ],
})

/** Returns the upstream HTTP filter that answers an SDS request with the token file's content. */
export const bearerTokenReader = ({ bearerTokenFile }: ProxyLoginSettings): HttpFilter =>
  luaFilter(`
function envoy_on_request(handle)
  local file = io.open(${quoteLuaString(bearerTokenFile)}, "rb")
  local text = file and file:read(${MAX_BEARER_BYTES + 1}) or ""
  if file then file:close() end
  local token = #text <= ${MAX_BEARER_BYTES} and string.match(text, "^([%w._-]+)%s*$") or ""
  handle:respond({[":status"] = "200"}, string.format('${SDS_RESPONSE}', token))
end
`)
