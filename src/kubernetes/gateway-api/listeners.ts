/**
 * Validates a Gateway's listeners and translates them to the listeners of an `api-gateway` config entry. No I/O.
 */
import { hostnameCovers } from '#mesh'
import { SIDECAR_PORTS } from '../injection/injected-pod.ts'
import {
  type Condition,
  condition,
  GATEWAY_GROUP,
  type Gateway,
  type GatewayListener,
  isReferenceGranted,
  type ObjectReference,
  type ReferenceGrant,
  type RouteKind,
} from './objects.ts'
import { TLS_MAX_VERSION_OPTION, TLS_MIN_VERSION_OPTION, unsupportedListenerFields } from './supported-fields.ts'

export interface CertificateObjects {
  /** The release's namespace, where the gateways run. */
  readonly namespace: string
  readonly grants: readonly ReferenceGrant[]
  /** Whether a Secret in the release's namespace contains a certificate. */
  readonly hasCertificate: (secret: string) => boolean
}

export interface ListenerPlan {
  readonly listener: GatewayListener
  /** The route kinds that the listener accepts. */
  readonly kinds: readonly RouteKind[]
  /** Conditions that prevent the listener from being served. */
  readonly problems: readonly Condition[]
  /** The number of attached routes. */
  routes: number
}

/** For each listener protocol, the config entry protocol and the accepted route kind. */
const PROTOCOLS: ReadonlyMap<string, { readonly entry: string; readonly kind: RouteKind; readonly tls: boolean }> =
  new Map([
    ['HTTP', { entry: 'http', kind: 'HTTPRoute', tls: false }],
    ['HTTPS', { entry: 'http', kind: 'HTTPRoute', tls: true }],
    ['TCP', { entry: 'tcp', kind: 'TCPRoute', tls: false }],
    ['TLS', { entry: 'tcp', kind: 'TCPRoute', tls: true }],
  ])

const versionsOf = ({ tls }: GatewayListener) => ({
  MinVersion: tls?.options?.[TLS_MIN_VERSION_OPTION] ?? '',
  MaxVersion: tls?.options?.[TLS_MAX_VERSION_OPTION] ?? '',
})

export function planListeners(gateway: Gateway, objects: CertificateObjects): readonly ListenerPlan[] {
  const { listeners } = gateway.spec
  return listeners.map((listener) => {
    const protocol = PROTOCOLS.get(listener.protocol)
    const isAllowed = listener.allowedRoutes?.kinds?.some(
      ({ group = GATEWAY_GROUP, kind }) => group === GATEWAY_GROUP && kind === protocol?.kind,
    )
    const problems = [...conflictsOf(listener, listeners), ...listenerProblems(gateway, listener, objects)]
    return { listener, kinds: protocol && isAllowed !== false ? [protocol.kind] : [], problems, routes: 0 }
  })
}

/** The certificate Secrets that a gateway is permitted to mount, including Secrets that do not exist yet. */
export function permittedSecrets(gateway: Gateway, objects: CertificateObjects): readonly string[] {
  const refs = gateway.spec.listeners.flatMap(secretsOf).filter((ref) => !secretRejection(gateway, ref, objects))
  return [...new Set(refs.map(({ name }) => name))].sort()
}

const secretsOf = ({ protocol, tls }: GatewayListener) =>
  PROTOCOLS.get(protocol)?.tls === true ? (tls?.certificateRefs ?? []) : []

const isSupported = ({ protocol, tls }: GatewayListener): boolean =>
  PROTOCOLS.has(protocol) && (PROTOCOLS.get(protocol)?.tls === false || (tls?.mode ?? 'Terminate') === 'Terminate')

/**
 * Finds conflicts between a listener and the other listeners on its port. All listeners on a port share one Envoy
 * listener. The Gateway API requires rejecting all conflicting listeners instead of picking a winner.
 */
function conflictsOf(listener: GatewayListener, all: readonly GatewayListener[]): readonly Condition[] {
  if (!isSupported(listener)) return []
  for (const other of all) {
    if (other === listener || other.port !== listener.port || !isSupported(other)) continue
    const conflict = (reason: string, what: string) => {
      const message = `listener "${other.name}" has the same port ${what}`
      return [condition('Accepted', false, 'PortUnavailable', message), condition('Conflicted', true, reason, message)]
    }
    if (other.protocol !== listener.protocol) return conflict('ProtocolConflict', `and the protocol ${other.protocol}`)
    if (PROTOCOLS.get(listener.protocol)?.entry === 'tcp') {
      return conflict('HostnameConflict', 'and TCP connections cannot be routed by hostname')
    }
    if ((other.hostname ?? '') === (listener.hostname ?? '')) return conflict('HostnameConflict', 'and hostname')
    if (JSON.stringify(versionsOf(other)) !== JSON.stringify(versionsOf(listener))) {
      return conflict('ProtocolConflict', 'and different TLS versions')
    }
  }
  return []
}

