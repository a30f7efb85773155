/**
 * `builtin/ext-authz`: checks each connection or request with an external authorization service, after intentions have
 * allowed it.
 */
import type { ExtAuthzArguments, ExtensionStringMatcher } from '#codec'
import { type EnvoyFeatures, resolveTextMatch } from '#mesh'
import { type Message, packAny } from '../messages.ts'
import type { HttpFilter, Listener } from '../resources/kinds.ts'
import { toStringMatcher } from '../resources/routes/matches.ts'
import {
  buildGrpcServiceConfig,
  createListenerExtension,
  type Extension,
  type ExtensionContext,
  type ExtensionTargetCluster,
  insertBeforeTerminalFilter,
  resolveTargetCluster,
  updateHttpFilters,
  withNetworkFilter,
} from './extension.ts'

type Config = ExtAuthzArguments['Config']
type HttpService = Message<'envoy.extensions.filters.http.ext_authz.v3.HttpService'>
type Matchers = Message<'envoy.type.matcher.v3.ListStringMatcher'>
type StatusCode = NonNullable<Message<'envoy.type.v3.HttpStatus'>['code']>

const LOCAL_CLUSTER = 'local_ext_authz'
const STAT_PREFIX = 'response'

/**
 * Creates the `builtin/ext-authz` extension.
 * @param isRequired - whether to fail closed while the authorization service is unavailable
 */
export function createExtAuthzExtension(
  { ListenerType, InsertOptions, Config }: ExtAuthzArguments,
  proxy: ExtensionContext,
  envoy: EnvoyFeatures,
  isRequired: boolean,
): Extension {
  const target = Config.GrpcService?.Target ?? Config.HttpService?.Target
  if (!target) throw new Error('no authorization service is configured')
  const service = resolveTargetCluster(target, proxy, {
    local: LOCAL_CLUSTER,
    protocol: Config.GrpcService ? 'grpc' : 'http',
  })
  const likeConsuls = requestFilter(Config, service, isRequired)
  const filter = envoy.movesAuthzHeaders ? withOwnAllowedHeaders(likeConsuls) : likeConsuls
  const insert = (filters: readonly HttpFilter[]) => inserted(filters, filter, InsertOptions)
  const change = (listener: Listener): Listener => {
    const changed = updateHttpFilters(listener, insert)
    // The TCP chains of a sidecar's HTTP listener serve permissive mode, which admits every client.
    const checksTcp = changed === listener || (isRequired && Config.GrpcService && proxy.part !== 'inbound')
    return checksTcp ? withConnections(changed, Config, service, isRequired) : changed
  }
  return { ...createListenerExtension(ListenerType, change), clusters: service.clusters }
}

function requestFilter(config: Config, service: ExtensionTargetCluster, isRequired: boolean): HttpFilter {
  const { WithRequestBody: body } = config
  return {
    name: 'envoy.filters.http.ext_authz',
    typed_config: packAny('envoy.extensions.filters.http.ext_authz.v3.ExtAuthz', {
      ...(config.GrpcService ? { grpc_service: buildGrpcServiceConfig(config.GrpcService, service) } : {}),
      ...(config.HttpService ? { http_service: httpService(config.HttpService, service) } : {}),
      ...(isRequired ? {} : { failure_mode_allow: true }),
      ...(config.StatusOnError === 0
        ? {}
        : // The enum values equal the HTTP status codes, and the protobuf library accepts numbers in place of names.
          { status_on_error: { code: config.StatusOnError as unknown as StatusCode } }),
      ...(body
        ? {
            with_request_body: {
              max_request_bytes: body.MaxRequestBytes,
              allow_partial_message: body.AllowPartialMessage,
              pack_as_bytes: body.PackAsBytes,
            },
          }
        : {}),
      ...(config.ClearRouteCache ? { clear_route_cache: true } : {}),
      ...(config.BootstrapMetadataLabelsKey === ''
        ? {}
        : { bootstrap_metadata_labels_key: config.BootstrapMetadataLabelsKey }),
      // The `consul` metadata namespace holds the downstream service's identity.
      metadata_context_namespaces: ['consul', ...(config.MetadataContextNamespaces ?? [])],
      include_peer_certificate: config.IncludePeerCertificate,
      transport_api_version: 'V3',
      stat_prefix: config.StatPrefix || STAT_PREFIX,
    }),
  }
}

