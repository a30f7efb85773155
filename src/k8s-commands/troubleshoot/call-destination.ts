/**
 * Resolves the name that a pod dials to the mesh services that can receive the call, using the controller's
 * `DesiredCatalogModel`. No I/O.
 */
import { CallDiagnosisHop } from '#client'
import {
  type ControllerSettings,
  type DesiredCatalogModel,
  isHeadless,
  isServiceIgnored,
  meshServiceName,
  namespacedNameOf,
  type PodRegistrationPlan,
  serviceNamingFromSettings,
  type TrimmedKubeService,
  tcpPortsOf,
} from '#kubernetes'
import { DEFAULT_NAMESPACE, NAMESPACE_SEPARATOR } from '#mesh'
import type { CallHop } from './call-advice.ts'

/** One possible interpretation of a host name that a pod dials. */
export interface HostNameInterpretation {
  readonly namespace: string
  readonly name: string
  /** A pod of a headless Service; empty for the whole Service. */
  readonly host: string
}

export interface DialedAddress {
  /** The address without its port. */
  readonly text: string
  /** The port's number or name; empty for the Service's main port. */
  readonly port: string
  /**
   * Possible interpretations of the address, in the order of a pod's DNS search path: `a.b` is the pod `a` of the
   * Service `b`, or else `a` in namespace `b`.
   */
  readonly readings: readonly HostNameInterpretation[]
}

/** Parses `[namespace/]name[:port]` and `[pod.]name[.namespace[.svc[.domain]]][:port]`. */
export function parseDialedAddress(address: string, ownNamespace: string): DialedAddress {
  const [, text = address, port = ''] = /^(.+):([a-z0-9-]+)$/.exec(address) ?? []
  const reading = (namespace: string, name: string, host = '') => ({ namespace, name, host })
  const [, inNamespace, named] = /^([a-z0-9-]+)\/([^/]+)$/.exec(text) ?? []
  if (inNamespace && named) return { text, port, readings: [reading(inNamespace, named)] }
  const [, short = text, suffix] = /^([^.]+\.[^.]+(?:\.[^.]+)?)(\.svc(?:\..*)?)$/.exec(text) ?? []
  const [a = '', b, c, ...more] = short.split('.')
  if (!/^[a-z0-9-]+(?:\.[a-z0-9-]+)*$/.test(short) || more.length > 0 || b === undefined)
    return { text, port, readings: [reading(ownNamespace, text)] }
  if (c !== undefined) return { text, port, readings: [reading(c, b, a)] }
  return { text, port, readings: [...(suffix ? [] : [reading(ownNamespace, b, a)]), reading(b, a)] }
}

export interface CallDestination {
  /** The Kubernetes namespace in which the service's resources belong. */
  readonly namespace: string
  /**
   * Candidate mesh services: the call works if it can reach any of them. Empty if `hops` is already the full diagnosis.
   */
  readonly services: readonly string[]
  /** The diagnosis steps that concern the Kubernetes Service. */
  readonly hops: readonly CallHop[]
  /** The Service's DNS name and port; undefined if no Service was found. */
  readonly dialed?: string
  /** Whether `services` has an address outside the cluster, whose Destination the servers find. */
  readonly isOutside?: boolean
  /** The dialed port, if it is not the main port. */
  readonly furtherPort?: number
}

export interface CallDestinationContext {
  readonly settings: ControllerSettings
  readonly model: DesiredCatalogModel
  /** Registration plans of the pods in every namespace that the dialed address might refer to. */
  readonly plans: readonly PodRegistrationPlan[]
}

const hop = (State: string, Text: string, Hint = ''): CallHop =>
  CallDiagnosisHop.of({ Name: 'service', State, Text, Hint, Evidence: 'inferred' })

/** Derives the mesh service from the dialed name alone. Used when no Service in this cluster matches the name. */
export function inferDestinationFromHostName(
  { text, readings }: DialedAddress,
  settings: ControllerSettings,
): CallDestination {
  const { namespace = DEFAULT_NAMESPACE, name = text } = readings.at(-1) ?? {}
  const naming = serviceNamingFromSettings(settings)
  // The servers read the name of a cluster peer's service.
  if (text.startsWith('peer:') || text.includes('.virtual.')) return { namespace, services: [text], hops: [] }
  // Use the text verbatim if it is already namespace-qualified, or if naming is flat, where a name may contain dots.
  if (text.includes(NAMESPACE_SEPARATOR) || (!naming.hasQualifiedNames && !text.includes('/')))
    return { namespace: readings[0]?.namespace ?? namespace, services: [text], hops: [] }
  return { namespace, services: [naming.callsUseFlatNames ? name : meshServiceName(namespace, name, naming)], hops: [] }
}

/**
 * Returns the destination of an IP address, or of a host name that belongs to neither the cluster nor the mesh.
 *
 * @param hasNamespace - whether a namespace is known to exist
 */
export async function findOutsideDestination(
  { text, port, readings }: DialedAddress,
  { settings, model }: Pick<CallDestinationContext, 'settings' | 'model'>,
  hasNamespace: (name: string) => Promise<boolean>,
): Promise<CallDestination | undefined> {
  const { namespace = '', name = text } = readings.at(-1) ?? {}
  const isOwnName = !/[.:]/.test(text) || /\/|\.svc(?:\.|$)/.test(text) || text.endsWith(`.${settings.domain}`)
  if (isOwnName || readings.some((each) => model.services.get(`${each.namespace}/${each.name}`))) return undefined
  if (name !== text && (await hasNamespace(namespace))) return undefined
  return { namespace, services: [/^\d+$/.test(port) ? `${text}:${port}` : text], hops: [], isOutside: true }
}

