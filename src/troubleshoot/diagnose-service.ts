/**
 * Diagnoses a service: whether it is registered, whether it has a proxy in the mesh, and whether that proxy has its
 * configuration.
 */
import type { CheckServiceNode, NodeService, ProxiesReply, ProxyStatus } from '#codec'
import { type FetchFailure, type FetchResult, fetchedValueOr, type ServiceFacts } from './facts.ts'
import { brokenHop, type HopDiagnosis, pluralize, shellQuote, unknownHop, warningHop, workingHop } from './hop.ts'

/** The ID of the health check that every node with an agent has. */
const NODE_CHECK = 'serfHealth'

/** A service definition that registers a service with a sidecar. */
const definitionOf = (name: string) =>
  JSON.stringify({ service: { name, port: 8080, connect: { sidecar_service: {} } } })

function registerRemedy(name: string, datacenter: string) {
  const file = `${name.replaceAll(/[^\w.-]/g, '-')}.json`
  return {
    Hint: `in ${datacenter}, write this service definition to ${file}, with the actual port of the service: ${definitionOf(name)}`,
    Command: `hanse services register ${file}`,
  }
}

/** Checks that a service has instances and sidecars. If either is missing, further checks are pointless. */
export function diagnoseRegistration(service: ServiceFacts): readonly HopDiagnosis[] {
  const { name, datacenter, instances, meshEndpoints } = service
  if (!('value' in instances))
    return [diagnoseFailedQuery('registration', `whether ${name} is registered in ${datacenter}`, instances)]
  const endpoints = fetchedValueOr(meshEndpoints, [])
  const count = Math.max(instances.value.length, endpoints.length)
  if (count === 0) {
    if (instances.isPartial) return [filteredHop('registration', `instance of ${name} in ${datacenter}`, name)]
    return [brokenHop('registration', `${name} is not registered in ${datacenter}`, registerRemedy(name, datacenter))]
  }
  const registered = workingHop(
    'registration',
    `${name} is registered in ${datacenter}: ${pluralize(count, 'instance')}`,
  )
  if (!('value' in meshEndpoints))
    return [registered, diagnoseFailedQuery('sidecar', `whether ${name} has a sidecar`, meshEndpoints)]
  if (endpoints.length > 0) return [registered]
  if (meshEndpoints.isPartial)
    return [registered, filteredHop('sidecar', `sidecar of ${name}`, `${name}-sidecar-proxy`)]
  const text = `${name} has no sidecar in ${datacenter}: it is not in the mesh`
  return [registered, brokenHop('sidecar', text, registerRemedy(name, datacenter))]
}

/** Returns the diagnosis of a hop whose data could not be fetched. */
export function diagnoseFailedQuery(
  name: HopDiagnosis['Name'],
  what: string,
  { error, isUnknownDatacenter: isNowhere }: FetchFailure,
): HopDiagnosis {
  if (isNowhere)
    return brokenHop(name, `cannot check ${what}: the datacenter is unknown to the servers`, {
      Command: 'hanse catalog datacenters',
    })
  return unknownHop(name, `cannot check ${what}: ${error.message}`)
}

function filteredHop(name: HopDiagnosis['Name'], what: string, service: string): HopDiagnosis {
  const Hint = `the token needs service:read on "${service}" and node:read on its node`
  return unknownHop(name, `no ${what} is visible with this token, although some may exist`, { Hint })
}

/** Whether a proxy is connected to a server, as far as that is known. */
type ProxyConnection =
  | { readonly kind: 'follows'; readonly proxy: ProxyStatus }
  | { readonly kind: 'absent' }
  /**
   * The proxy's agent does not report which proxies are connected, but a health check shows that the proxy is
   * listening.
   */
  | { readonly kind: 'listens' }
  | { readonly kind: 'unknown'; readonly why: string }

function connectionOf(
  { Node, Service, Checks }: CheckServiceNode,
  proxies: FetchResult<ProxiesReply>,
): ProxyConnection {
  const node = Node?.Node ?? ''
  const id = Service?.ID ?? ''
  const { Proxies, Servers, Silent }: ProxiesReply = fetchedValueOr(proxies, {
    Proxies: [],
    Disconnected: [],
    Servers: [],
    Silent: [],
  })
  const proxy = (Proxies ?? []).find((each) => each.ID === id && each.Node === node)
  if (proxy) return { kind: 'follows', proxy }
  const silent = (Silent ?? []).map((server) => server.Node)
  // On a node with a Consul agent, proxies connect to that agent instead of a Hanse server.
  const hasOwnAgent =
    (Checks ?? []).some(({ CheckID }) => CheckID === NODE_CHECK) && ![...(Servers ?? []), ...silent].includes(node)
  if ('value' in proxies && !proxies.isPartial && silent.length === 0 && !hasOwnAgent) return { kind: 'absent' }
  const listens = (Checks ?? []).some(
    ({ ServiceID, Type, Status }) => ServiceID === id && Type === 'tcp' && Status === 'passing',
  )
  if (listens) return { kind: 'listens' }
  if (!('value' in proxies)) return { kind: 'unknown', why: proxies.error.message }
  if (silent.length > 0) return { kind: 'unknown', why: `${silent.join(', ')} did not report the connected proxies` }
  return {
    kind: 'unknown',
    why: hasOwnAgent
      ? `the agent on ${node} does not report its proxies`
      : 'the token lacks permission to list the proxies',
  }
}

