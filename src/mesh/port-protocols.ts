/**
 * Derives the protocol of a Kubernetes Service's port from its `appProtocol` or its name, and explains the result.
 */
import { type KubernetesService, type KubernetesServicePort, PortProtocol } from '#codec'
import { serviceProtocol } from './chains/service-protocol.ts'
import type { ConfigEntrySource } from './entries/entry-source.ts'
import { isL7Protocol } from './names.ts'

const APP_PROTOCOLS: ReadonlyMap<string, string> = new Map([
  ['http', 'http'],
  ['http2', 'http2'],
  ['grpc', 'grpc'],
  ['tcp', 'tcp'],
  ['kubernetes.io/h2c', 'http2'],
  ['kubernetes.io/ws', 'http'],
])

/** Istio's convention, `<protocol>[-<suffix>]`. The first match wins. A gRPC-Web server may lack HTTP/2. */
const NAMED_PROTOCOLS: readonly (readonly [RegExp, string])[] = [
  [/^(?:http|grpc-web)(?:-|$)/, 'http'],
  [/^http2(?:-|$)/, 'http2'],
  [/^grpc(?:-|$)/, 'grpc'],
  [/^(?:tcp|tls|https|mongo|mysql|redis)(?:-|$)/, 'tcp'],
]

const SET_APP_PROTOCOL = 'set its appProtocol to http, http2 or grpc'
const IF_HTTP = 'if the port serves HTTP or gRPC without TLS,'
const SET_SERVICE_DEFAULTS = 'set the protocol in a ServiceDefaults to http, http2 or grpc'

const EXPLANATIONS = {
  'service-defaults': ['the service-defaults entry sets the protocol', SET_SERVICE_DEFAULTS],
  'proxy-defaults': ['the proxy-defaults entry sets the protocol', SET_APP_PROTOCOL],
  appProtocol: ["the port's appProtocol sets the protocol", SET_APP_PROTOCOL],
  name: ["the port's name sets the protocol", SET_APP_PROTOCOL],
  'other-appProtocol': ["the port's appProtocol is not one that the mesh parses", SET_APP_PROTOCOL],
  // The source in stored records without port names, and of running pods that 0.6.0 injected without them.
  'older-defaults': [
    'the port has no HTTP appProtocol, and its name counts only once its pods are recreated',
    SET_APP_PROTOCOL,
  ],
  'flat-names': [
    'appProtocol and port names count only with mesh namespaces',
    `enable namespaces or, for the main port, ${SET_SERVICE_DEFAULTS}`,
  ],
  none: [
    'the port has no appProtocol, and its name gives no protocol',
    `${SET_APP_PROTOCOL}, or name it so (a suffix is allowed, as in http-admin)`,
  ],
} as const

/** What decided a port's protocol, or why nothing did. */
export type PortProtocolSource = keyof typeof EXPLANATIONS

/** Whether this version knows a source. Another datacenter may run a later version. */
const isSource = (text: string): text is PortProtocolSource => Object.hasOwn(EXPLANATIONS, text)

/** Returns the protocol that a Service's port declares; empty if it declares none. */
export function resolvePortProtocol(
  { name = '', appProtocol = '' }: { readonly name?: string; readonly appProtocol?: string },
  { hasQualifiedNames }: { readonly hasQualifiedNames: boolean },
): { readonly protocol: string; readonly source: PortProtocolSource } {
  if (!hasQualifiedNames) return { protocol: '', source: 'flat-names' }
  if (appProtocol !== '') {
    const protocol = APP_PROTOCOLS.get(appProtocol.toLowerCase())
    return protocol ? { protocol, source: 'appProtocol' } : { protocol: '', source: 'other-appProtocol' }
  }
  const protocol = NAMED_PROTOCOLS.find(([pattern]) => pattern.test(name))?.[1]
  return protocol ? { protocol, source: 'name' } : { protocol: '', source: 'none' }
}

/** Says why a port has its protocol and, if that is TCP, how to change it. */
export function explainPortProtocol(source: PortProtocolSource, protocol = ''): Pick<PortProtocol, 'Reason' | 'Fix'> {
  const [Reason, fix] = EXPLANATIONS[source]
  return { Reason, Fix: isL7Protocol(protocol) ? '' : `${IF_HTTP} ${fix}` }
}

/** Whether sidecars forward each request in the client's HTTP version. A port named `http` may serve h2c or gRPC. */
export const keepsHttpVersion = (protocol: string, source = ''): boolean => protocol === 'http' && source === 'name'

/** The protocols that compete for a port. Each is empty if it is not set. */
export interface PortProtocolSettings {
  readonly isMain: boolean
  /** From service-defaults, or from the `Config` of a registration or upstream. */
  readonly ofService: string
  /** Declared by the port itself. */
  readonly ofPort: string
  /** From proxy-defaults. */
  readonly ofMesh: string
}

/** Returns a port's protocol, and which setting decides it. Config entries apply only to a service's main port. */
export function effectivePortProtocol({ isMain, ofService, ofPort, ofMesh }: PortProtocolSettings): {
  readonly protocol: string
  readonly decidedBy: 'service' | 'port' | 'mesh'
} {
  if (!isMain) return { protocol: ofPort || 'tcp', decidedBy: 'port' }
  if (ofService) return { protocol: ofService, decidedBy: 'service' }
  return ofPort ? { protocol: ofPort, decidedBy: 'port' } : { protocol: ofMesh || 'tcp', decidedBy: 'mesh' }
}

/**
 * Returns a port's protocol in the caller's sidecar.
 *
 * @param override - the protocol in the upstream's config
 */
export function upstreamPortProtocol(settings: PortProtocolSettings, override = '') {
  // An explicit upstream inherits the L7 protocol of proxy-defaults in the form of an override. Such an inherited value
  // must not override the port's protocol.
  const isInherited = override !== 'tcp' && override === settings.ofMesh
  return effectivePortProtocol({ ...settings, ofService: settings.ofService || (isInherited ? '' : override) })
}

/** Returns the protocols that sidecars use for a Service's ports, taking config entries into account. */
export const effectivePortProtocols = (entries: ConfigEntrySource, record: KubernetesService): PortProtocol[] =>
  (record.Ports ?? []).map((port) => {
    const [Protocol, Source] = protocolWithSource(entries, record, port)
    const Name = port.PortName || (record.AppliesToVirtualIPs ? port.Name : '')
    const explanation = explainPortProtocol(Source, Protocol)
    return PortProtocol.of({
      Service: record.Service,
      Port: port.Port,
      Name,
      Protocol,
      IsMain: port.Default,
      IsClusterIPOnly: !record.AppliesToVirtualIPs,
      Source,
      ...explanation,
    })
  })

function protocolWithSource(
  entries: ConfigEntrySource,
  { Service, AppliesToVirtualIPs }: KubernetesService,
  { Default, Protocol, ProtocolSource }: KubernetesServicePort,
): readonly [string, PortProtocolSource] {
  const configured = serviceProtocol(entries, Service)
  const { protocol, decidedBy } = effectivePortProtocol({
    isMain: Default,
    ofService: entries.get('service-defaults', Service)?.Protocol ? configured : '',
    ofPort: Protocol,
    ofMesh: configured,
  })
  if (decidedBy === 'service') return [protocol, 'service-defaults']
  if (decidedBy === 'mesh' && protocol !== 'tcp') return [protocol, 'proxy-defaults']
  if (isSource(ProtocolSource)) return [protocol, ProtocolSource]
  if (Protocol !== '') return [Protocol, 'appProtocol']
  return ['tcp', AppliesToVirtualIPs ? 'older-defaults' : 'flat-names']
}
