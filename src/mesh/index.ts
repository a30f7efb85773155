/**
 * mesh/: pure functions for config entries, intentions, discovery chains and proxy configs.
 */

export { type AuthorizationConfig, authorizeConnection, authorizeRequest } from './calls/authorize.ts'
export { CallerMatrix, type CallerPolicy, OTHER_CALLERS, revokesCallers } from './calls/caller-matrix.ts'
export { type DialAttempt, dialPlan, pickWeighted } from './calls/dial-plan.ts'
export { MAX_HEADER_VALUES, type MatchableRequest, routeHeaderValues } from './calls/request-headers.ts'
export { type NormalizedRequest, normalizeRequest, normalizesRequests, XFCC } from './calls/request-normalization.ts'
export { MAX_PERCENT_DECODE_PASSES, pathConditions } from './calls/request-path.ts'
export { applyChainRouter, KNOWN_RETRY_CONDITIONS, type RequestRoute, routeRequest } from './calls/route.ts'
export { isFullRegexMatch, type TextCondition } from './calls/text-match.ts'
export { compileChain } from './chains/compile.ts'
export { serviceProtocol } from './chains/context.ts'
export { resolveServiceConfig } from './chains/service-config.ts'
export { BINDING_KINDS, bindApiGateway, hostnameCovers } from './entries/bind-api-gateways.ts'
export { checkDelete, checkWrite } from './entries/check-write.ts'
export { decodeEntryJson, entryFromValue } from './entries/decode.ts'
export { type EntryChange, EntrySet, type EntrySource } from './entries/entry-source.ts'
export { findIntroducedEnvoyProblem, findIntroducedRegistrationProblem } from './entries/envoy/new-problems.ts'
export { serviceNameProblem } from './entries/envoy/values.ts'
export {
  headerNameProblem,
  headerValueProblem,
  hostNameProblem,
  methodProblem,
  modifiedHeaderProblem,
  regexProblem,
} from './entries/field-checks.ts'
export { disableSecretVariables, formatStringProblem } from './entries/format-string.ts'
export { intentionPrecedence } from './entries/intentions.ts'
export type { EntryAclResource } from './entries/kind.ts'
export { ENTRY_KINDS, entryKind } from './entries/kinds.ts'
export { entryHash, normalizeAndHashEntry, normalizeEntry } from './entries/normalize.ts'
export { validateEntry } from './entries/validate.ts'
export { meshError } from './errors.ts'
export {
  LAMBDA_ARN,
  type ParsedExtension,
  parseExtension,
  targetsOutboundListeners,
} from './extensions/parse-extension.ts'
export {
  estimateRouteBytesPerHost,
  kubernetesGatewayEnvoyProblem,
  kubernetesRouteEnvoyProblem,
} from './gateway-api/envoy-problems.ts'
export { isConfiguredByKubernetesGateway, kubernetesGatewayPlan } from './gateway-api/gateway-plan.ts'
export {
  GATEWAY_API_LIMITS,
  gatewayApiKeyProblem,
  kubernetesGatewayProblem,
  kubernetesRouteProblem,
} from './gateway-api/record-problems.ts'
export {
  createRouteSizeEstimator,
  MAX_GATEWAY_ROUTE_BYTES,
  selectRoutesWithinSizeLimit,
} from './gateway-api/route-budget.ts'
export * from './gateway-api/route-table.ts'
export {
  isMissingBackend,
  type RouteTargetSource,
  routeTargetResolver,
  withRouteTable,
} from './gateway-api/route-targets.ts'
export * from './gateway-api/service-routes.ts'
export {
  createLegacyIntention,
  removeIntention,
  removeLegacyIntention,
  updateLegacyIntention,
  upsertIntention,
} from './intentions/edit.ts'
export {
  type IntentionSuggestion,
  type ServiceCall,
  type SuggestedEntry,
  type SuggestedSource,
  suggestIntentions,
} from './intentions/suggest.ts'
export {
  allowedDestinationPredicate,
  byPrecedence,
  checkIntention,
  evaluateIntentions,
  exactIntention,
  type IntentionSource,
  intentionById,
  listIntentions,
  matchIntentions,
} from './intentions/view.ts'
export * from './kubernetes-services.ts'
export {
  CLUSTER_SET_DOMAIN,
  clusterIdOf,
  clusterSetVirtualIpKey,
  exportIdOf,
  isEndpointAddress,
  isExportId,
  SERVICE_EXPORT_LIMITS,
  serviceExportProblem,
} from './multi-cluster/exports.ts'
export { type ExportWithDatacenter, mergeExports } from './multi-cluster/merge.ts'
export { isPortName, MAX_PORTS, namedPorts } from './named-ports.ts'
export {
  datacenterSni,
  destinationSni,
  type EndpointSelection,
  endpointSelectionSni,
  isL7Protocol,
  PREPARED_QUERY_PREFIX,
  parseServiceSpiffeId,
  parseUpstreamId,
  portSni,
  SIDECAR_RULES_CHECK_PREFIX,
  serverSni,
  serviceHostName,
  servicePortName,
  serviceSni,
  serviceSpiffeId,
  upstreamId,
} from './names.ts'
export * from './namespaces.ts'
export { withNormalizedKeys } from './opaque-config.ts'
export * from './pod-listeners.ts'
export * from './pod-registration.ts'
export { apiGatewayListeners, apiGatewayPlan } from './proxy-config/api-gateway.ts'
export { backendEntryNode } from './proxy-config/api-gateway-chain.ts'
export { buildIngressConfig, type IngressPlan } from './proxy-config/build-ingress.ts'
export {
  buildGatewayService,
  buildMeshGatewayConfig,
  type MeshGatewayServiceInputs,
} from './proxy-config/build-mesh-gateway.ts'
export { buildQueryUpstream, preparedQueryUpstreams } from './proxy-config/build-query-upstream.ts'
export {
  type AdditionalServiceInputs,
  buildSidecarConfig,
  type SidecarInputs,
  sidecarClusters,
  sidecarConfigWithoutClusters,
} from './proxy-config/build-sidecar.ts'
export { buildLinkedService, buildTerminatingGatewayConfig } from './proxy-config/build-terminating-gateway.ts'
export {
  type BuiltUpstream,
  buildChainClusters,
  buildUpstream,
  buildUpstreamWithoutClusters,
  type ChainClusters,
  chainQuery,
  isWholeService,
} from './proxy-config/build-upstream.ts'
export { clusterSetPolicyOf } from './proxy-config/cluster-set.ts'
export { telemetryCollectorQuery, telemetryCollectorSocketPath } from './proxy-config/collector.ts'
export type * from './proxy-config/edge-gateway-types.ts'
export { allInstancesTarget, type EndpointSources, meshGatewayModeOf } from './proxy-config/endpoints.ts'
export { applicationId, exposedPathsAndChecks, exposesChecks } from './proxy-config/exposed.ts'
export { FREEBIND_WAN_CONFIG_KEY, isFreebind } from './proxy-config/gateway-binds.ts'
export {
  clusterIpsOf,
  clusterSetRoutes,
  explicitUpstreamPortSettings,
  type ImplicitRoute,
  implicitRoutes,
} from './proxy-config/implicit-routes.ts'
export * from './proxy-config/inbound-ports.ts'
export { ingressPlan } from './proxy-config/ingress-gateway.ts'
export { ALIAS_SOURCE_DESCRIPTION, intentionRules, MALFORMED_QUALIFIED_NAME } from './proxy-config/intention-rules.ts'
export { withIssuerPolicy } from './proxy-config/issuer-policy.ts'
export {
  instanceLocality,
  localityPreferenceOf,
  localityWarnings,
  rankEndpointsByLocality,
  withTrafficDistribution,
} from './proxy-config/locality.ts'
export { podHostName } from './proxy-config/pods.ts'
export { type ProxyConfig, proxyConfigJson } from './proxy-config/proxy-config.ts'
export { additionalProxyIds, MAX_ADDITIONAL_PROXIES } from './proxy-config/public-listener.ts'
export { MeshGatewayProxyConfig, SidecarConfig } from './proxy-config/schema.ts'
export { withDistinctServerNames } from './proxy-config/server-names.ts'
export {
  implicitUpstreamQuery,
  isTransparent,
  type TransparentInputs,
  transparentMemoKey,
} from './proxy-config/transparent.ts'
export type * from './proxy-config/types.ts'
export {
  hasSessionAffinity,
  isPlaceholderChain,
  placeholderChain,
  upstreamChain,
} from './proxy-config/upstream-chain.ts'
export {
  gatewayDatacenters,
  type UpstreamContext,
  type UpstreamQuery,
  upstreamQueries,
} from './proxy-config/upstreams.ts'
