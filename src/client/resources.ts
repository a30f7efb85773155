/**
 * Typed API resources that several clients use. Each is a path with the schema of its response.
 *
 * `HttpClient.get()` fetches a resource and `watchApiResource()` watches it. A resource that only one module needs is
 * declared in that module.
 */
import {
  ACLAuthMethod,
  ACLBindingRule,
  ACLPolicy,
  ACLRole,
  ACLToken,
  AcknowledgementsReply,
  AttachedClusters,
  CheckServiceNode,
  Intention,
  IntentionBlock,
  KeyringResponse,
  type Kind,
  list,
  PortProtocol,
  ProxiesReply,
  ServiceNode,
  string,
  TrafficSummary,
} from '#codec'
import {
  AgentSelf,
  CallDiagnosis,
  ChainExplanation,
  FederationStatus,
  Member,
  nonNullList,
  nonNullMap,
} from './response-schemas.ts'

/** An API resource: its percent-encoded path, starting with "/v1/", and the schema of a successful response. */
export interface ApiResource<T> {
  readonly path: string
  readonly kind: Kind<T>
}

/** Percent-encodes one path segment, so that a slash in a name does not start a new segment. */
export function encodePathSegment(text: string): string {
  return encodeURIComponent(text)
}

/** The agent's own configuration and statistics. */
export const AGENT_SELF_RESOURCE: ApiResource<AgentSelf> = { path: '/v1/agent/self', kind: AgentSelf }

/** The members of the LAN pool. With `?wan`, the servers of all datacenters. */
export const AGENT_MEMBERS_RESOURCE: ApiResource<readonly Member[]> = {
  path: '/v1/agent/members',
  kind: nonNullList(Member),
}

/** A datacenter's service names, each with the tags of its instances. */
export const CATALOG_SERVICES_RESOURCE = { path: '/v1/catalog/services', kind: nonNullMap(list(string)) } as const

/** The instances of a service, regardless of health. */
export const serviceInstancesResource = (service: string): ApiResource<readonly ServiceNode[]> => ({
  path: `/v1/catalog/service/${encodePathSegment(service)}`,
  kind: nonNullList(ServiceNode),
})

/** The instances of a service with their checks. `passing` limits them to healthy instances. */
export const serviceHealthResource = (service: string): ApiResource<readonly CheckServiceNode[]> => ({
  path: `/v1/health/service/${encodePathSegment(service)}`,
  kind: nonNullList(CheckServiceNode),
})

/** All intentions of the mesh. */
export const INTENTIONS_RESOURCE: ApiResource<readonly Intention[]> = {
  path: '/v1/connect/intentions',
  kind: nonNullList(Intention),
}

/** The blocks that a datacenter enforces. */
export const INTENTION_BLOCKS_RESOURCE: ApiResource<readonly IntentionBlock[]> = {
  path: '/v1/connect/intentions/blocks',
  kind: nonNullList(IntentionBlock),
}

/** The federation status. Only Hanse servers support it. */
export const FEDERATION_STATUS_RESOURCE: ApiResource<FederationStatus> = {
  path: '/v1/internal/federation-status',
  kind: FederationStatus,
}

/** The diagnosis of a call from `source` to `destination`. Only Hanse servers support it. */
export const CALL_DIAGNOSIS_RESOURCE: ApiResource<CallDiagnosis> = {
  path: '/v1/internal/troubleshoot/call',
  kind: CallDiagnosis,
}

/** An explanation of a service's discovery chain, optionally for one `source`. Only Hanse servers support it. */
export const explainDiscoveryChainResource = (service: string): ApiResource<ChainExplanation> => ({
  path: `/v1/internal/troubleshoot/chain/${encodePathSegment(service)}`,
  kind: ChainExplanation,
})

/** The proxies connected to a datacenter's servers. Only Hanse servers support it. */
export const CONNECTED_PROXIES_RESOURCE: ApiResource<ProxiesReply> = {
  path: '/v1/internal/proxies',
  kind: ProxiesReply,
}

/** Whether a datacenter's proxies have acknowledged a change. */
export const PROXY_ACKNOWLEDGEMENTS_RESOURCE: ApiResource<AcknowledgementsReply> = {
  path: '/v1/internal/proxies/acknowledgements',
  kind: AcknowledgementsReply,
}

/** The observed traffic of all datacenters. Only Hanse servers support it. */
export const TRAFFIC_SUMMARY_RESOURCE: ApiResource<TrafficSummary> = {
  path: '/v1/internal/traffic',
  kind: TrafficSummary,
}

/** The gossip keys of every pool. */
export const KEYRING_RESOURCE: ApiResource<readonly KeyringResponse[]> = {
  path: '/v1/operator/keyring',
  kind: nonNullList(KeyringResponse),
}

/** The login endpoint. Send it with POST; the response is the new token. */
export const ACL_LOGIN_RESOURCE: ApiResource<ACLToken> = { path: '/v1/acl/login', kind: ACLToken }

/** The ACL token that the request is made with. */
export const ACL_TOKEN_SELF_RESOURCE: ApiResource<ACLToken> = { path: '/v1/acl/token/self', kind: ACLToken }

/** An ACL policy by name. */
export const aclPolicyResource = (name: string): ApiResource<ACLPolicy> => ({
  path: `/v1/acl/policy/name/${encodePathSegment(name)}`,
  kind: ACLPolicy,
})

/** An ACL role by name. */
export const aclRoleResource = (name: string): ApiResource<ACLRole> => ({
  path: `/v1/acl/role/name/${encodePathSegment(name)}`,
  kind: ACLRole,
})

/** An auth method by name. */
export const authMethodResource = (name: string): ApiResource<ACLAuthMethod> => ({
  path: `/v1/acl/auth-method/${encodePathSegment(name)}`,
  kind: ACLAuthMethod,
})

/** The ACL binding rules. `?authmethod=` limits them to one auth method. */
export const BINDING_RULES_RESOURCE: ApiResource<readonly ACLBindingRule[]> = {
  path: '/v1/acl/binding-rules',
  kind: nonNullList(ACLBindingRule),
}

/** The Kubernetes clusters that use the servers as external servers. */
export const KUBERNETES_CLUSTERS_RESOURCE: ApiResource<AttachedClusters> = {
  path: '/v1/internal/kubernetes-clusters',
  kind: AttachedClusters,
}

/** The protocols of the ports of Kubernetes Services. `?service=` selects one service. */
export const PORT_PROTOCOLS_RESOURCE: ApiResource<readonly PortProtocol[]> = {
  path: '/v1/internal/port-protocols',
  kind: nonNullList(PortProtocol),
}
