/**
 * The features that a GatewayClass lists in `status.supportedFeatures`, by their names in the conformance suite.
 * Only features whose tests pass are listed. Mesh features do not belong in a GatewayClass.
 */
import type { ControllerSettings } from '../controller/settings.ts'

const prefixed = (prefix: string, names: readonly string[]) => [prefix, ...names.map((name) => prefix + name)]

const ALWAYS = [
  ...prefixed('Gateway', [
    'AddressEmpty',
    'HTTPListenerIsolation',
    'HTTPSListenerDetectMisdirectedRequests',
    'Port8080',
    'RouteHostnameIntersectionPrecedence',
  ]),
  ...prefixed('HTTPRoute', [
    ...['303RedirectStatusCode', '307RedirectStatusCode', '308RedirectStatusCode'],
    ...['BackendProtocolH2C', 'BackendProtocolWebSocket', 'BackendRequestHeaderModification', 'BackendTimeout', 'CORS'],
    ...['DestinationPortMatching', 'HostRewrite', 'MethodMatching', 'NamedRouteRule', 'ParentRefPort', 'PathRedirect'],
    ...['PathRewrite', 'PortRedirect', 'QueryParamMatching', 'RequestMirror', 'RequestMultipleMirrors'],
    ...['RequestPercentageMirror', 'RequestTimeout', 'ResponseHeaderModification', 'SchemeRedirect'],
    ...['BackendURLRewrite', 'RetryCodes', 'RetryConnectionError'],
    ...prefixed('ExternalAuth', ['ForwardBody', 'HTTP']),
  ]),
  ...prefixed('GRPCRoute', ['NamedRouteRule', 'RequestHeaderModifier']),
  ...prefixed('TLSRoute', ['ModeMixed', 'ModeTerminate']),
  'ListenerSet',
  'ReferenceGrant',
  'TCPRoute',
]

/**
 * Features that require `allNamespaces`, because the controller must create objects, or read Secrets and ConfigMaps, in
 * the Gateway's namespace.
 */
const WITH_ALL_NAMESPACES = [
  ...prefixed('BackendTLSPolicy', ['SANValidation']),
  ...prefixed('GatewayFrontendClientCertificateValidation', ['InsecureFallback']),
  ...['GatewayBackendClientCertificate', 'GatewayInfrastructure', 'GatewayStaticAddresses'],
]

/** Returns the value of `status.supportedFeatures`, sorted by name as the Gateway API requires. */
export const supportedFeatures = ({ allNamespaces }: ControllerSettings['apiGateways']) =>
  [...ALWAYS, ...(allNamespaces ? WITH_ALL_NAMESPACES : [])].sort().map((name) => ({ name }))
