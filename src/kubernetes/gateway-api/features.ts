/**
 * The features that a GatewayClass lists in `status.supportedFeatures`, by their names in the conformance suite.
 */
import type { ControllerSettings } from '../controller/settings.ts'

const prefixed = (prefix: string, names: readonly string[]) => [prefix, ...names.map((name) => prefix + name)]

const ALWAYS = [
  ...prefixed('Gateway', [
    'AddressEmpty',
    'HTTPListenerIsolation',
    'HTTPSListenerDetectMisdirectedRequests',
    'Port8080',
  ]),
  ...prefixed('HTTPRoute', [
    ...['303RedirectStatusCode', '307RedirectStatusCode', '308RedirectStatusCode'],
    ...['BackendProtocolH2C', 'BackendProtocolWebSocket', 'BackendRequestHeaderModification', 'BackendTimeout', 'CORS'],
    ...['DestinationPortMatching', 'HostRewrite', 'MethodMatching', 'NamedRouteRule', 'ParentRefPort', 'PathRedirect'],
    ...['PathRewrite', 'PortRedirect', 'QueryParamMatching', 'RequestMirror', 'RequestMultipleMirrors'],
    ...['RequestPercentageMirror', 'RequestTimeout', 'ResponseHeaderModification', 'SchemeRedirect'],
  ]),
  ...prefixed('GRPCRoute', ['NamedRouteRule']),
  'ListenerSet',
  'ReferenceGrant',
]

/** These need objects in the Gateway's namespace, or the Secrets and ConfigMaps there. */
const WITH_ALL_NAMESPACES = [
  ...prefixed('BackendTLSPolicy', ['SANValidation']),
  ...prefixed('GatewayFrontendClientCertificateValidation', ['InsecureFallback']),
  ...['GatewayBackendClientCertificate', 'GatewayInfrastructure', 'GatewayStaticAddresses'],
]

const WITH_MESH_ROUTES = prefixed('Mesh', [
  ...['ClusterIPMatching', 'ConsumerRoute', 'HTTPRouteBackendRequestHeaderModification', 'HTTPRouteNamedRouteRule'],
  ...['HTTPRouteQueryParamMatching', 'HTTPRouteRedirectPath', 'HTTPRouteRedirectPort', 'HTTPRouteRewritePath'],
  'HTTPRouteSchemeRedirect',
])

/** Sorted by name, as the Gateway API requires. */
export const supportedFeatures = ({ allNamespaces, meshRoutes }: ControllerSettings['apiGateways']) =>
  [...ALWAYS, ...(allNamespaces ? WITH_ALL_NAMESPACES : []), ...(meshRoutes ? WITH_MESH_ROUTES : [])]
    .sort()
    .map((name) => ({ name }))
