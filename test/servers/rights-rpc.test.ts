/**
 * ACL enforcement on every RPC, tested as rights-http.test.ts tests the routes: with no token, an unknown token,
 * another team's token, each token that lacks one permission, and a token with exactly the required permissions.
 *
 * An operation without a row fails the test. Server-only operations are denied to clients that have not authenticated
 * as a server, regardless of their token.
 */
import assert from 'node:assert/strict'
import { generateKeyPairSync } from 'node:crypto'
import { test } from 'node:test'
import { errorMessageOf } from '#base'
import { createCertificateRequest, encode } from '#codec'
import type { AnyOperation } from '#endpoints'
import { decodeEntryValue } from '#mesh'
import {
  ALL_INTENTIONS,
  acl,
  agent,
  entrance,
  event,
  exit,
  FOREIGN_RULES,
  guardedServer,
  intentions,
  key,
  keyring,
  LOGINS,
  mesh,
  node,
  OWN_ID,
  on,
  operator,
  peering,
  putTeam,
  query,
  recordsIn,
  service,
  session,
  TEAM,
  Tokens,
  tooNarrow,
  UNKNOWN,
} from '../support/rights-world.ts'

interface Row {
  /** The required ACL rules. */
  readonly needs: readonly string[]
  /** The arguments, as JSON. */
  readonly args?: object
  /** Arguments that cannot be expressed in JSON. */
  readonly made?: object
  /** Matches the response to an authorized request and no other, or an error that occurs only after the ACL check. */
  readonly shows?: RegExp
  /** The operation filters its results by ACL, even though it is not a plain state store read. */
  readonly filters?: true
}
/** An operation that requires no permission, with the reason. */
interface Open {
  readonly open: string
  readonly args?: object
}

const BY_NAME = { Name: 'payroll' }
const ON_LEDGER = { Node: 'ledger' }
const OF_PAYROLL = { ServiceName: 'payroll' }
const OLD = 'it returns information that is public within the mesh'
const SELF = 'each client learns only about its own token'
const DONE = /^answered/
const FAILED = /^refused/
const defaults = { Kind: 'service-defaults', Name: 'payroll', MaxInboundConnections: 5 }
const csrOf = (uri: string) =>
  createCertificateRequest({ key: generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey, uris: [uri] })
const CSR = csrOf('spiffe://11111111-2222-3333-4444-555555555555.consul/ns/default/dc/dc1/svc/payroll')
const AGENT_CSR = csrOf('spiffe://unknown/agent/client/dc/dc1/id/ledger')
const intention = { SourceName: 'hr', DestinationName: 'payroll', Action: 'deny' }
const method = { Name: 'payroll', Type: 'jwt', Description: 'changed', Config: LOGINS }
const bindingRule = { ID: OWN_ID, AuthMethod: 'payroll', BindType: 'role', BindName: 'changed' }
const coordinate = { Vec: [1, 0, 0, 0, 0, 0, 0, 0], Error: 1, Height: 1 }

