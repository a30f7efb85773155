/**
 * endpoints/: all RPC operations by method name, and their dispatcher: routing, blocking queries, consistency and the
 * query cache.
 */

export * as acl from './acl/acl.ts'
export { readInBatches } from './acl/batch-reads.ts'
export { seedAcls } from './acl/bootstrap.ts'
export { denylistConfiguredToken } from './acl/configured-tokens.ts'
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
} from './acl/exposure.ts'
export { reapExpiredTokens } from './acl/reaper.ts'
export { type AclPort, allowsWithoutIntention, type DownPolicy, NO_ACLS } from './acl-port.ts'
export { AuditLog } from './audit/audit-log.ts'
export * as autoEncrypt from './ca/auto-encrypt.ts'
export * as connectCa from './ca/connect-ca.ts'
export * as catalog from './catalog/catalog.ts'
export * as coordinate from './catalog/coordinate.ts'
export { DeniedDestinationResolver } from './catalog/denied-addresses.ts'
export { gatewayLinks } from './catalog/gateway-links.ts'
export * as health from './catalog/health.ts'
export {
  findKubernetesServiceForVirtualIps,
  kubernetesServicesByMeshName,
  namedPortUpstreamIds,
  remoteKubernetesServices,
} from './catalog/kubernetes-virtual-ips.ts'
export * as proxies from './catalog/proxies.ts'
export {
  type AliasTarget,
  authorizeRegistration,
  catalogRecordsOf,
  type NodeRecords,
  type Registration,
  requireServiceWrite,
} from './catalog/registration-acl.ts'
export {
  clusterSetService,
  clusterSetServices,
  deleteFederationStateRetainingExports,
} from './catalog/service-imports.ts'
export { logicalServiceName } from './catalog/service-topology.ts'
export { serveSubscription } from './catalog/subscribe.ts'
export { usageOf } from './catalog/usage.ts'
export { withoutVirtualIpTags } from './catalog/virtual-ip-tags.ts'
export { reconcileVirtualIps, servicesInMesh } from './catalog/virtual-ips.ts'
export { IMPLICIT_UPSTREAM_GATEWAY_MODE } from './catalog/virtual-upstreams.ts'
export { checkCasIndex } from './check-and-set.ts'
export { withCentralConfig } from './config/central-config.ts'
export * as configEntry from './config/config-entry.ts'
export { seedConfigEntries } from './config/config-entry-seed.ts'
export * as discoveryChain from './config/discovery-chain.ts'
export { entrySource } from './config/entry-source.ts'
export * as intention from './config/intention.ts'
export { Endpoints } from './endpoints.ts'
export type { CallOptions } from './endpoints-options.ts'
export { endpointError } from './errors.ts'
export { checkServiceNodeFields, healthCheckFields } from './filter-fields.ts'
export { ALWAYS_FRESH, type LeaderContact } from './freshness.ts'
export * as internal from './internal.ts'
export * as kvs from './kv/kvs.ts'
export * as session from './kv/session.ts'
export { expireSessions } from './kv/session-expiry.ts'
export * as txn from './kv/txn.ts'
export { withPrimaryDatacenterGetter } from './live-primary.ts'
export {
  MEMBER_CREDENTIAL_SECRET_NAME,
  REPLICATION_TOKEN_SECRET_NAME,
  storedReplicationSecret,
} from './members/member-secrets.ts'
export type { AnyOperation, CallContext, CallOperation, Operation, ReadArgs, ReadOperation } from './operation.ts'
export { ANY_DATACENTER, callOperation, writeOperation } from './operation.ts'
export { allOperations } from './operations.ts'
export * as federationState from './operator/federation-state.ts'
export { followPrimary } from './operator/followed-primary.ts'
export {
  describeDataAtRisk,
  hasOriginalAndMigratedAclObjects,
  hasReplicatedFromPrimary,
  isSamePrimaryAsBefore,
  knownPrimary,
  matchesPrimary,
  NO_REPLICATED_PRIMARY,
  type PrimaryFingerprint,
  primaryFingerprintOf,
} from './operator/known-primary.ts'
export * as operator from './operator/operator.ts'
export { readLocallyCreatedData, summarizeLocallyCreatedData } from './operator/own-data.ts'
export * as status from './operator/status.ts'
export { TRUST_BUNDLES_PATH, TrustBundles } from './operator/trust-bundles.ts'
export { AclPermissions, type AuthorizationContext, type FilteredReply, filterVisible } from './permissions.ts'
export type {
  AutoEncryptPort,
  ConnectedProxy,
  DatacenterServer,
  ForwardRequest,
  Freshness,
  Ports,
  Router,
  ServersPort,
  StreamRequest,
} from './ports.ts'
export * as preparedQuery from './queries/prepared-query.ts'
export { findQuery } from './queries/query-lookup.ts'
export { recoveryPermissions } from './recovery.ts'
export { applyFilterExpression } from './selection.ts'
export { serveSnapshot } from './snapshot/snapshot-stream.ts'
export type { Snapshots } from './snapshot/snapshots.ts'
export { DEFAULT_QUERY_TIMEOUTS, type QueryTimeouts } from './timeouts.ts'
export { expandTokenLinks } from './token-resolver.ts'
export { TrafficQueryState } from './traffic/query-state.ts'
export * as traffic from './traffic/traffic.ts'
export { WRITE_FENCE_KEY } from './write-fence.ts'
