/**
 * Schemas of the Gateway API resources that the controller publishes to the servers of its datacenter.
 *
 * The controller has resolved all references and checked their ReferenceGrants. These records are not config entries and
 * are never replicated, so they can have features that Consul and earlier releases do not know.
 */
import { bool, float, int, jsonOmitEmpty, list, map, pointer, string, struct, wireOmitEmpty } from '../schema/schema.ts'
import { queryMeta, queryOptions } from './common.ts'
import { JwtRequirement } from './config-entries-intentions.ts'

/** A condition on a path, a header or a query parameter. */
export const GatewayValueMatch = struct('GatewayValueMatch', {
  /** The name of the header or query parameter. Empty for a path match. */
  Name: string,
  /** The match type: `exact`, `regex` or, for paths only, `prefix`. A prefix matches whole path segments. */
  Type: string,
  Value: string,
})
export type GatewayValueMatch = ReturnType<typeof GatewayValueMatch.of>

/** Matches a request that meets all conditions. A gRPC method is expressed as a path. */
export const GatewayRouteMatch = struct('GatewayRouteMatch', {
  Path: GatewayValueMatch,
  Method: string,
  Headers: list(GatewayValueMatch),
  Query: list(GatewayValueMatch),
})
export type GatewayRouteMatch = ReturnType<typeof GatewayRouteMatch.of>

/** A header. The value is literal text, not an Envoy format string. */
export const GatewayHeader = struct('GatewayHeader', { Name: string, Value: string })
export type GatewayHeader = ReturnType<typeof GatewayHeader.of>

/** Changes the headers of a request or a response. */
export const GatewayHeaderFilter = struct('GatewayHeaderFilter', {
  Add: list(GatewayHeader),
  Set: list(GatewayHeader),
  Remove: list(string),
})
export type GatewayHeaderFilter = ReturnType<typeof GatewayHeaderFilter.of>

/** Replaces the path in a rewrite or a redirect. */
export const GatewayPathChange = struct('GatewayPathChange', {
  /** `full` replaces the whole path, and `prefix` replaces only the matched prefix. */
  Type: string,
  Value: string,
})
export type GatewayPathChange = ReturnType<typeof GatewayPathChange.of>

/** Responds with a redirect. If a field is empty, that part of the request's URL is left unchanged. */
export const GatewayRedirect = struct('GatewayRedirect', {
  Scheme: string,
  Hostname: string,
  Port: int,
  Path: pointer(GatewayPathChange),
  StatusCode: int,
})
export type GatewayRedirect = ReturnType<typeof GatewayRedirect.of>

/** Changes the URL of a forwarded request. */
export const GatewayRewrite = struct('GatewayRewrite', { Hostname: string, Path: pointer(GatewayPathChange) })
export type GatewayRewrite = ReturnType<typeof GatewayRewrite.of>

/** TLS from a gateway to the application, from a BackendTLSPolicy. */
export const GatewayBackendTls = struct('GatewayBackendTls', {
  /** The SNI to send. The backend's certificate must match this name, unless `DNSNames` or `URIs` is set. */
  Hostname: string,
  /** The trusted CA certificates, in PEM. If empty, the gateway trusts the system's CAs. */
  CACertificates: string,
  DNSNames: list(string),
  URIs: list(string),
})
export type GatewayBackendTls = ReturnType<typeof GatewayBackendTls.of>

/** A resolved backendRef: one port of a mesh service. */
export const GatewayTarget = struct('GatewayTarget', {
  /**
   * The mesh service name. Empty if the backendRef is invalid or not permitted; requests routed to this target then
   * fail.
   */
  Service: string,
  /**
   * The ID of the KubernetesService record that defines `Port`. If there is no such record, traffic goes to the
   * service's main port.
   */
  Record: string,
  /** The port of the Kubernetes Service or ServiceImport. */
  Port: int,
  /**
   * The name of `Port`, or its number if it has no name. The name is needed for a headless Service, whose
   * KubernetesService record uses different port numbers.
   */
  PortName: string,
  /** Whether the target is a ServiceImport: the service in all clusters that export it. */
  ClusterSet: bool,
  TLS: pointer(GatewayBackendTls),
  /**
   * Whether the target's BackendTLSPolicy is invalid. If so, gateways treat the target as invalid, but sidecars still
   * route to it.
   */
  InvalidTLS: bool,
  /**
   * True if the referenced Kubernetes Service does not exist in this cluster. The target may still be a mesh service on
   * VMs or in another datacenter, so it is valid as long as its discovery chain resolves to at least one instance,
   * healthy or not.
   */
  NotFound: bool,
})
export type GatewayTarget = ReturnType<typeof GatewayTarget.of>

/** Copies requests to a target and ignores the responses. */
export const GatewayMirror = struct('GatewayMirror', { Target: GatewayTarget, Percent: float })
export type GatewayMirror = ReturnType<typeof GatewayMirror.of>