const isSidecar = ({ Service }: CheckServiceNode) => Service?.Kind === 'connect-proxy'

/**
 * Checks that a service's sidecars have received and accepted their configuration.
 *
 * @param concerns - whether the call depends on the xDS resource with this name
 */
export function diagnoseSidecars(
  { name, proxies }: ServiceFacts,
  meshEndpoints: readonly CheckServiceNode[],
  { nowMs, concerns }: { readonly nowMs: number; readonly concerns: (resource: string) => boolean },
): readonly HopDiagnosis[] {
  const sidecars = meshEndpoints.filter(isSidecar)
  if (sidecars.length === 0) {
    const isNative = meshEndpoints.some(({ Service }) => Service?.Connect.Native)
    return isNative ? [workingHop('sidecar', `${name} is connect-native and needs no sidecar`)] : []
  }
  const found = sidecars.map((sidecar) => ({ sidecar, following: connectionOf(sidecar, proxies) }))
  const absent = found.find(({ following: connection }) => connection.kind === 'absent')
  if (absent) return [absentHop(name, absent.sidecar)]
  const nacks = found.flatMap(({ following: connection }) =>
    connection.kind === 'follows' ? nackHops(connection.proxy, concerns) : [],
  )
  if (nacks.some(({ State }) => State === 'broken')) return nacks
  const expired = found.flatMap(({ following: connection }) =>
    connection.kind === 'follows' && hasExpired(connection.proxy.CertificateEnds, nowMs) ? [connection.proxy] : [],
  )[0]
  if (expired) {
    const text = `the certificate of sidecar "${expired.ID}" expired at ${expired.CertificateEnds}`
    return [
      brokenHop('certificate', text, {
        Hint: 'to find out why the certificate was not renewed, check the log of the server that the sidecar is connected to',
        Command: 'hanse monitor',
      }),
    ]
  }
  const why = found.flatMap(({ following: connection }) => (connection.kind === 'unknown' ? [connection.why] : []))[0]
  if (why !== undefined)
    return [...nacks, unknownHop('sidecar', `cannot determine whether the sidecar of ${name} is running: ${why}`)]
  return [
    ...nacks,
    workingHop(
      'sidecar',
      connectionText(
        name,
        found.map(({ following: connection }) => connection),
      ),
    ),
  ]
}

function connectionText(name: string, all: readonly ProxyConnection[]): string {
  const [first] = all
  const who = all.length === 1 ? `the sidecar of ${name}` : `all ${all.length} sidecars of ${name}`
  if (first?.kind !== 'follows')
    return `${who} ${all.length === 1 ? 'is listening' : 'are listening'}, according to health checks`
  const { DataPlane, Version, Server } = first.proxy
  const what = DataPlane === 'envoy' ? `Envoy ${Version}`.trim() : 'built-in proxy'
  const at = all.length === 1 && Server !== '' ? `, from server ${Server}` : ''
  return `${who} ${all.length === 1 ? 'has its' : 'have their'} configuration (${what}${at})`
}

function absentHop(name: string, { Node, Service }: CheckServiceNode): HopDiagnosis {
  const id = Service?.Proxy.DestinationServiceID || name
  return brokenHop('sidecar', `no proxy is running for the sidecar "${Service?.ID}" of ${name} on node ${Node?.Node}`, {
    Hint: 'start the proxy on that node; if the proxy is already running, its log shows why it receives no configuration',
    Command: sidecarStartCommand(id),
  })
}

/**
 * Returns the command that starts a sidecar.
 *
 * @param id - the ID of the service instance
 */
export function sidecarStartCommand(id: string): string {
  return `hanse connect proxy -sidecar-for ${shellQuote(id)}`
}

function nackHops(
  { ID, Node, Refusals }: ProxyStatus,
  concerns: (resource: string) => boolean,
): readonly HopDiagnosis[] {
  return (Refusals ?? []).map(({ Kind, Names, Reason }) => {
    const names = Names ?? []
    const what = [Kind, names.map((each) => `"${each}"`).join(', ')].join(' ').trim()
    const text = `Envoy "${ID}" on node ${Node} rejected its ${what} (NACK): ${Reason}`
    const Hint = 'Envoy keeps running without this update; fix the setting mentioned in the error'
    if (!names.some(concerns)) return warningHop('sidecar', `${text} (this call is not affected)`, { Hint })
    return brokenHop('sidecar', text, { Hint, Command: 'hanse connect status' })
  })
}

function hasExpired(time: string, nowMs: number): boolean {
  return time !== '' && Date.parse(time) < nowMs
}

/** Returns the source service's sidecars to check: those on healthy nodes, or all of them if no node is healthy. */
export function preferHealthyNodes(meshEndpoints: readonly CheckServiceNode[]): readonly CheckServiceNode[] {
  const living = meshEndpoints.filter(
    ({ Checks }) => !(Checks ?? []).some(({ ServiceID, Status }) => ServiceID === '' && Status === 'critical'),
  )
  return living.length > 0 ? living : meshEndpoints
}

/** Returns the registration if the instance is a sidecar. */
export function sidecarRegistrationOf({ Service }: CheckServiceNode): readonly NodeService[] {
  return Service?.Kind === 'connect-proxy' ? [Service] : []
}
