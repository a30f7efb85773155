/**
 * endpoints/: all RPC operations by method name, and their dispatcher: routing, blocking queries, consistency and the
 * query cache.
 */

export * as acl from './acl/acl.ts'
export { readByIdInBatches } from './acl/batch-reads.ts'
export { seedAcls } from './acl/bootstrap.ts'
export {
  authMethodPredatesCompromiseCutoff,
  clearCompromiseCutoff,
  createCompromiseCutoffGuard,
  createPrivilegedTokenChecker,
  isLoginDeniedAfterCompromise,
  isPrivilegedPolicy,
  readCompromiseCutoff,
  recordCompromiseCutoff,
  tokenPredatesCompromiseCutoff,
} from './acl/compromise-cutoff.ts'
export { denylistConfiguredToken, LOCAL_MANAGEMENT_TOKEN_DESCRIPTION } from './acl/configured-tokens.ts'
export { aclObjectsOfDatacenter } from './acl/datacenter-objects.ts'
export { startExpiredTokenReaper } from './acl/reaper.ts'
export {
  ACLS_DISABLED_SETTINGS,
  type AclDownPolicy,
  type AclSettingsAndTokens,
  isDefaultIntentionAllow,
} from './acl-settings.ts'
export { authorizeVirtualAddresses } from './address-claims.ts'
export { describeLocalToken } from './addressing.ts'
export { AuditLog } from './audit/audit-log.ts'
export { resolveAuditActor } from './audit/audited-calls.ts'
export type { AuditTarget } from './audit/audited-operations.ts'
export * as autoEncrypt from './ca/auto-encrypt.ts'
export * as connectCa from './ca/connect-ca.ts'
export * as catalog from './catalog/catalog.ts'
export { isClientOnlyService } from './catalog/client-only.ts'
export { ALL_CLUSTERS, recordsWrittenBy } from './catalog/cluster-records.ts'
export { ControllerTracker } from './catalog/controller-tracker.ts'
export * as coordinate from './catalog/coordinate.ts'
export { DeniedDestinationResolver } from './catalog/denied-addresses.ts'
export { linkedGatewayNames, listGatewayLinks, listMeshCapableInstances } from './catalog/gateway-links.ts'
export * as health from './catalog/health.ts'
export {
  findKubernetesServiceForVirtualIps,
  namedPortUpstreamIds,
  readKubernetesService,
} from './catalog/kubernetes-virtual-ips.ts'
export { listLocalMeshGateways } from './catalog/local-mesh-gateways.ts'
export {
  acceptsPlaintext,
  isCallingIdentity,
  isPermissiveSidecar,
  podAddressesOf,
  podSidecarsAt,
  readServiceAddresses,
  redirectedPortsOf,
  type ServiceAddresses,
} from './catalog/pod-addresses.ts'
export {
  type AliasCheckTarget,
  authorizeRegistration,
  type ExistingNodeRecords,
  type RegistrationToAuthorize,
  readExistingNodeRecords,
  requireServiceWrite,
} from './catalog/registration-acl.ts'
export {
  type RemoteService,
  readRemoteService,
  readRemoteServices,
  readServiceEverywhere,
} from './catalog/remote-services.ts'
export { ROUTABLE_INSTANCE_LIMITS, watchRoutableInstances } from './catalog/routable-instances.ts'
export { MeshInstanceNames, onServiceChanges } from './catalog/service-changes.ts'
export {
  deleteFederationStateRetainingExports,
  findClusterSetService,
  listClusterSetServices,
} from './catalog/service-imports.ts'
export { logicalServiceName } from './catalog/service-topology.ts'
export { serveSubscription } from './catalog/subscribe.ts'
export { isUnusedVirtualIp } from './catalog/unused-virtual-ips.ts'
export { countCatalogUsage } from './catalog/usage.ts'
export { readVirtualIpPool, readVirtualIpRanges, skipVirtualIps } from './catalog/virtual-ip-pool.ts'
export { withoutVirtualIpTags } from './catalog/virtual-ip-tags.ts'
export {
  listLinkedServiceNames,
  listMeshServiceNames,
  meshNamesOfService,
  startVirtualIpReconciler,
} from './catalog/virtual-ips.ts'
export {
  IMPLICIT_UPSTREAM_GATEWAY_MODE,
  readImplicitUpstreams,
  readOwnServiceCalls,
} from './catalog/virtual-upstreams.ts'
export { checkCasIndex } from './check-and-set.ts'
export {
  isAuditedAnywhere,
  isAuditedService,
  matchSidecarIntentions,
  readSidecarIntentions,
  readSidecarPolicy,
} from './config/audit-mode.ts'
export { readCallerRule, summarizeLocalAllows } from './config/callable-destinations.ts'
export {
  type CentralConfigQuery,
  centralConfigQueryOf,
  mergeCentralConfig,
  withCentralConfig,
} from './config/central-config.ts'
export { compileWithFallback } from './config/chain-fallback.ts'
export * as configEntry from './config/config-entry.ts'
export { seedConfigEntries } from './config/config-entry-seed.ts'
export { readDestinationLinks, readUpstreamAccess, type UpstreamAccess } from './config/destination-access.ts'
export * as discoveryChain from './config/discovery-chain.ts'
export { readEgressMode, readNameServers } from './config/egress-mode.ts'
export { checkEnforcedIntention } from './config/enforced-intentions.ts'
export { configEntrySourceForReads } from './config/entry-source.ts'
export * as intention from './config/intention.ts'
export { kubernetesPortsIn } from './config/kubernetes-ports.ts'
export { listLocalRenames, readRenamedCallers } from './config/renamed-callers.ts'
export { startResolvedHostCleanup } from './config/resolved-hosts.ts'
export { RpcEndpoints } from './endpoints.ts'
export type { Endpoints, ServedResult } from './endpoints-interface.ts'
export type { CallOptions } from './endpoints-options.ts'
export { endpointError, isOutdatedServerError, isTokenNotFreshError } from './errors.ts'
export { FairSemaphore, type SemaphoreLimits } from './fair-semaphore.ts'
export { checkServiceNodeFilterFields, healthCheckFilterFields } from './filter-fields.ts'
export { MAX_STALE_RESULT_AGE_MS } from './forwarding/cached-reads.ts'
export { ForwardingEndpoints } from './forwarding/forwarding-endpoints.ts'
export type { ForwardingEndpointsOptions } from './forwarding/forwarding-options.ts'
export type { ServerCall, ServerTransport } from './forwarding/server-transport.ts'
export {
  hasLostStore,
  type LeaderContact,
  reportedLastContactMs,
  reportsLostStore,
  requireTrustedTokens,
  STORE_UNRESPONSIVE_AFTER_MS,
  UP_TO_DATE_LEADER_CONTACT,
} from './freshness.ts'
export * as internal from './internal.ts'
export * as kvs from './kv/kvs.ts'
export * from './kv/limits.ts'
export * as session from './kv/session.ts'
export { startExpiredSessionReaper } from './kv/session-expiry.ts'
export * as txn from './kv/txn.ts'
export { withPrimaryDatacenterGetter } from './live-primary.ts'
export {
  MEMBER_CREDENTIAL_SECRET_NAME,
  REPLICATION_TOKEN_SECRET_NAME,
  readStoredReplicationSecret,
} from './members/member-secrets.ts'
export type {
  AnyOperation,
  CallContext,
  CallOperation,
  Operation,
  ReadOperation,
  ReadOperationArgs,
} from './operation.ts'
export { ANY_DATACENTER, defineCallOperation, defineWriteOperation } from './operation.ts'
export type {
  AutoEncryptTlsSettings,
  ConnectedProxy,
  ConnectedProxyState,
  ConsulMember,
  ConsulMemberDirectory,
  DatacenterServer,
  ForwardedRpcRequest,
  OperationDependencies,
  ProxyDirectory,
  RemoteStreamRequest,
  RpcRouter,
  ServerCluster,
  StalenessReporter,
  TakeoverSite,
} from './operation-dependencies.ts'
export { allRpcOperations } from './operations.ts'
export { findOrCreateInPrimary, indexAclObjects } from './operator/copy-to-primary.ts'
export {
  hashSumOfRecords,
  readServiceDigests,
  writeServiceRecords,
} from './operator/federated-services.ts'
export * as federationState from './operator/federation-state.ts'
export { followPrimary } from './operator/followed-primary.ts'
export { MERGE_WRITE, mergePlan } from './operator/invited-merge.ts'
export {
  describeLocalDataToBeReplaced,
  EMPTY_PRIMARY_FINGERPRINT,
  hasOriginalAndMigratedAclObjects,
  hasReplicatedFromPrimary,
  isPrimaryOutdated,
  isSamePrimaryAsBefore,
  matchesPrimaryFingerprint,
  OUTDATED_PRIMARY_KEY,
  type PrimaryFingerprint,
  primaryFingerprintFromRoots,
  readFollowedPrimary,
} from './operator/known-primary.ts'
export { summarizeLocallyCreatedData } from './operator/local-data.ts'
export { applyMergeWrite } from './operator/merge-writes.ts'
export { relinkToMigratedAclObjects } from './operator/migrated-acl-objects.ts'
export * as operator from './operator/operator.ts'
export * as status from './operator/status.ts'
export * as takeover from './operator/takeover.ts'
export { isDatacenterInUse } from './operator/takeover.ts'
export { GRPC_TRUST_BUNDLES_PATH, TrustBundleHandler } from './operator/trust-bundles.ts'
export * from './peering/export-target.ts'
export * from './peering/exports.ts'
export { importOfVirtualIp, virtualIpOfImport } from './peering/import-virtual-ips.ts'
export { canReadImports } from './peering/imported-catalog.ts'
export * from './peering/peer-access.ts'
export * from './peering/peerings.ts'
export * from './peering/server-addresses.ts'
export * from './peering/trust-domain.ts'
export * from './peering/uncallable-exports.ts'
export { type AclFilteredReply, AclPermissions, type AuthorizationContext, filterVisibleItems } from './permissions.ts'
export { proxyAcknowledgements } from './proxies/acknowledgements.ts'
export { enforcesIntentions, servedNames } from './proxies/affected-proxies.ts'
export * as proxies from './proxies/proxies.ts'
export {
  hasRegisteredProxies,
  oncePerProcess,
  type RegisteredProxyState,
  resolveProxyStates,
} from './proxies/proxy-states.ts'
export { proxyKey, surveyDatacenter } from './proxies/survey.ts'
export * as preparedQuery from './queries/prepared-query.ts'
export { resolvePreparedQuery } from './queries/query-lookup.ts'
export { recoveryTokenPermissions } from './recovery.ts'
export { applyFilterExpression } from './selection.ts'
export type { ConsulSnapshotSummary } from './snapshot/import/converter.ts'
export { summarizeConsulSnapshot } from './snapshot/import/summary.ts'
export { clockBasedIndex } from './snapshot/lost-writes.ts'
export { type RestoreSite, receiveSnapshot } from './snapshot/received-snapshot.ts'
export { DELETED_PEERING_MARKER } from './snapshot/restore-peerings.ts'
export { serveSnapshot } from './snapshot/snapshot-stream.ts'
export type { SnapshotManager } from './snapshot/snapshots.ts'
export { DEFAULT_QUERY_TIMEOUTS, type QueryTimeouts } from './timeouts.ts'
export { expandTokenLinks } from './token-resolver.ts'
export { TrafficQueryState } from './traffic/query-state.ts'
export * as traffic from './traffic/traffic.ts'
export { requireNoWriteFence, WRITE_FENCE_KEY } from './write-fence.ts'