const ROWS: Readonly<Record<string, Row | Open>> = {
  'ACL.AuthMethodDelete': { needs: [acl('write')], args: { AuthMethodName: 'payroll' } },
  'ACL.AuthMethodList': { needs: [acl('read')] },
  'ACL.AuthMethodRead': { needs: [acl('read')], args: { AuthMethodName: 'payroll' } },
  'ACL.AuthMethodSet': { needs: [acl('write')], args: { AuthMethod: method } },
  'ACL.Authorize': { open: SELF },
  'ACL.BindingRuleDelete': { needs: [acl('write')], args: { BindingRuleID: OWN_ID } },
  'ACL.BindingRuleList': { needs: [acl('read')] },
  'ACL.BindingRuleRead': { needs: [acl('read')], args: { BindingRuleID: OWN_ID } },
  'ACL.BindingRuleSet': { needs: [acl('write')], args: { BindingRule: bindingRule } },
  'ACL.BootstrapTokens': { open: 'it works only once, when the datacenter is set up' },
  'ACL.Login': {
    open: 'a client that logs in has no token yet',
    args: { Auth: { AuthMethod: 'none', BearerToken: 'x' } },
  },
  'ACL.Logout': { open: "it deletes the request's own token, if a login created it" },
  'ACL.OIDCAuthMethodList': { open: 'a login page offers these auth methods' },
  'ACL.OIDCAuthURL': { open: 'a client that logs in has no token yet', args: { Auth: { AuthMethod: 'none' } } },
  'ACL.OIDCCallback': { open: 'a client that logs in has no token yet', args: { Auth: { AuthMethod: 'none' } } },
  'ACL.PolicyBatchRead': { needs: [acl('read')], args: { PolicyIDs: [OWN_ID] } },
  'ACL.PolicyDelete': { needs: [acl('write')], args: { PolicyID: OWN_ID } },
  'ACL.PolicyList': { needs: [acl('read')] },
  'ACL.PolicyRead': { needs: [acl('read')], args: { PolicyID: OWN_ID } },
  'ACL.PolicyResolve': { open: SELF, args: { PolicyIDs: [OWN_ID] } },
  'ACL.PolicySet': { needs: [acl('write')], args: { Policy: { ID: OWN_ID, Name: 'payroll', Rules: acl('write') } } },
  'ACL.ReplicationStatus': { open: OLD },
  'ACL.RoleBatchRead': { needs: [acl('read')], args: { RoleIDs: [OWN_ID] } },
  'ACL.RoleDelete': { needs: [acl('write')], args: { RoleID: OWN_ID } },
  'ACL.RoleList': { needs: [acl('read')] },
  'ACL.RoleRead': { needs: [acl('read')], args: { RoleID: OWN_ID } },
  'ACL.RoleResolve': { open: SELF, args: { RoleIDs: [OWN_ID] } },
  'ACL.RoleSet': {
    needs: [acl('write')],
    args: { Role: { ID: OWN_ID, Name: 'payroll', Policies: [{ Name: 'global-management' }] } },
  },
  'ACL.TokenBatchRead': { needs: [acl('read')], args: { AccessorIDs: [OWN_ID] } },
  'ACL.TokenClone': { needs: [acl('write')], args: { ACLToken: { AccessorID: OWN_ID } } },
  'ACL.TokenDelete': { needs: [acl('write')], args: { TokenID: OWN_ID } },
  'ACL.TokenList': { needs: [acl('read')], args: { IncludeGlobal: true } },
  'ACL.TokenRead': { needs: [acl('read')], args: { TokenID: OWN_ID, TokenIDType: 'accessor' } },
  'ACL.TokenSet': {
    needs: [acl('write')],
    args: { ACLToken: { AccessorID: OWN_ID, Policies: [{ Name: 'global-management' }] } },
  },

  'AutoEncrypt.Sign': { needs: [node('write')], args: { CSR: AGENT_CSR }, shows: /AutoEncrypt must be enabled/ },
  'Catalog.Deregister': { needs: [service('write')], args: { ...ON_LEDGER, ServiceID: 'payroll-1' } },
  'Catalog.GatewayServices': { needs: [entrance('read'), service('read')], args: { ServiceName: 'entrance' } },
  'Catalog.VirtualIPForService': { needs: [service('read')], args: OF_PAYROLL, shows: DONE },
  'Catalog.ListDatacenters': { open: OLD },
  'Catalog.ListNodes': { needs: [node('read')] },
  'Catalog.ListServices': { needs: [service('read')] },
  'Catalog.NodeServiceList': { needs: [node('read'), service('read')], args: ON_LEDGER, shows: /payroll/ },
  'Catalog.NodeServices': { needs: [node('read'), service('read')], args: ON_LEDGER, shows: /payroll/ },
  'Catalog.Register': {
    needs: [service('write'), node('write')],
    args: { ...ON_LEDGER, Address: '10.0.0.66', Service: { ID: 'payroll-1', Service: 'payroll', Port: 66 } },
  },
  'Catalog.ServiceList': { needs: [service('read')] },
  'Catalog.ServiceNodes': { needs: [node('read'), service('read')], args: OF_PAYROLL },
  'Hanse.GatewayAPIApply': { needs: [mesh('write')], args: { DeleteGateways: ['edge'] }, shows: DONE },
  'Hanse.GatewayAPIList': { needs: [mesh('read')], shows: DONE },
  'Hanse.KubernetesServiceApply': { needs: [mesh('write')], args: { Delete: ['hr/payroll'] }, shows: DONE },
  'Hanse.CatalogSync': {
    needs: [mesh('read'), 'service_prefix "" { policy = "read" }', 'node_prefix "" { policy = "read" }'],
  },
  'Hanse.ServiceLocations': { needs: [service('read')], args: { ServiceName: 'payroll' }, shows: DONE },
  'Hanse.PortProtocols': { needs: [service('read')], args: { ServiceName: 'payroll' }, shows: DONE },
  'Hanse.KubernetesServiceList': { needs: [mesh('read')], shows: DONE },
  'Hanse.EffectiveEntryList': { needs: [service('read')], args: { Kind: 'service-defaults' } },
  'Hanse.EntryResources': {
    needs: [service('read')],
    args: { Entry: { Kind: 'service-resolver', Name: 'payroll' } },
    shows: DONE,
  },
  'Hanse.IntentionBlockApply': {
    needs: [ALL_INTENTIONS],
    args: { Op: 'unblock', Block: { SourceName: 'hr', DestinationName: 'payroll' } },
    shows: DONE,
  },
  'Hanse.IntentionBlockList': { needs: [service('read')] },
  'Hanse.LocalEntryApply': {
    needs: [mesh('write'), service('write')],
    args: { Op: 'upsert', Entry: { Kind: 'service-resolver', Name: 'payroll' } },
    shows: DONE,
  },
  'Hanse.LocalEntryList': { needs: [service('read')], args: { Cluster: '*' } },
  'Hanse.LocalIntentionsApply': {
    needs: [mesh('write'), intentions('write')],
    args: { Op: 'delete', Entry: { Kind: 'service-intentions', Name: 'payroll' } },
    shows: DONE,
  },
  'Hanse.LocalIntentionsList': { needs: [mesh('read')], shows: DONE },
  'Hanse.KubernetesClusterList': { needs: [operator('read')], shows: DONE },
  'Hanse.ControllerList': { needs: [operator('read')], shows: DONE },
  'Hanse.ControllerRenew': {
    needs: [operator('write')],
    args: { Renewal: { Pod: 'p', Terms: [{ ID: 't' }] } },
    shows: DONE,
  },
  'Hanse.KubernetesClusterAttach': {
    needs: [operator('write')],
    args: { Cluster: { Name: 'a', UID: 'u', Release: 'r' } },
    shows: DONE,
  },
  'Hanse.KubernetesClusterRemove': {
    needs: [operator('write'), acl('write')],
    args: { Cluster: { Name: 'b', UID: 'u', Release: 'r' } },
    shows: DONE,
  },
  'Hanse.MultiClusterServiceList': { needs: [mesh('read'), 'service_prefix "" { policy = "read" }'], shows: DONE },
  'Hanse.NamespacePolicyApply': { needs: [mesh('write')], args: { Policy: { Namespace: 'hr' } }, shows: DONE },
  'Hanse.ExceptionBypassList': { needs: [mesh('read')], shows: DONE },
  'Hanse.NamespacePolicyList': { needs: [mesh('read')], shows: DONE },
  'Hanse.RouteBackends': { needs: [service('read')] },
  'Hanse.ServiceExportApply': { needs: [mesh('write')], args: { Delete: ['hr/payroll'] }, shows: DONE },
  'Hanse.ServiceImport': {
    open: 'without service:read, it tells only whether the datacenter imports',
    args: OF_PAYROLL,
  },
  'Health.ChecksInState': { needs: [node('read')], args: { State: 'any' } },
  'Health.NodeChecks': { needs: [node('read')], args: ON_LEDGER },
  'Health.ServiceChecks': { needs: [node('read'), service('read')], args: OF_PAYROLL },
  'Health.ServiceNodes': { needs: [node('read'), service('read')], args: OF_PAYROLL },
  'Internal.AssignManualServiceVIPs': { needs: [mesh('write')], args: { Service: 'payroll' }, shows: DONE },
  'Internal.CatalogOverview': { needs: [operator('read')], shows: DONE },
  'Internal.EventFire': { needs: [event('write')], args: BY_NAME, shows: DONE },
  'Internal.ExportedPeeredServices': { needs: [mesh('read')] },
  'Internal.ExportedServicesForPeer': { needs: [mesh('read')], args: { PeerName: 'payroll' } },
  'Internal.PeeredUpstreams': { open: 'the result is always empty' },
  'Internal.GatewayIntentions': {
    needs: [exit('read'), intentions('read')],
    args: { Match: { Entries: [{ Name: 'exit' }] } },
  },
  'Internal.GatewayServiceDump': {
    needs: [entrance('read'), node('read'), service('read')],
    args: { ServiceName: 'entrance' },
  },
  'Internal.IntentionUpstreams': { needs: [service('read')], args: OF_PAYROLL, shows: DONE },
  'Internal.IntentionUpstreamsDestination': { needs: [service('read')], args: OF_PAYROLL, shows: DONE },
  'Internal.KeyringOperation': {
    needs: [keyring('write')],
    args: { Operation: 'install', Key: 'x', Forwarded: true },
    shows: /./,
  },
  'Internal.NodeDump': { needs: [node('read')] },
  'Internal.NodeInfo': { needs: [node('read')], args: ON_LEDGER },
  'Internal.ServiceGateways': { needs: [exit('read'), node('read'), service('read')], args: OF_PAYROLL },
  'Internal.ServiceTopology': { needs: [service('read')], args: OF_PAYROLL, shows: DONE },
  'Internal.ServiceDump': { needs: [node('read'), service('read')], shows: /payroll/ },

  'ConfigEntry.Apply': { needs: [service('write')], made: { Kind: defaults.Kind, Entry: decodeEntryValue(defaults) } },
  'ConfigEntry.Delete': { needs: [service('write')], made: { Kind: defaults.Kind, Entry: decodeEntryValue(defaults) } },
  'ConfigEntry.Get': { needs: [service('read')], args: { Kind: defaults.Kind, Name: 'payroll' } },
  'ConfigEntry.List': { needs: [service('read')], args: { Kind: defaults.Kind } },
  'ConfigEntry.ListAll': { needs: [service('read')], args: { Kinds: [defaults.Kind] } },
  'ConfigEntry.ResolveServiceConfig': { needs: [service('read')], args: BY_NAME, shows: DONE },
  'DiscoveryChain.Get': { needs: [service('read')], args: BY_NAME },
  'Intention.Apply': { needs: [intentions('write')], args: { Op: 'upsert', Intention: intention } },
  'Intention.Check': {
    needs: [service('read')],
    args: { Check: { SourceName: 'hr', DestinationName: 'payroll' } },
    shows: DONE,
  },
  'Intention.Get': { needs: [service('read')], args: { IntentionID: OWN_ID } },
  'Intention.List': { needs: [service('read')] },
  'Intention.Match': { needs: [service('read')], args: { Match: { Type: 'destination', Entries: [BY_NAME] } } },

  'ConnectCA.ConfigurationGet': { needs: [operator('write')], shows: DONE },
  'ConnectCA.ConfigurationSet': { needs: [operator('write')], args: { Config: { Provider: 'none' } }, shows: /./ },
  'ConnectCA.Roots': { open: 'every client that verifies a certificate needs the roots' },
  'ConnectCA.Sign': { needs: [service('write')], args: { CSR }, shows: /trust domain|CERTIFICATE/ },
  'ConnectCA.SignIntermediate': { needs: [operator('write')], args: { CSR }, shows: /./ },

  'Coordinate.ListDatacenters': { open: OLD },
  'Coordinate.ListNodes': { needs: [node('read')] },
  'Coordinate.Node': { needs: [node('read')], args: ON_LEDGER },
  'Coordinate.Update': { needs: [node('write')], args: { ...ON_LEDGER, Coord: coordinate } },
  'Federation.Declare': { needs: [acl('write'), operator('write')], args: { Member: 'dc9' }, shows: FAILED },
  'Federation.DeclaredInvitations': { needs: [operator('read')], shows: DONE },
  'Federation.Evict': { needs: [acl('write'), operator('write')], args: { Member: 'dc9' }, shows: FAILED },
  'Federation.ExportServerCA': { needs: [operator('read')], shows: DONE },
  'Federation.Grant': { needs: [acl('write'), operator('write')], args: { Member: 'dc9' }, shows: FAILED },
  'Federation.Invite': { needs: [acl('write'), operator('write')], args: { Member: 'dc9' }, shows: FAILED },
  'Federation.Join': { needs: [acl('write'), operator('write')], shows: FAILED },
  'Federation.Redeem': { open: "the invitation's secret authorizes it" },
  'Federation.MergeWrite': { open: 'a member authenticates with its certificate and credential' },
  'Federation.RenewCertificate': { open: 'a member authenticates with its certificate and credential' },
  'Federation.Leave': { needs: [acl('write'), operator('write')], args: { Member: 'dc9' }, shows: FAILED },
  'Federation.Members': { needs: [operator('read')], shows: DONE },
  'Federation.ExchangePromotion': { open: "a promotion carries the signature of the operator's token" },
  'Federation.Handover': { open: "a promotion carries the signature of the operator's token" },
  'Federation.Promote': { needs: [acl('write'), operator('write')], shows: FAILED },
  'Federation.PreparePromotion': { needs: [acl('write'), operator('write')], shows: FAILED },
  'Federation.PromoteSigned': { open: 'the promotion key or a global token signs the request' },
  'Federation.PushState': { open: 'a member writes only the state that its certificate names' },
  'Federation.TrustSummary': { open: 'the caller proves that it has the trust record' },
  'Federation.ReplicaState': { open: 'it tells servers only the progress of replication' },
  'Federation.DecideExposed': { needs: [acl('write')], shows: DONE },
  'Federation.Exposed': { needs: [acl('read')], shows: DONE },
  'Federation.ReplicationToken': { needs: [acl('write')], shows: DONE },
  'Federation.SetReplicationToken': {
    open: "only the primary's servers may call it, and the primary checks the token",
  },
  'Federation.Report': { open: 'a member authenticates with its certificate and credential' },
  'Federation.ReportChanged': { open: 'it only triggers a report that would be gathered a moment later anyway' },
  'Federation.Rotate': { needs: [acl('write'), operator('write')], args: { Target: 'gossip' }, shows: FAILED },
  'Federation.Rotation': { needs: [operator('read')], shows: FAILED },
  'Federation.SecretsCheck': { needs: [operator('write')], shows: DONE },
  'Federation.SecretsStatus': { needs: [operator('read')], shows: DONE },
  'Federation.ServerReport': { open: 'it tells the servers of the datacenter which certificates are in use' },
  'Federation.TrustRecord': { open: 'a member authenticates with its certificate and credential' },
  'FederationState.Apply': {
    needs: [operator('write')],
    args: { Op: 'delete', State: { Datacenter: 'dc9' } },
  },
  'FederationState.Get': { needs: [operator('read')], args: { Datacenter: 'dc9', TargetDatacenter: 'dc1' } },
  'FederationState.List': { needs: [operator('read')] },
  'FederationState.ListMeshGateways': { needs: [node('read'), on('service', 'mesh-gateway')('read')] },

  'KVS.Apply': { needs: [key('write')], args: { Op: 'set', DirEnt: { Key: 'payroll/salaries', Value: 'bm9uZQ==' } } },
  'KVS.Get': { needs: [key('read')], args: { Key: 'payroll/salaries' } },
  'KVS.List': { needs: [key('read')], args: { Key: 'payroll/salaries' } },
  'KVS.ListKeys': { needs: [key('read')], args: { Prefix: 'payroll/salaries' } },
  'PreparedQuery.Apply': { needs: [query('write')], args: { Op: 'delete', Query: { ID: OWN_ID } } },
  'PreparedQuery.Execute': {
    needs: [node('read'), service('read')],
    args: { QueryIDOrName: 'payroll' },
    shows: /payroll-1/,
    filters: true,
  },
  'PreparedQuery.ExecuteRemote': {
    needs: [node('read'), service('read')],
    args: { Query: { Service: { Service: 'payroll' } } },
    shows: /payroll-1/,
    filters: true,
  },
  'PreparedQuery.Explain': { needs: [query('read')], args: { QueryIDOrName: 'payroll' } },
  'PreparedQuery.Get': { needs: [query('read')], args: { QueryID: OWN_ID } },
  'PreparedQuery.List': { needs: [query('read')] },
  'Session.Apply': { needs: [session('write')], args: { Op: 'destroy', Session: { ID: OWN_ID } } },
  'Session.Get': { needs: [session('read')], args: { SessionID: OWN_ID } },
  'Session.List': { needs: [session('read')] },
  'Session.NodeSessions': { needs: [session('read')], args: ON_LEDGER },
  'Session.Renew': { needs: [session('write')], args: { SessionID: OWN_ID }, shows: TEAM },
  'Txn.Apply': {
    needs: [key('write'), node('write')],
    args: {
      Ops: [
        { KV: { Verb: 'delete', DirEnt: { Key: 'payroll/salaries' } } },
        { Node: { Verb: 'delete', Node: { Node: 'ledger' } } },
      ],
    },
  },
  'Txn.Read': {
    needs: [key('read'), node('read'), service('read')],
    args: {
      Ops: [
        { KV: { Verb: 'get', DirEnt: { Key: 'payroll/salaries' } } },
        { Node: { Verb: 'get', Node: { Node: 'ledger' } } },
        { Service: { Verb: 'get', Node: 'ledger', Service: { ID: 'payroll-1' } } },
      ],
    },
    shows: /10\.0\.0\.2/,
  },

  'Operator.AutopilotGetConfiguration': { needs: [operator('read')], shows: DONE },
  'Operator.AutopilotSetConfiguration': { needs: [operator('write')], args: { Config: { CleanupDeadServers: false } } },
  'Operator.AutopilotState': { needs: [operator('read')], shows: DONE },
  'Operator.RaftGetConfiguration': { needs: [operator('read')], shows: DONE },
  'Operator.RaftRemovePeerByAddress': { needs: [operator('write')], args: { Address: 'none' }, shows: FAILED },
  'Operator.RaftRemovePeerByID': { needs: [operator('write')], args: { ID: 'none' }, shows: FAILED },
  'Operator.ServerHealth': { needs: [operator('read')], shows: DONE },
  'Operator.Usage': { needs: [operator('read')], shows: DONE },
  'Operator.TransferLeader': { needs: [operator('write')], shows: FAILED },
  'Hanse.StandDown': { needs: [operator('write')], args: { HoldOffMs: 0 }, shows: DONE },
  'Hanse.CopyNow': { open: 'it only triggers replication that would run a moment later anyway' },
  'Hanse.ReplicationStatus': { open: 'it reports replication progress but no replicated data' },
  'Hanse.FederationStatus': { needs: [agent('read')], shows: /dc1/ },
  'Hanse.Proxies': { needs: [service('read')], args: { Service: 'payroll' }, shows: DONE },
  'Hanse.OwnProxies': { needs: [service('read')], args: { Service: 'payroll' }, shows: DONE },
  'Hanse.ProxySurvey': { open: 'every server needs to know which proxies the other servers configure' },
  'Hanse.ProxyAcknowledgements': { needs: [service('read')], args: { Name: 'payroll' }, shows: DONE },
  'Hanse.TrafficSummary': { needs: [service('read')], args: { Service: 'payroll', WindowMs: 5000 }, shows: DONE },
  'Hanse.TrafficSeries': { needs: [service('read')], args: { Service: 'payroll', WindowMs: 5000 }, shows: DONE },
  'Hanse.DatacenterTraffic': { needs: [service('read')], args: { Service: 'payroll', BoundsMs: [1, 2] }, shows: DONE },
  'Hanse.ServerTraffic': { needs: [service('read')], args: { Service: 'payroll', BoundsMs: [1, 2] }, shows: DONE },
  'Hanse.ACLPreview': { needs: [acl('read')], args: { Rules: 'operator = "read"' }, shows: DONE },
  'Hanse.VirtualUpstreams': { needs: [service('read')], args: OF_PAYROLL, shows: DONE },
  'Hanse.ResolveToken': { open: SELF },
  'Hanse.LocalCA': { open: 'it returns only public certificates' },
  'Hanse.ServerSettings': { open: 'an agent needs the ACL settings before it can check any token' },
  'Hanse.DataSet': { open: 'a random ID, with which servers detect that they do not share a store' },
  'Hanse.TakeoverServer': { open: 'settings and members that the servers of a datacenter share' },
  'Hanse.TakeoverStatus': { needs: [acl('write'), operator('write')], shows: DONE },
  'Hanse.TakeoverApply': { needs: [acl('write'), operator('write')], args: { Switch: true }, shows: FAILED },
  'Hanse.PeeringDelete': { needs: [peering('write')], args: { PeerName: 'none' }, shows: DONE },
  'Hanse.PeeringEstablish': { needs: [peering('write')], shows: /not a valid peer name/ },
  'Hanse.PeeringGenerateToken': { needs: [peering('write')], shows: /not a valid peer name/ },
  'Hanse.PeeringList': { needs: [peering('read')] },
  'Hanse.PeeringRead': { needs: [peering('read')], args: { PeerName: 'payroll' } },
  'Hanse.UncallableExports': { needs: [mesh('read')], shows: DONE },
  'Hanse.MergePlan': { needs: [operator('write')], shows: DONE },
  'Hanse.FollowPrimary': { needs: [operator('write')], args: { ClusterID: 'none' }, shows: FAILED },
  'Hanse.History': {
    open: 'it returns changes and traffic to other servers, which authorize their own clients',
  },
  'Hanse.ReplicationRounds': {
    open: 'it returns the times of replication rounds to other servers, which authorize their own clients',
  },
  'Hanse.GatewayTraffic': {
    needs: [on('event', 'mesh-gateway-traffic')('write')],
    args: { Service: 'mesh-gateway', Address: '10.0.0.1:8443' },
    shows: DONE,
  },
  'Hanse.PrimaryGateways': { open: 'authorized by certificate, not by token' },
  'Hanse.RoutableInstances': { open: 'authorized by certificate, not by token' },
  'Status.Leader': { open: OLD },
  'Status.Peers': { open: OLD },
  'Status.Ping': { open: OLD },
  'Status.RaftStats': { open: OLD },
}