/** A CORS policy. `*` is a wildcard, as in the Gateway API. */
export const GatewayCors = struct('GatewayCors', {
  AllowOrigins: list(string),
  AllowMethods: list(string),
  AllowHeaders: list(string),
  ExposeHeaders: list(string),
  AllowCredentials: bool,
  MaxAgeSeconds: int,
})
export type GatewayCors = ReturnType<typeof GatewayCors.of>

/** The filters of a rule or a backend. */
export const GatewayFilters = struct('GatewayFilters', {
  RequestHeaders: pointer(GatewayHeaderFilter),
  ResponseHeaders: pointer(GatewayHeaderFilter),
  Redirect: pointer(GatewayRedirect),
  Rewrite: pointer(GatewayRewrite),
  Mirrors: list(GatewayMirror),
  CORS: pointer(GatewayCors),
})
export type GatewayFilters = ReturnType<typeof GatewayFilters.of>

/** A weighted backend of a rule. A backend with weight 0 gets no requests. */
export const GatewayBackend = struct('GatewayBackend', { Target: GatewayTarget, Weight: int, Filters: GatewayFilters })
export type GatewayBackend = ReturnType<typeof GatewayBackend.of>

/** The retry policy of a rule. */
export const GatewayRetry = struct('GatewayRetry', { Attempts: int, Codes: list(int), BackoffMs: int })
export type GatewayRetry = ReturnType<typeof GatewayRetry.of>

/** Asks a service whether to allow each request. */
export const GatewayExternalAuth = struct('GatewayExternalAuth', {
  Target: GatewayTarget,
  /** Whether the service speaks Envoy's ext_authz protocol, rather than plain HTTP. */
  IsGrpc: bool,
  PathPrefix: string,
  RequestHeaders: list(string),
  ResponseHeaders: list(string),
  MaxBodyBytes: int,
})
export type GatewayExternalAuth = ReturnType<typeof GatewayExternalAuth.of>

/**
 * The checks that a rule's requests must pass. The rule's weights and redirect are stored here, so that a server which
 * drops this field is left with a rule that fails.
 */
export const GatewayRuleAccess = struct('GatewayRuleAccess', {
  JWT: list(JwtRequirement),
  ExternalAuth: pointer(GatewayExternalAuth),
  Weights: list(int),
  Redirect: pointer(GatewayRedirect),
})
export type GatewayRuleAccess = ReturnType<typeof GatewayRuleAccess.of>

/**
 * A rule of a route. If it has neither a redirect nor a backend with a weight above 0, matching requests get status
 * 500.
 */
export const GatewayRule = struct('GatewayRule', {
  Name: string,
  /** The rule applies if any of these matches. An empty list matches every request. */
  Matches: list(GatewayRouteMatch),
  Filters: GatewayFilters,
  Backends: list(GatewayBackend),
  /** A timeout is 0 if it is not set, and negative if it is disabled. */
  RequestTimeoutMs: int,
  BackendTimeoutMs: int,
  Retry: pointer(GatewayRetry),
  Access: wireOmitEmpty(jsonOmitEmpty(pointer(GatewayRuleAccess))),
})
export type GatewayRule = ReturnType<typeof GatewayRule.of>

/** A listener that has accepted a route. */
export const GatewayParentRef = struct('GatewayParent', {
  /** The gateway's mesh service name (`KubernetesGateway.Service`). */
  Gateway: string,
  Listener: string,
})
export type GatewayParentRef = ReturnType<typeof GatewayParentRef.of>

/**
 * A Service or ServiceImport that a route is attached to through a parentRef. The sidecars of the calling services
 * apply the route.
 */
export const ServiceParentRef = struct('ServiceParent', {
  Service: string,
  /** The ID of the KubernetesService record; empty for a ServiceImport. */
  Record: string,
  ClusterSet: bool,
  /** The port of the Service or ServiceImport. */
  Port: int,
  /** If set, the route applies only to callers in this namespace. */
  CallerNamespace: string,
})
export type ServiceParentRef = ReturnType<typeof ServiceParentRef.of>

/** The endpoints without a sidecar of the targets that have this `Record` and `Port`. */
export const PlaintextBackend = struct('PlaintextBackend', {
  Record: string,
  Port: int,
  IsHttp2: bool,
  Endpoints: list(struct('PlaintextEndpoint', { Address: string, Port: int })),
})
export type PlaintextBackend = ReturnType<typeof PlaintextBackend.of>