/** Moves the allowed request headers from their deprecated place in the HTTP service to the filter itself. */
export function withOwnAllowedHeaders(filter: HttpFilter): HttpFilter {
  const service = filter.typed_config?.['http_service'] as HttpService | undefined
  const { allowed_headers, ...authorization_request } = service?.authorization_request ?? {}
  if (!filter.typed_config || !allowed_headers) return filter
  const http_service = { ...service, authorization_request }
  return { ...filter, typed_config: { ...filter.typed_config, http_service, allowed_headers } }
}

function httpService(
  service: NonNullable<Config['HttpService']>,
  { cluster, timeout }: ExtensionTargetCluster,
): HttpService {
  const { AuthorizationRequest: request, AuthorizationResponse: response, PathPrefix, Target } = service
  const answered: HttpService['authorization_response'] = {
    ...matchers('allowed_upstream_headers', response.AllowedUpstreamHeaders),
    ...matchers('allowed_upstream_headers_to_append', response.AllowedUpstreamHeadersToAppend),
    ...matchers('allowed_client_headers', response.AllowedClientHeaders),
    ...matchers('allowed_client_headers_on_success', response.AllowedClientHeadersOnSuccess),
    ...matchers('dynamic_metadata_from_headers', response.DynamicMetadataFromHeaders),
  }
  return {
    server_uri: { uri: Target.Service?.Name || cluster, cluster, timeout },
    ...(PathPrefix === '' ? {} : { path_prefix: PathPrefix }),
    authorization_request: {
      ...matchers('allowed_headers', request.AllowedHeaders),
      ...(request.HeadersToAdd?.length
        ? { headers_to_add: request.HeadersToAdd.map(({ Key, Value }) => ({ key: Key, value: Value })) }
        : {}),
    },
    ...(Object.keys(answered).length === 0 ? {} : { authorization_response: answered }),
  }
}

const matchers = (
  field: string,
  all: readonly ExtensionStringMatcher[] | null,
): { readonly [field: string]: Matchers } => (all?.length ? { [field]: { patterns: all.map(matcher) } } : {})

function matcher(configured: ExtensionStringMatcher): Message<'envoy.type.matcher.v3.StringMatcher'> {
  const text = resolveTextMatch(configured) ?? { type: 'regex', value: configured.SafeRegex }
  return { ...toStringMatcher(text), ...(configured.IgnoreCase && { ignore_case: true }) }
}

/**
 * Adds the network (L4) filter.
 *
 * @throws Error if no gRPC service is configured
 */
function withConnections(
  listener: Listener,
  config: Config,
  service: ExtensionTargetCluster,
  isRequired: boolean,
): Listener {
  if (!config.GrpcService) throw new Error('a TCP (L4) listener requires a GrpcService')
  return withNetworkFilter(listener, {
    name: 'envoy.filters.network.ext_authz',
    typed_config: packAny('envoy.extensions.filters.network.ext_authz.v3.ExtAuthz', {
      stat_prefix: config.StatPrefix || STAT_PREFIX,
      grpc_service: buildGrpcServiceConfig(config.GrpcService, service),
      failure_mode_allow: !isRequired,
      include_peer_certificate: config.IncludePeerCertificate,
      transport_api_version: 'V3',
    }),
  })
}

/**
 * Inserts the filter at the configured position.
 *
 * @throws Error if the filter that the position refers to does not exist
 */
function inserted(
  filters: readonly HttpFilter[],
  added: HttpFilter,
  { Location, FilterName }: ExtAuthzArguments['InsertOptions'],
): readonly HttpFilter[] {
  if (Location === 'First') return [added, ...filters]
  if (!Location.endsWith('Match')) return insertBeforeTerminalFilter(filters, added)
  const isNamed = ({ name }: HttpFilter) => name === FilterName
  const at = Location.includes('First') ? filters.findIndex(isNamed) : filters.findLastIndex(isNamed)
  if (at < 0) throw new Error(`filter "${FilterName}" not found`)
  return filters.toSpliced(Location.startsWith('After') ? at + 1 : at, 0, added)
}