function bytesOf({ args: kind }: AnyOperation, row: Row | Open, Token: string): Buffer {
  const json = kind.fromJson(row.args ?? {}, '', { unknownKeys: 'refuse' })
  return encode(kind, { ...json, ...('made' in row ? row.made : {}), Token })
}

test("every RPC allows exactly what the token's permissions grant", async (context) => {
  const { agent } = await guardedServer(context)
  const { state, endpoints } = agent.core
  const tokens = new Tokens(state)
  const foreign = await tokens.with(FOREIGN_RULES)
  const operations = [...endpoints.operations]
  assert.deepEqual(operations.map(({ name }) => name).sort(), Object.keys(ROWS).sort(), 'every operation has a row')
  await putTeam(state)

  for (const operation of operations) {
    const row = ROWS[operation.name] ?? { open: '' }
    await context.test(operation.name, async () => {
      const call = async (token: string, isServer: boolean): Promise<string> => {
        try {
          const caller = { remote: 'test', isServerOf: () => isServer }
          const reply = await endpoints.handle(operation.name, bytesOf(operation, row, token), caller)
          return `answered ${reply.toString('latin1')}`
        } catch (error) {
          return `refused: ${errorMessageOf(error)}`
        }
      }
      const needs = 'open' in row ? [] : row.needs
      const narrow = await Promise.all(tooNarrow(needs).map(async (rules) => [rules, await tokens.with(rules)]))
      const right = await tokens.with(needs.join('\n'))
      const before = recordsIn(state)
      const unchanged = (who: string) => assert.deepEqual(recordsIn(state), before, `${who} changed a record`)

      if (operation.callers !== undefined) {
        assert.match(await call(right, false), /^refused.*server/)
        unchanged('a non-server')
      }
      if ('open' in row) {
        for (const token of ['', UNKNOWN, foreign]) assert.doesNotMatch(await call(token, true), TEAM)
        unchanged('someone')
        return
      }
      const shows = row.shows ?? TEAM
      for (const [who = '', token = ''] of [['nobody', ''], ['another team', foreign], ...narrow]) {
        const said = await call(token, true)
        const filters = operation.access === 'read' || row.filters
        if (!filters || said.startsWith('refused')) assert.match(said, /Permission denied/, who)
        else assert.doesNotMatch(said, shows, who)
        unchanged(who)
      }
      assert.equal(await call(UNKNOWN, true), 'refused: ACL not found')
      unchanged('an unknown token')

      const said = await call(right, true)
      assert.doesNotMatch(said, /Permission denied/)
      if (operation.access === 'read' || row.shows !== undefined) assert.match(said, shows)
      else assert.notDeepEqual(recordsIn(state), before, said)
      if (operation.access !== 'read') await putTeam(state)
    })
  }
})
