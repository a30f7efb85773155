/**
 * The allowlist of RPC operations that an invited datacenter (one that joined the federation by invitation) may call in
 * other datacenters, and the ACL permissions that its member credential grants for each operation.
 *
 * An invited datacenter sees every token that clients present to it and could replay those tokens. Operations that are
 * not listed here are therefore denied even with a valid token. The denied operations include everything that issues or
 * reveals a secret (certificates, tokens, logins, auth methods, CA settings, captured tokens, gossip keys), and
 * everything that changes another datacenter's catalog or servers.
 */
import { type Authorizer, compileAuthorizer, parsePolicyRules } from '#acl'
import type { TxnRequest } from '#codec'
import { rpcServiceName } from '../addressing.ts'

const names = (text: string): readonly string[] => text.trim().split(/\s+/)
const granting = (rules: string): Authorizer => compileAuthorizer([parsePolicyRules(rules)], { defaultPolicy: 'deny' })

const NO_RIGHTS = granting('')
const READER = granting(`
  acl = "read"
  operator = "read"
  mesh = "read"
  service_prefix "" { policy = "read", intentions = "read" }`)
/**
 * Grants `operator:write`. Used only for operations that themselves restrict the caller to acting for its own
 * datacenter.
 */
const OPERATOR = granting('operator = "write"')
/** Broad permissions for delegated writes. member-writes.ts restricts which records those writes may change. */
const WRITER = granting(`
  acl = "write"
  mesh = "write"
  service_prefix "" { policy = "write", intentions = "write" }`)

/**
 * The reads that a member datacenter forwards to the primary with its member credential, for clients with local tokens.
 * The member applies the client's permissions, so each read must check them only in `authorize` and `filter`.
 */
const DELEGATED_READS = names(`
  ConfigEntry.Get ConfigEntry.List ConfigEntry.ResolveServiceConfig DiscoveryChain.Get
  Hanse.EffectiveEntryList Hanse.EntryResources Hanse.LocalEntryList Hanse.PortProtocols Hanse.ProxyAcknowledgements
  Intention.Check Intention.Get Intention.List Intention.Match
  ACL.PolicyRead ACL.PolicyList ACL.RoleRead ACL.RoleList`)
/**
 * The writes that a member datacenter forwards to the primary with its member credential, for clients with local
 * tokens.
 */
const DELEGATED_WRITES = names(`
  ConfigEntry.Apply ConfigEntry.Delete Intention.Apply ACL.PolicySet ACL.PolicyDelete ACL.RoleSet ACL.RoleDelete`)
const REPLICATION_READS = names(`
  FederationState.List ConfigEntry.ListAll ACL.PolicyBatchRead ACL.RoleBatchRead ACL.TokenList ACL.TokenBatchRead
  ConnectCA.Roots Hanse.IntentionBlockList`)

const CREDENTIAL_RIGHTS: ReadonlyMap<string, Authorizer> = new Map([
  ...[...REPLICATION_READS, ...DELEGATED_READS].map((name) => [name, READER] as const),
  ...DELEGATED_WRITES.map((name) => [name, WRITER] as const),
  ['Hanse.ProxyAcknowledgements', granting('service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }')],
  ['FederationState.Apply', OPERATOR],
  ['ConnectCA.SignIntermediate', OPERATOR],
])

/**
 * Additional operations that an invited datacenter may forward for its clients. They are authorized with the client's
 * token, as usual.
 */
const FORWARDED: ReadonlySet<string> = new Set(
  names(`
    ACL.Authorize ACL.Logout ACL.PolicyResolve ACL.ReplicationStatus ACL.RoleResolve ACL.TokenDelete ACL.TokenRead
    Catalog.GatewayServices Catalog.ListDatacenters Catalog.ListNodes Catalog.ListServices Catalog.NodeServiceList
    Catalog.NodeServices Catalog.ServiceList Catalog.ServiceNodes Catalog.VirtualIPForService
    Coordinate.ListDatacenters Coordinate.ListNodes Coordinate.Node
    FederationState.Get FederationState.ListMeshGateways
    Hanse.ACLPreview Hanse.FederationStatus Hanse.GatewayTraffic Hanse.KubernetesServiceList Hanse.Proxies
    Hanse.ExceptionBypassList Hanse.PeeringList Hanse.PeeringRead Hanse.UncallableExports
    Hanse.GatewayAPIList Hanse.LocalIntentionsList Hanse.NamespacePolicyList Hanse.RouteBackends
    Hanse.ServiceLocations
    Hanse.ControllerList Hanse.DatacenterTraffic Hanse.KubernetesClusterList Hanse.RoutableInstances
    Hanse.VirtualUpstreams Health.ChecksInState Health.NodeChecks Health.ServiceChecks Health.ServiceNodes
    Internal.CatalogOverview Internal.EventFire Internal.ExportedPeeredServices Internal.ExportedServicesForPeer
    Internal.GatewayIntentions Internal.GatewayServiceDump Internal.IntentionUpstreams
    Internal.IntentionUpstreamsDestination Internal.NodeDump Internal.NodeInfo Internal.PeeredUpstreams
    Internal.ServiceDump Internal.ServiceGateways Internal.ServiceTopology
    KVS.Apply KVS.Get KVS.List KVS.ListKeys
    Operator.AutopilotGetConfiguration Operator.AutopilotState Operator.RaftGetConfiguration Operator.ServerHealth
    Operator.Usage PreparedQuery.Execute PreparedQuery.ExecuteRemote
    Session.Apply Session.Get Session.List Session.NodeSessions Session.Renew
    Status.Leader Status.Peers Status.Ping Txn.Read`),
)

/**
 * Whether this is a `Federation.*` operation. Those operations do their own authorization of the calling datacenter.
 */
const isTrustOperation = (operation: string): boolean => rpcServiceName(operation) === 'Federation'

/** Returns the ACL authorizer that applies when a datacenter calls this operation with its member credential. */
export function memberCredentialAuthorizer(operation: string): Authorizer {
  return CREDENTIAL_RIGHTS.get(operation) ?? NO_RIGHTS
}

/**
 * Whether a member datacenter replaces a client's local token with its member credential when it forwards this
 * operation to the primary.
 */
export function isForwardedWithMemberCredential(operation: string): boolean {
  return DELEGATED_READS.includes(operation) || isMemberCredentialWrite(operation)
}

/** Whether an operation is a write that a member credential may perform, within the limits in member-writes.ts. */
export function isMemberCredentialWrite(operation: string): boolean {
  return DELEGATED_WRITES.includes(operation)
}

/** Whether a datacenter that joined by invitation may make this call in another datacenter. */
export function isCallableByInvitedDatacenter(operation: string, args: object): boolean {
  if (operation === 'Txn.Apply') {
    const { Ops } = args as TxnRequest
    return (Ops ?? []).every((op) => op === null || (op.Node === null && op.Service === null && op.Check === null))
  }
  return FORWARDED.has(operation) || CREDENTIAL_RIGHTS.has(operation) || isTrustOperation(operation)
}