function* listenerProblems(
  gateway: Gateway,
  listener: GatewayListener,
  objects: CertificateObjects,
): Generator<Condition> {
  const { protocol, tls } = listener
  const known = PROTOCOLS.get(protocol)
  const unsupported = (reason: string, what: string) => condition('Accepted', false, reason, `${what} is not supported`)
  if (!isSupported(listener)) {
    yield unsupported('UnsupportedProtocol', known === undefined ? `protocol "${protocol}"` : `tls.mode "${tls?.mode}"`)
    return
  }
  if (listener.port === SIDECAR_PORTS.ready) {
    const message = `port ${listener.port} is reserved for the gateway's readiness probe`
    yield condition('Accepted', false, 'PortUnavailable', message)
  }
  const [field] =
    known?.tls === false && tls !== undefined ? [`tls with ${protocol}`] : unsupportedListenerFields(listener).rejected
  if (field !== undefined) yield unsupported('UnsupportedValue', field)
  const refs = secretsOf(listener)
  if (known?.tls && refs.length === 0) yield invalidCertificate('tls.certificateRefs is empty')
  for (const ref of refs) {
    const rejection = secretRejection(gateway, ref, objects)
    if (rejection) yield rejection
    else if (!objects.hasCertificate(ref.name)) {
      yield invalidCertificate(`Secret "${objects.namespace}/${ref.name}" does not exist or lacks tls.crt and tls.key`)
    }
  }
}

const invalidCertificate = (message: string) => condition('ResolvedRefs', false, 'InvalidCertificateRef', message)

/** Returns the reason why a gateway may not use a Secret, regardless of whether the Secret exists. */
function secretRejection(
  { metadata: { namespace: own = '' } }: Gateway,
  { group = '', kind = 'Secret', name, namespace: named = own }: ObjectReference,
  { namespace, grants }: CertificateObjects,
): Condition | undefined {
  if (group !== '' || kind !== 'Secret')
    return invalidCertificate(`a certificate must be in a Secret, not in a "${kind}"`)
  if (!isReferenceGranted(grants, { kind: 'Gateway', namespace: own }, { kind, name, namespace: named })) {
    const message = `no ReferenceGrant permits the reference to Secret "${named}/${name}"`
    return condition('ResolvedRefs', false, 'RefNotPermitted', message)
  }
  if (named === namespace) return undefined
  return invalidCertificate(
    `gateways run in namespace "${namespace}" and can only mount its Secrets: create "${name}" there`,
  )
}

const isServed = ({ problems }: ListenerPlan): boolean => problems.length === 0

/**
 * For a listener that cannot be served, returns the other listener on the same port that would receive the requests for
 * the unserved listener's hostname. If such a fallback exists, the unserved listener stays in the config entry without
 * routes, so that those requests get a 404 instead of matching another namespace's routes.
 */
export function fallbackListenerOf(plan: ListenerPlan, all: readonly ListenerPlan[]): GatewayListener | undefined {
  const { port, hostname } = plan.listener
  if (isServed(plan) || hostname === undefined) return undefined
  const served = all.flatMap((each) => (isServed(each) && each.listener.port === port ? [each.listener] : []))
  if (served.some((each) => each.hostname === hostname)) return undefined
  return served.find(
    (each) => PROTOCOLS.get(each.protocol)?.entry === 'http' && hostnameCovers(each.hostname ?? '', hostname),
  )
}

/** Builds the `Listeners` field of the config entry. */
export function apiGatewayListenerFields(all: readonly ListenerPlan[]): readonly object[] {
  const hosts = new Set<string>()
  return all.flatMap((plan) => {
    const { name, hostname = '', port } = plan.listener
    const source = isServed(plan) ? plan.listener : fallbackListenerOf(plan, all)
    if (source === undefined || hosts.has(`${hostname}:${port}`)) return []
    hosts.add(`${hostname}:${port}`)
    const Certificates = secretsOf(source).map((secret) => ({ Kind: 'file-system-certificate', Name: secret.name }))
    const Protocol = PROTOCOLS.get(source.protocol)?.entry
    return [{ Name: name, Hostname: hostname, Port: port, Protocol, TLS: { Certificates, ...versionsOf(source) } }]
  })
}
