/**
 * Makes Envoy authenticate each stream to its server, with upstream HTTP filters on the server's cluster.
 *
 * Every credential is one of Envoy's secrets, which its admin interface redacts, unlike gRPC metadata. The ACL token is a
 * static secret. A credential in a file is polled with SDS over REST, and a Lua filter answers each poll from the file, so
 * the credential appears on no socket. docs/decisions/0018-pod-identity.md explains why Envoy neither watches the file nor
 * runs Lua on the xDS stream.
 */
import {
  LOGIN_BEARER_METADATA_KEY,
  LOGIN_META_METADATA_KEY,
  LOGIN_METHOD_METADATA_KEY,
  TOKEN_METADATA_KEY,
} from '../login-metadata.ts'
import { type Message, packAny } from '../messages.ts'
import { luaFilter } from '../resources/http-manager.ts'
import type { HttpFilter } from '../resources/kinds.ts'
import { quoteLuaString } from './merged-metrics.ts'

/** The settings for a pod's login to an ACL auth method. */
export interface ProxyLoginSettings {
  readonly method: string
  readonly meta: Readonly<Record<string, string>>
  /** The path of the ServiceAccount token, as Envoy sees it. */
  readonly bearerTokenFile: string
}

/** How a proxy gets another ACL token: from a file, or from a login that the server repeats (login-renewal.ts). */
export type TokenRenewal = { readonly tokenFile: string } | ProxyLoginSettings

/** The parts of a bootstrap that authenticate a proxy. */
export interface BootstrapCredentials {
  readonly secrets: readonly Message<'envoy.extensions.transport_sockets.tls.v3.Secret'>[]
  /** The filters of the server's cluster. */
  readonly filters: readonly HttpFilter[]
  /** The filter of CREDENTIAL_FILE_CLUSTER, if Envoy polls a file. */
  readonly fileReader?: HttpFilter
}

/**
 * The cluster that Envoy polls for a file. Its filter answers every request. Mesh gateways close connections to it by
 * this name, also with servers of earlier releases.
 */
export const CREDENTIAL_FILE_CLUSTER = 'hanse_login'
const FILE_SECRET = 'hanse_login'
const TOKEN_SECRET = 'hanse_token'
/** A larger credential is not sent, because the server would reject the stream's metadata as too large. */
const MAX_FILE_BYTES = 8_192
/** The kubelet replaces a token minutes before it expires. Envoy waits up to twice each interval. */
const BEARER_POLL_INTERVAL = '10s'
/** An operator may delete the old token at once, and no deny reaches Envoy until it has the new one. */
const TOKEN_POLL_INTERVAL = '2s'

/** @param token - the ACL token at startup, which Envoy also sends while a token file is missing or empty */
export function buildCredentials(token: string, renewal: TokenRenewal | undefined): BootstrapCredentials {
  const secrets = token === '' ? [] : [{ name: TOKEN_SECRET, generic_secret: { secret: { inline_string: token } } }]
  const filters = secrets.map(({ name }) => credentialInjector(TOKEN_METADATA_KEY, { name }))
  if (!renewal) return { secrets, filters }
  if ('tokenFile' in renewal) {
    const replacement = credentialInjector(TOKEN_METADATA_KEY, polledSecret(TOKEN_POLL_INTERVAL))
    return { secrets, filters: [...filters, replacement], fileReader: fileReader(renewal.tokenFile) }
  }
  const bearer = credentialInjector(LOGIN_BEARER_METADATA_KEY, polledSecret(BEARER_POLL_INTERVAL))
  return {
    secrets,
    filters: [...filters, bearer, loginMetadataFilter(renewal)],
    fileReader: fileReader(renewal.bearerTokenFile),
  }
}

type SecretConfig = Message<'envoy.extensions.transport_sockets.tls.v3.SdsSecretConfig'>

/** Returns a filter that sets a header to a secret. An empty secret leaves the request as it is. */
const credentialInjector = (header: string, credential: SecretConfig): HttpFilter => ({
  name: 'envoy.filters.http.credential_injector',
  typed_config: packAny('envoy.extensions.filters.http.credential_injector.v3.CredentialInjector', {
    overwrite: true,
    allow_request_without_credential: true,
    credential: {
      name: 'envoy.http.injected_credentials.generic',
      typed_config: packAny('envoy.extensions.http.injected_credentials.generic.v3.Generic', { header, credential }),
    },
  }),
})

const polledSecret = (refresh_delay: string): SecretConfig => ({
  name: FILE_SECRET,
  sds_config: {
    resource_api_version: 'V3',
    api_config_source: {
      api_type: 'REST',
      transport_api_version: 'V3',
      cluster_names: [CREDENTIAL_FILE_CLUSTER],
      refresh_delay,
    },
  },
})

const SDS_RESPONSE = JSON.stringify({
  resources: [
    packAny('envoy.extensions.transport_sockets.tls.v3.Secret', {
      name: FILE_SECRET,
      generic_secret: { secret: { inline_string: '%s' } },
    }),
  ],
})

/** Returns a filter that answers an SDS request with the file's one line of ASCII, or else with an empty secret. */
const fileReader = (path: string): HttpFilter =>
  luaFilter(String.raw`
function envoy_on_request(handle)
  local file = io.open(${quoteLuaString(path)}, "rb")
  local text = file and file:read(${MAX_FILE_BYTES + 1}) or ""
  if file then file:close() end
  local line = text:gsub("^\239\187\191", ""):match("^%s*([!-~][ -~]-)%s*$")
  local escaped = (#text <= ${MAX_FILE_BYTES} and line or ""):gsub('["\\]', "\\%0")
  handle:respond({[":status"] = "200"}, string.format('${SDS_RESPONSE}', escaped))
end
`)

/** Returns the stream metadata that describes the login. It contains no secret. */
export const loginGrpcMetadata = ({ method, meta }: ProxyLoginSettings) => [
  { key: LOGIN_METHOD_METADATA_KEY, value: method },
  { key: LOGIN_META_METADATA_KEY, value: Buffer.from(JSON.stringify(meta)).toString('base64url') },
]

const loginMetadataFilter = (login: ProxyLoginSettings): HttpFilter => ({
  name: 'envoy.filters.http.header_mutation',
  typed_config: {
    '@type': 'type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation',
    mutations: {
      request_mutations: loginGrpcMetadata(login).map(({ key, value }) => ({
        // Escape `%`, because Envoy reads the value as a format string.
        append: { header: { key, value: value.replaceAll('%', '%%') }, append_action: 'ADD_IF_ABSENT' },
      })),
    },
  },
})