/** Resolves a dialed address to mesh services, using the cluster's Kubernetes Services. */
export function resolveCallDestination(address: DialedAddress, context: CallDestinationContext): CallDestination {
  for (const reading of address.readings) {
    const service = context.model.services.get(`${reading.namespace}/${reading.name}`)
    if (service !== undefined && (reading.host === '' || isHeadless(service)))
      return throughService(service, reading.host, address, context)
  }
  return inferDestinationFromHostName(address, context.settings)
}

function throughService(
  service: TrimmedKubeService,
  host: string,
  address: DialedAddress,
  { settings, model, plans }: CallDestinationContext,
): CallDestination {
  const { namespace = '', name } = service.metadata
  const key = namespacedNameOf(service)
  const ends = (last: CallHop): CallDestination => ({ namespace, services: [], hops: [last] })
  const { records, isServedOutside } = model.outcomeOf(key)
  const isOwn = (each: { readonly service: TrimmedKubeService }) => namespacedNameOf(each.service) === key
  const members = plans.filter(({ instances }) => instances.some(({ memberships }) => memberships.some(isOwn)))
  if (isServiceIgnored(service) || isServedOutside) {
    const byName = inferDestinationFromHostName(address, settings)
    // Fall back to the mesh service name. The mesh does not list pods without transparent proxy as members of a
    // Kubernetes Service, but explicit upstreams can reach them by name.
    const isInMesh = plans.some(({ instances }) => instances.some((each) => byName.services.includes(each.name)))
    if (isInMesh && members.length === 0) return byName
    const why = isServiceIgnored(service) ? 'the mesh ignores it' : 'none of its ready pods has a sidecar'
    const Hint =
      "the call bypasses mTLS and intentions, or is blocked if the Mesh resource sets meshDestinationsOnly, or the caller's namespace has the label hanse/egress=enforce"
    return ends(hop('unknown', `the Service ${key} is outside the mesh: ${why}`, Hint))
  }
  const { callsUseFlatNames } = serviceNamingFromSettings(settings)
  const record =
    records.find(({ ClusterIPs }) => ClusterIPs?.length) ??
    records.find(({ AppliesToVirtualIPs }) => AppliesToVirtualIPs !== callsUseFlatNames) ??
    records[0]
  if (isHeadless(service) && members.length > 0 && !records.some(({ DialedDirectly }) => DialedDirectly)) {
    const text = `the pods of the headless Service ${key} exclude inbound ports, so callers bypass the mesh when they dial these pods`
    return ends(
      hop(
        'unknown',
        text,
        'only the excluded ports accept calls that bypass the mesh; call a Service with a ClusterIP instead',
      ),
    )
  }
  if (record === undefined) {
    const { port } = tcpPortsOf(service).find((each) => ['', each.name, String(each.port)].includes(address.port)) ?? {}
    const dialed = port === undefined ? {} : { dialed: `${name}.${namespace}.svc:${port}` }
    return { ...inferDestinationFromHostName(address, settings), namespace, ...dialed }
  }

  const dialed = members.filter(
    ({ pod: { spec } }) => host === '' || (spec.hostname === host && spec.subdomain === name),
  )
  if (host !== '' && dialed.length === 0)
    return ends(hop('broken', `the headless Service ${key} has no pod "${host}" in the mesh`))
  const ports = record.Ports ?? []
  const routes = dialed.flatMap(({ instances }) =>
    instances.flatMap(({ memberships }) => memberships.filter(isOwn).flatMap((each) => each.routes)),
  )
  const named = tcpPortsOf(service).find((each) => each.name === address.port)?.port
  const main = ports.find(({ Default }) => Default)?.Port
  const number = address.port === '' ? main : (named ?? Number(address.port))
  const port = ports.find(({ Port }) => Port === number)
  const target = isHeadless(service) ? number : routes.find((route) => route.port === number)?.target
  // A call to a pod IP can be addressed to any of the pod's mesh services that exposes the port.
  const sharing = dialed
    .flatMap(({ instances }) => (isHeadless(service) ? instances : []))
    .filter(({ memberships }) =>
      memberships.some((each) => each.isDialedDirectly && each.routes.some((route) => route.target === target)),
    )
    .map((instance) => instance.name)
  const hasPort = port !== undefined || address.port === '' || (record.AnyPort && !Number.isNaN(number))
  if (!hasPort && sharing.length === 0) {
    const Hint = `dial one of the Service's TCP ports (${ports.map(({ Port }) => Port).join(', ')}), or add the port to the Service`
    return ends(hop('broken', `the Service ${key} has no port ${address.port}`, Hint))
  }
  const listed = routes.filter((route) => route.port === number)
  if (listed.length > 0 && listed.every((route) => route.target === 0)) {
    const Hint = "set the name of the container port to match the Service's targetPort"
    return ends(
      hop(
        'broken',
        `no pod of the Service ${key} has a container port that matches the targetPort of port ${number}`,
        Hint,
      ),
    )
  }
  const services = [...new Set([...(hasPort ? [record.Service] : []), ...sharing])]
  const what = `${isHeadless(service) ? 'the headless Service' : 'the Service'} ${key}`
  const text = `${number === undefined ? '' : `port ${number} of `}${what} leads to ${services.join(' or ')}`
  const hops = [hop('works', target ? `${text}, on port ${target} of ${host || 'its pods'}` : text)]
  return {
    ...{ namespace, services, hops },
    ...(number !== undefined && { dialed: `${host && `${host}.`}${name}.${namespace}.svc:${number}` }),
    ...(port?.Default === false && { furtherPort: port.Port }),
  }
}