/** An accepted HTTPRoute, GRPCRoute, TCPRoute or TLSRoute. */
export const KubernetesRoute = struct('KubernetesRoute', {
  /** `<Kind>/<Namespace>/<Name>` */
  ID: string,
  Kind: string,
  Namespace: string,
  Name: string,
  /** The `creationTimestamp`. Of two routes that match equally well, the older one wins. */
  CreatedAt: string,
  Gateways: list(GatewayParentRef),
  Services: list(ServiceParentRef),
  Hostnames: list(string),
  Rules: list(GatewayRule),
  /**
   * The services to which a backend's splitter or resolver may send the route's requests, such as `bank_ledger` or
   * `bank_*`, including the route's own namespace. An empty list restricts nothing: either the cluster has flat names,
   * or Hanse 0.2.0 wrote the record, and the route must keep working until the controller adds its grants.
   */
  Grants: wireOmitEmpty(jsonOmitEmpty(list(string))),
  Plaintext: wireOmitEmpty(jsonOmitEmpty(list(PlaintextBackend))),
  /** The last good spec, as JSON. Only the controller reads it. */
  Source: wireOmitEmpty(jsonOmitEmpty(string)),
  /** The cluster that published the record. The servers set it. */
  Cluster: wireOmitEmpty(jsonOmitEmpty(string)),
})
export type KubernetesRoute = ReturnType<typeof KubernetesRoute.of>

/** A certificate and its key, as PEM text or, if `AreFiles` is set, as file paths in the gateway's pods. */
export const GatewayCertificate = struct('GatewayCertificate', {
  /** The certificate's name, which is unique within the gateway. */
  Name: string,
  AreFiles: bool,
  Certificate: string,
  /** The private key in PEM, or its file path. The HTTP API never returns the PEM text. */
  PrivateKey: string,
})
export type GatewayCertificate = ReturnType<typeof GatewayCertificate.of>

/**
 * The tokens that a listener requires. The listener's protocol is stored here, and its own is `TCP`, so that a server
 * which drops this field serves no request on it.
 */
export const GatewayListenerAccess = struct('GatewayListenerAccess', {
  Protocol: string,
  Override: list(JwtRequirement),
  Default: list(JwtRequirement),
})
export type GatewayListenerAccess = ReturnType<typeof GatewayListenerAccess.of>

/** An accepted listener of a Gateway or of one of its ListenerSets. */
export const KubernetesListener = struct('KubernetesListener', {
  /** The listener's name, which is unique within the gateway. */
  Name: string,
  Port: int,
  /**
   * `HTTP`, `HTTPS` or `TCP`. A TLS listener is `TCP`: it terminates TLS if it has certificates, and otherwise passes it
   * through. Servers without TLSRoutes therefore accept the record, and find no route for a passthrough listener.
   */
  Protocol: string,
  Hostname: string,
  /**
   * The names of the gateway certificates that this listener serves. If an HTTPS listener has no certificate, every TLS
   * handshake fails.
   */
  Certificates: list(string),
  MinVersion: string,
  MaxVersion: string,
  /** CA certificates in PEM. If set, clients must present a certificate from one of these CAs. */
  ClientCAs: string,
  /** Whether clients without a valid certificate are admitted anyway. */
  AllowsInsecureClients: bool,
  Access: wireOmitEmpty(jsonOmitEmpty(pointer(GatewayListenerAccess))),
})
export type KubernetesListener = ReturnType<typeof KubernetesListener.of>

/** An accepted Gateway. */
export const KubernetesGateway = struct('KubernetesGateway', {
  /** The mesh service that the gateway's pods are registered as. Unique in its cluster. */
  Service: string,
  Namespace: string,
  Name: string,
  Listeners: list(KubernetesListener),
  Certificates: list(GatewayCertificate),
  /** The name of the certificate that the gateway presents to backends with `TLS`, if any. */
  ClientCertificate: string,
  /** The settings that an `api-gateway` entry has in its `Meta`. Earlier servers reject the field. */
  Meta: jsonOmitEmpty(wireOmitEmpty(map(string))),
  /** The last good spec, as JSON. Only the controller reads it. */
  Source: wireOmitEmpty(jsonOmitEmpty(string)),
  /** The cluster that published the record. The servers set it. */
  Cluster: wireOmitEmpty(jsonOmitEmpty(string)),
})
export type KubernetesGateway = ReturnType<typeof KubernetesGateway.of>

/** Updates gateways and routes in one transaction. Deletions are applied before writes. */
export const GatewayApiRequest = struct('GatewayApiRequest', {
  Datacenter: string,
  /** The cluster whose records change. */
  Cluster: wireOmitEmpty(jsonOmitEmpty(string)),
  PutGateways: list(KubernetesGateway),
  PutRoutes: list(KubernetesRoute),
  /** The gateways to delete, identified by their `Service` field. */
  DeleteGateways: list(string),
  /** The IDs of the routes to delete. */
  DeleteRoutes: list(string),
  ...queryOptions,
})
export type GatewayApiRequest = ReturnType<typeof GatewayApiRequest.of>

/** Response with all gateways and routes of a datacenter. Private keys in PEM form are replaced with empty strings. */
export const IndexedGatewayApi = struct('IndexedGatewayApi', {
  Gateways: list(KubernetesGateway),
  Routes: list(KubernetesRoute),
  ...queryMeta,
})
export type IndexedGatewayApi = ReturnType<typeof IndexedGatewayApi.of>
