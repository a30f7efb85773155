/**
 * mesh/: pure functions for config entries, intentions, discovery chains and proxy configs.
 */

export * from './attached-clusters.ts'
export { concludeCall } from './call-verdict.ts'
export { type AuthorizationConfig, authorizeConnection, authorizeRequest } from './calls/authorize.ts'
export {
  deniesPreviouslyAllowedCaller,
  type InboundIntentionPolicy,
  IntentionDecisionTable,
  UNLISTED_SOURCE_PLACEHOLDER,
} from './calls/caller-matrix.ts'
export { type DialAttempt, pickWeighted, planDialAttempts, repeatedAddressesLast } from './calls/dial-plan.ts'
export { inAnyPathSpelling, rateLimitPathRegex } from './calls/path-spellings.ts'
export {
  dashedHeaderName,
  hasOtherHeaderSpellings,
  inAnyHeaderCase,
  MAX_HEADER_VALUES,
  type MatchableRequest,
  routeHeaderValues,
} from './calls/request-headers.ts'
export {
  type NormalizedRequest,
  normalizeRequest,
} from './calls/request-normalization.ts'
export { buildPathMatchers, MAX_PERCENT_DECODE_PASSES } from './calls/request-path.ts'
export { applyChainRouter, KNOWN_RETRY_CONDITIONS, type RequestRoute, routeRequest } from './calls/route.ts'
export { isFullRegexMatch, resolveTextMatch, type StringMatchCondition, type TextMatch } from './calls/text-match.ts'
export { compileDiscoveryChain } from './chains/compile.ts'
export { DEFAULT_CONNECT_TIMEOUT_NS } from './chains/context.ts'
export { compileServiceChain, L7_KINDS } from './chains/port-chains.ts'
export { defaultProxyMode, resolveServiceConfig } from './chains/service-config.ts'
export { defaultProtocolOf, inheritsProtocol, serviceProtocol } from './chains/service-protocol.ts'
export { MIB, sizeOf } from './chains/size.ts'
export { filterForUnsplitCalls } from './chains/unsplit-calls.ts'
export { mergePassiveHealthChecks, withUpstreamDefaults } from './chains/upstream-defaults.ts'
export * from './cluster-names.ts'
export {
  advertisedAddress,
  carriesServers,
  datacenterRoute,
  furtherGatewayAddresses,
  type GatewayHop,
  gatewayAddressTag,
  gatewaysToDial,
  MAX_GATEWAY_ADDRESSES,
  routeToTarget,
  routeWithTunnels,
  type ServerConnectionForm,
  serverConnectionForm,
  withLocalGatewayDefault,
} from './datacenter-route.ts'
export * from './destinations.ts'
export {
  bindApiGateway,
  GATEWAY_BINDING_ENTRY_KINDS,
  hostnamePatternMatches,
  intersectHostnames,
} from './entries/bind-api-gateways.ts'
export {
  findProblemInUse,
  validateConfigEntryChange,
  validateConfigEntryDelete,
  validateConfigEntryWrite,
} from './entries/check-write.ts'
export { selectClientAddressMeta, type TrustedProxies } from './entries/client-address.ts'
export { decodeEntryJson, decodeEntryValue } from './entries/decode.ts'
export { addressRangeOf, coversAddress } from './entries/destination-ranges.ts'
export { DRAINING_CHANGES, drainWarning, findDrainWarnings } from './entries/draining-changes.ts'
export * from './entries/egress-warnings.ts'
export { ConfigEntrySet, type ConfigEntrySource, overlayConfigEntryChange } from './entries/entry-source.ts'
export { findIntroducedEnvoyProblem, findIntroducedRegistrationProblem } from './entries/envoy/new-problems.ts'
export { findIneffectiveSettings } from './entries/envoy/proxies.ts'
export {
  findHostNameProblem,
  findRegexProblem,
} from './entries/field-checks.ts'
export { escapeUnsafeFormatVariables } from './entries/format-string.ts'
export { intentionPrecedence } from './entries/intentions.ts'
export type { EntryAclResource } from './entries/kind.ts'
export { ENTRY_KINDS, getEntryKindDefinition } from './entries/kinds.ts'
export { findMissingGrant, isNameGranted } from './entries/member-grants.ts'
export { findNoEffectWarnings } from './entries/no-effect.ts'
export {
  findNoEffectOnService,
  findSlowStartUnderAffinity,
  findUnusedRateLimits,
} from './entries/no-effect-on-service.ts'
export { entryHash, normalizeAndHashEntry, normalizeEntry } from './entries/normalize.ts'
export { exportPatternOf, isPerDatacenterKind } from './entries/peering.ts'
export {
  gatewayRateLimits,
  isKeyedRateLimit,
  rateLimitsOf,
  sidecarRateLimits,
  withoutKeyedRateLimits,
} from './entries/rate-limits.ts'
export { slowStartOf } from './entries/resolver.ts'
export { findProxyTypeWarnings } from './entries/spellings.ts'
export { findUnenforceableProtections } from './entries/unenforceable.ts'
export { MAX_ENTRY_LIST_ITEMS, validateEntry } from './entries/validate.ts'
export {
  ENVOY_MEMORY_LIMIT_VARIABLE,
  ENVOY_PROFILES,
  type EnvoyBuild,
  type EnvoyFeatures,
  type EnvoyProfile,
  resolveEnvoyFeatures,
} from './envoy-features.ts'
export { BOOTSTRAP_ENVOY_VERSIONS, ENVOY_VERSIONS, isVersionAtLeast } from './envoy-versions.ts'
export { meshError } from './errors.ts'
export * from './extensions/direction.ts'
export {
  LAMBDA_ARN_PATTERN,
  type ParsedExtension,
  parseExtension,
  targetsOutboundListeners,
} from './extensions/parse-extension.ts'
export * from './extensions/required.ts'
export * from './gateway-api/access.ts'
export { withoutGeneratedEntries } from './gateway-api/entry-routes.ts'
export {
  estimateRouteBytesPerHost,
  findGatewayForEnvoyProblem,
  findJwtRequirementProblem,
  findRouteForEnvoyProblem,
} from './gateway-api/envoy-problems.ts'
export * from './gateway-api/final-targets.ts'
export {
  findRoutesWithoutFallback,
  isConfiguredByKubernetesGateway,
  planKubernetesGateway,
} from './gateway-api/gateway-plan.ts'
export {
  PLAINTEXT_CLUSTER_PREFIX,
  plaintextBackendServices,
  withPlaintextEndpoints,
} from './gateway-api/plaintext-backends.ts'
export {
  findGatewayApiRecordKeyProblem,
  findKubernetesGatewayProblem,
  findKubernetesRouteProblem,
  GATEWAY_API_LIMITS,
} from './gateway-api/record-problems.ts'
export {
  createRouteSizeEstimator,
  MAX_GATEWAY_ROUTE_BYTES,
  selectRoutesWithinSizeLimit,
} from './gateway-api/route-budget.ts'
export * from './gateway-api/route-kinds.ts'
export * from './gateway-api/route-table.ts'
export {
  createRouteTargetResolver,
  isMissingBackend,
  withRouteTable,
} from './gateway-api/route-targets.ts'
export * from './gateway-api/service-routes.ts'
export * from './ignored-gateway-modes.ts'
export {
  ANY_INSTANCE,
  acceptsInstanceSni,
  confirmInstanceRouting,
  declaresInstanceRouting,
  INSTANCE_ROUTING_META,
  INSTANCE_SNI_PATTERN,
  instanceKey,
  parseInstanceSni,
  routesToInstances,
} from './instance-routing.ts'
export {
  BLOCK_LIMITS,
  blockDeniesOfPeer,
  blockOfIntention,
  blocksOfDestinations,
  blocksOfSidecar,
  findBlockProblem,
  matchBlocks,
  withBlockDenies,
} from './intentions/blocks.ts'
export { type CallerRule, type CallerRuleQuery, intentionCallerRule } from './intentions/caller-rule.ts'
export { type CallerDifference, findCallerDifferences } from './intentions/differences.ts'
export {
  createLegacyIntention,
  legacyIntentionsAsEntry,
  removeIntention,
  removeLegacyIntention,
  sourceOfIntention,
  updateLegacyIntention,
  upsertIntention,
} from './intentions/edit.ts'
export { withoutForfeitedDenies } from './intentions/forfeited.ts'
export { findLocalIntentionsSizeProblem, mergeLocalIntentions } from './intentions/local.ts'
export { countConditions } from './intentions/size.ts'
export { intentionSourcesOf } from './intentions/sources.ts'
export {
  type IntentionSuggestion,
  type IntentionSuggestionInputs,
  type ServiceCall,
  type SuggestedIntentionSource,
  type SuggestedIntentionsEntry,
  suggestIntentions,
} from './intentions/suggest.ts'
export {
  type EgressDecision,
  type EgressSuggestion,
  type KnownService,
  type NamedHost,
  suggestEgress,
  withGatewayLinks,
  withSuggestedSources,
} from './intentions/suggest-egress.ts'
export { type NamespaceSuggestion, suggestForNamespace } from './intentions/suggest-namespace.ts'
export { type ExplainedCalls, explainDeniedCalls } from './intentions/suggest-overrides.ts'
export {
  allowedDestinationPredicate,
  checkIntention,
  compareIntentionPrecedence,
  evaluateIntentions,
  findExactIntention,
  type IntentionDecision,
  intentionById,
  intentionsOfPeer,
  listIntentions,
  matchIntentions,
} from './intentions/view.ts'
export * from './kubernetes-services.ts'
export {
  bindingEntry,
  type EntryLayers,
  effectiveEntrySource,
  listedLayers,
  type ResolvedEntry,
  resolveEntries,
  resolveEntry,
} from './local/effective.ts'
export {
  failClosedVersion,
  onlyRestrictionsOf,
  remainsOfSilentCluster,
} from './local/fail-closed.ts'
export {
  COPIES_META_KEY,
  contentDigest,
  copiesOf,
  EXTERNAL_SOURCE_KUBERNETES,
  EXTERNAL_SOURCE_META_KEY,
  INHERITED_META_KEY,
  recordedOwnerOf,
  SOURCE_DATACENTER_META_KEY,
  SOURCE_RESOURCE_META_KEY,
  withoutOrigin,
} from './local/origin.ts'
export * from './local/owners.ts'
export { namesOnPort, type PodSidecars } from './local/pod-names.ts'
export { API_WRITER, earlierVersionsAfter, enforcedRecord, LOCAL_KINDS } from './local/records.ts'
export {
  type EditedEntry,
  entryAfterIntention,
  findUndoneEdit,
  kubernetesOwnerOf,
  presumedResourcesOf,
} from './local/undone-edits.ts'
export { mergeExportsOfClusters, withConflictsOfClusters } from './multi-cluster/cluster-exports.ts'
export {
  CLUSTER_SET_DOMAIN,
  clusterSetVirtualIpKey,
  confirmedCreationTime,
  datacenterToClusterId,
  findServiceExportProblem,
  isServiceExportId,
  isValidEndpointAddress,
  SERVICE_EXPORT_LIMITS,
  serviceExportId,
} from './multi-cluster/exports.ts'
export { type ExportWithDatacenter, mergeExportsIntoServiceImport } from './multi-cluster/merge.ts'
export {
  costOfRecords,
  firstRecordBatch,
  isStorableRecord,
  isValidRecordKey,
  RecordQuota,
  SERVICE_RECORD_LIMITS,
} from './multi-cluster/record-quota.ts'
export {
  groupByService,
  joinEndpoints,
  NO_SERVICE_LISTS,
  type ServiceLists,
  shardEndpoints,
  sumOfHashes,
  withinInlineLimits,
  withRecordHash,
} from './multi-cluster/service-records.ts'
export { isPortName, MAX_NAMED_PORTS_PER_SERVICE, namedPorts, sidecarServesNamedPort } from './named-ports.ts'
export {
  datacenterSni,
  inCurrentTrustDomain,
  isL7Protocol,
  joinServiceAndPodHostName,
  joinServiceAndPortName,
  PREPARED_QUERY_PREFIX,
  parseServiceSpiffeId,
  parseUpstreamId,
  publishedSubsetName,
  SIDECAR_RULES_CHECK_PREFIX,
  serverSni,
  serviceSni,
  serviceSpiffeId,
  sniForEndpointSelector,
  upstreamId,
} from './names.ts'
export {
  EGRESS_LABEL,
  type EgressMode,
  findNamespacePolicyProblem,
  isEmptyNamespacePolicy,
  isNameServerAddress,
  NAME_SERVERS_NAMESPACE,
  NAMESPACE_POLICY_LIMITS,
  withAuditMode,
} from './namespace-policy.ts'
export * from './namespaces.ts'
export * from './node-owners.ts'
export { withNormalizedKeys } from './opaque-config.ts'
export * from './peering.ts'
export * from './pod-facts.ts'
export * from './pod-listeners.ts'
export * from './pod-registration.ts'
export * from './pod-termination.ts'
export {
  effectivePortProtocol,
  effectivePortProtocols,
  explainPortProtocol,
  keepsHttpVersion,
  type PortProtocolSource,
  resolvePortProtocol,
  upstreamPortProtocol,
} from './port-protocols.ts'
export { planApiGateway, readApiGatewayListeners } from './proxy-config/api-gateway.ts'
export { firstChainNodeAfterRouter } from './proxy-config/api-gateway-chain.ts'
export { withBlocks } from './proxy-config/blocks.ts'
export { buildIngressConfig, type IngressPlan } from './proxy-config/build-ingress.ts'
export {
  buildMeshGatewayConfig,
  buildMeshGatewayService,
  type MeshGatewayServiceInputs,
} from './proxy-config/build-mesh-gateway.ts'
export { buildPreparedQueryUpstream, preparedQueryUpstreams } from './proxy-config/build-query-upstream.ts'
export {
  buildOwnSidecarConfig,
  buildSidecarConfig,
  distinctClusters,
  type InboundServiceInputs,
  isPooledCluster,
  mergeClusters,
  type OwnSidecarConfig,
  resolveEnvoyExtensions,
  type SidecarInputs,
} from './proxy-config/build-sidecar.ts'
export { buildLinkedService, buildTerminatingGatewayConfig } from './proxy-config/build-terminating-gateway.ts'
export { buildTunnelRoutes } from './proxy-config/build-tunnel.ts'
export {
  buildChainClusters,
  buildUpstream,
  buildUpstreamWithoutClusters,
  type DiscoveryChainClusters,
  targetsWholeService,
  toDiscoveryChainQuery,
  type UpstreamWithClusters,
} from './proxy-config/build-upstream.ts'
export { isServiceImportUpstream, SERVICE_IMPORT_CONNECT_ATTEMPTS } from './proxy-config/cluster-set.ts'
export { telemetryCollectorQuery, telemetryCollectorSocketPath } from './proxy-config/collector.ts'
export type { ResolvedHosts } from './proxy-config/destination-targets.ts'
export type * from './proxy-config/edge-gateway-types.ts'
export { allInstancesTarget, type EndpointSources, instancesToEndpoints } from './proxy-config/endpoints.ts'
export { destinationServiceId, exposedPaths, exposedPathsAndChecks, exposesChecks } from './proxy-config/exposed.ts'
export { FREEBIND_WAN_CONFIG_KEY, usesIpFreebind } from './proxy-config/gateway-binds.ts'
export * from './proxy-config/gateway-checks.ts'
export {
  ANY_NODE,
  buildImplicitUpstreamRoutes,
  buildPeerUpstreamRoute,
  buildServiceImportRoutes,
  clusterIpsOf,
  explicitUpstreamPortSettings,
  type ImplicitUpstreamRoute,
} from './proxy-config/implicit-routes.ts'
export * from './proxy-config/inbound-policies.ts'
export * from './proxy-config/inbound-ports.ts'
export { planIngressGateway } from './proxy-config/ingress-gateway.ts'
export { ingressHostNames } from './proxy-config/ingress-host-names.ts'
export {
  buildIntentionRules,
  enforceableIntentions,
  MALFORMED_QUALIFIED_NAME_REGEX,
  MIGRATION_ALIAS_DESCRIPTION,
  namespaceRegex,
} from './proxy-config/intention-rules.ts'
export { withIssuerPolicy } from './proxy-config/issuer-policy.ts'
export { joinImplicitUpstreams } from './proxy-config/join-upstreams.ts'
export { listenerRulesOf } from './proxy-config/listener-rules.ts'
export { LOCAL_SOURCE_CONFIG_KEY, localSourceAddress } from './proxy-config/local-source.ts'
export {
  instanceLocality,
  localityPreferenceOf,
  localityWarnings,
  rankEndpointsByLocality,
  withTrafficDistribution,
} from './proxy-config/locality.ts'
export * from './proxy-config/mesh-addresses.ts'
export {
  type OutboundSettings,
  outboundContext,
  outboundSettingsOf,
  splitOutboundSettings,
} from './proxy-config/outbound-settings.ts'
export * from './proxy-config/peer-access.ts'
export {
  type CallableImport,
  callableImportOf,
  isRedirectedImport,
  peerOfUpstream,
  peerTargetsOf,
  withPeerTargetNames,
} from './proxy-config/peer-targets.ts'
export {
  HOST_PORT_TAG_PREFIX,
  isExcludedPort,
  isPodRegistration,
  type PodPort,
  podHostName,
  podPortsOf,
} from './proxy-config/pods.ts'
export {
  applicationPortsOf,
  enforcedIntentions,
  hasFixedIdentity,
  intentionFieldsOf,
  intentionsForRenamedPod,
  type PodService,
} from './proxy-config/port-intentions.ts'
export { type ProxyConfig, proxyConfigToJson, toBuiltInSidecarConfig } from './proxy-config/proxy-config.ts'
export { additionalProxyIds, isPermissiveMtls, MAX_ADDITIONAL_PROXIES } from './proxy-config/public-listener.ts'
export { registrationDigest } from './proxy-config/registration-digest.ts'
export {
  gatewayPathId,
  isValidRoutableInstance,
  type RemoteTargetState,
  targetsBehindGateways,
  targetsNeedingRemoteState,
} from './proxy-config/remote-targets.ts'
export * from './proxy-config/renamed-callers.ts'
export { BuiltInSidecarConfig, MeshGatewayProxyConfig, TunnelConfigSchema } from './proxy-config/schema.ts'
export { filterToUniqueValidSnis } from './proxy-config/server-names.ts'
export { withoutOwnAddresses } from './proxy-config/shared-rules.ts'
export { haveCompatiblePorts, withMatchedTargetPorts } from './proxy-config/target-ports.ts'
export {
  buildTransparentProxyRules,
  implicitUpstreamQuery,
  isTransparentProxy,
  NO_TRANSPARENT_PROXY,
  type TransparentCaller,
  type TransparentProxyInputs,
  transparentCallerOf,
  transparentProxyRulesCacheKey,
} from './proxy-config/transparent.ts'
export type * from './proxy-config/types.ts'
export { unavailableAddresses } from './proxy-config/unavailable.ts'
export { withUpstreamAliases } from './proxy-config/upstream-aliases.ts'
export {
  compilePeerChain,
  compileUpstreamChain,
  hasSessionAffinity,
  isPlaceholderChain,
  placeholderChain,
  portNameForTarget,
  usesClientHttpVersion,
} from './proxy-config/upstream-chain.ts'
export {
  buildUpstreamQueries,
  readOpaqueString,
  requiredGatewayDatacenters,
  type UpstreamContext,
  type UpstreamQuery,
} from './proxy-config/upstreams.ts'
export { resolveHeaderModifiers, resolveMethodMatch, resolveValueMatch } from './routes/chain-routes.ts'
export type * from './routes/model.ts'
export { DEFAULT_RETRY, FAILOVER_RETRY, resolveTimeout } from './routes/policies.ts'
export {
  backendTlsClusterName,
  largestClusterOf,
  resolveTableRoute,
  resolveUpstreamRoutes,
} from './routes/table-routes.ts'
export * from './synced-instances.ts'
export { isHealthyGateway, TunnelTopology } from './tunnel-topology.ts'
export * from './tunnels.ts'
export {
  IPV4_VIRTUAL_IPS,
  isReservedForVirtualIps,
  serviceImportIps,
  VIRTUAL_IPV6_RANGE,
  virtualIpsIn,
  withVirtualIpv6,
} from './virtual-ipv6.ts'
