/**
 * Which RPC operations the servers of an invited member may call in another datacenter, and with what.
 *
 * A member sees every token that a client presents to it, so a token alone does not entitle the member to an
 * operation. An operation that is not listed here is refused. That covers everything that issues or reveals a secret
 * (certificates, tokens, logins, auth methods, CA settings, captured tokens, gossip keys), and everything that changes
 * another datacenter's catalog or servers.
 */
import { type Authorizer, compileAuthorizer, parseRules } from '#acl'
import type { TxnRequest } from '#codec'
import { serviceOf } from '../addressing.ts'

const names = (text: string): readonly string[] => text.trim().split(/\s+/)
const granting = (rules: string): Authorizer => compileAuthorizer([parseRules(rules)], { defaultPolicy: 'deny' })

const NO_RIGHTS = granting('')
const READER = granting(`
  acl = "read"
  operator = "read"
  mesh = "read"
  service_prefix "" { policy = "read", intentions = "read" }`)
/** These operations check for themselves that the caller speaks only for its own datacenter. */
const OPERATOR = granting('operator = "write"')
/** member-writes.ts limits what these operations may change. */
const WRITER = granting(`
  acl = "write"
  mesh = "write"
  service_prefix "" { policy = "write", intentions = "write" }`)

/** The reads that a member makes in the primary on behalf of its local tokens. */
const DELEGATED_READS = names(
  'ConfigEntry.Get ConfigEntry.List ACL.PolicyRead ACL.PolicyList ACL.RoleRead ACL.RoleList',
)
/** The writes that a member makes in the primary on behalf of its local tokens. */
const DELEGATED_WRITES = names(`
  ConfigEntry.Apply ConfigEntry.Delete Intention.Apply ACL.PolicySet ACL.PolicyDelete ACL.RoleSet ACL.RoleDelete`)
const REPLICATION_READS = names(`
  FederationState.List ConfigEntry.ListAll ACL.PolicyBatchRead ACL.RoleBatchRead ACL.TokenList ACL.TokenBatchRead
  ConnectCA.Roots`)

const CREDENTIAL_RIGHTS: ReadonlyMap<string, Authorizer> = new Map([
  ...[...REPLICATION_READS, ...DELEGATED_READS].map((name) => [name, READER] as const),
  ...DELEGATED_WRITES.map((name) => [name, WRITER] as const),
  ['FederationState.Apply', OPERATOR],
  ['ConnectCA.SignIntermediate', OPERATOR],
])

/** The further operations that a member may forward for its clients. The client's token decides, as usual. */
const FORWARDED: ReadonlySet<string> = new Set(
  names(`
    ACL.Authorize ACL.Logout ACL.PolicyResolve ACL.ReplicationStatus ACL.RoleResolve ACL.TokenDelete ACL.TokenRead
    Catalog.GatewayServices Catalog.ListDatacenters Catalog.ListNodes Catalog.ListServices Catalog.NodeServiceList
    Catalog.NodeServices Catalog.ServiceList Catalog.ServiceNodes Catalog.VirtualIPForService
    ConfigEntry.ResolveServiceConfig Coordinate.ListDatacenters Coordinate.ListNodes Coordinate.Node DiscoveryChain.Get
    FederationState.Get FederationState.ListMeshGateways
    Hanse.ACLPreview Hanse.FederationStatus Hanse.GatewayTraffic Hanse.KubernetesServiceList Hanse.Proxies
    Hanse.DatacenterTraffic
    Hanse.VirtualUpstreams Health.ChecksInState Health.NodeChecks Health.ServiceChecks Health.ServiceNodes
    Intention.Check Intention.Get Intention.List Intention.Match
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

/** Whether an operation manages the federation's trust. Each of those authorizes the calling datacenter itself. */
const isTrustOperation = (operation: string): boolean => serviceOf(operation) === 'Federation'

/** Returns what a member credential allows in one operation. */
export function credentialRights(operation: string): Authorizer {
  return CREDENTIAL_RIGHTS.get(operation) ?? NO_RIGHTS
}

/** Whether a member forwards an operation to the primary with its credential, on behalf of a local token. */
export function isDelegated(operation: string): boolean {
  return DELEGATED_READS.includes(operation) || isDelegatedWrite(operation)
}

/** Whether an operation is one of the writes that member-writes.ts limits. */
export function isDelegatedWrite(operation: string): boolean {
  return DELEGATED_WRITES.includes(operation)
}

/** Whether the servers of an invited member may make a call in another datacenter. */
export function isOpenToInvitedMembers(operation: string, args: object): boolean {
  if (operation === 'Txn.Apply') {
    const { Ops } = args as TxnRequest
    return (Ops ?? []).every((op) => op === null || (op.Node === null && op.Service === null && op.Check === null))
  }
  return FORWARDED.has(operation) || CREDENTIAL_RIGHTS.has(operation) || isTrustOperation(operation)
}
