/**
 * Diagnoses a discovery chain target: whether it has healthy instances, and whether the mesh gateways to another
 * datacenter work.
 */
import { formatHostPort } from '#base'
import type { CheckServiceNode, HealthCheck } from '#codec'
import { IMPLICIT_UPSTREAM_GATEWAY_MODE } from '#endpoints'
import { type GatewayHop, gatewaysToDial, routeWithTunnels } from '#mesh'
import { diagnoseFailedQuery } from './diagnose-service.ts'
import { sidecarStartCommand } from './diagnose-sidecar.ts'
import { diagnoseOutboundCaller, diagnoseTunnel } from './diagnose-tunnel.ts'
import {
  type CallFacts,
  fetchedValueOr,
  type GatewaysByDatacenter,
  type PathFacts,
  type TargetFacts,
  type TargetHealthFacts,
} from './facts.ts'
import {
  brokenHop,
  doubted,
  type HopDiagnosis,
  observed,
  pluralize,
  type Remedy,
  SEE_FEDERATION_STATUS,
  shellQuote,
  unknownHop,
  warningHop,
  workingHop,
} from './hop.ts'
import { describeTarget } from './peers/peer-names.ts'
import { findUpstream } from './upstream.ts'

const MAX_OUTPUT_CHARACTERS = 200

/** Whether proxies send traffic to an instance. */
function isHealthy({ Checks }: CheckServiceNode, onlyPassing: boolean): boolean {
  return (Checks ?? []).every(({ Status }) => (onlyPassing ? Status === 'passing' : Status !== 'critical'))
}

/** Returns the instances of a target that receive traffic. */
export function healthyInstancesOf({ target, chosen }: TargetHealthFacts): readonly CheckServiceNode[] {
  return fetchedValueOr(chosen, []).filter((instance) => isHealthy(instance, target.Subset.OnlyPassing))
}

/** Checks that a target has a healthy instance. */
export function diagnoseTargetHealth(facts: TargetHealthFacts): HopDiagnosis {
  const { target, chosen, service, ownResolverIn } = facts
  const { Service: name, Datacenter, ServiceSubset, Subset } = target
  const where = describeTarget(target)
  if (!('value' in chosen)) return diagnoseFailedQuery('endpoints', `the health of ${where}`, chosen)
  if (chosen.value.length === 0) {
    if (chosen.isPartial) return unknownHop('endpoints', `the instances of ${where} are not visible with this token`)
    if (Subset.Filter === '') return brokenHop('endpoints', `${where} has no instance`, { Code: 'NOT_IN_MESH' })
    const text = `no instance of ${name} in ${Datacenter} matches subset "${ServiceSubset}" (${Subset.Filter})`
    const local = ownResolverIn === undefined ? '' : ` -local -datacenter ${shellQuote(ownResolverIn)}`
    const Command = `hanse config read${local} -kind service-resolver -name ${shellQuote(name)}`
    return brokenHop('endpoints', text, {
      Hint: 'register instances that match the filter, or change the filter',
      Command,
    })
  }
  const healthy = healthyInstancesOf(facts)
  if (healthy.length > 0) {
    const all = chosen.value.length
    const count =
      healthy.length === all ? pluralize(all, 'instance') : `${healthy.length} of ${pluralize(all, 'instance')}`
    const hop = workingHop('endpoints', `${count} of ${where} ${healthy.length === 1 ? 'is' : 'are'} healthy`)
    // An instance without a check counts as healthy, although nothing has looked at it.
    return healthy.every(({ Checks }) => Checks?.some(({ ServiceID }) => ServiceID !== '')) ? observed(hop) : hop
  }
  const { text, ...remedy } = failureOf(chosen.value, fetchedValueOr(service.instances, []))
  const none =
    chosen.value.length === 1 ? `the only instance of ${where} is not healthy` : `no instance of ${where} is healthy`
  return observed(brokenHop('endpoints', `${none}: ${text}`, remedy))
}

interface Failure extends Remedy {
  readonly text: string
}

/**
 * Explains why the first instance is unhealthy. Alias checks, which only mirror the service's checks, are considered
 * last.
 */
function failureOf(meshEndpoints: readonly CheckServiceNode[], applications: readonly CheckServiceNode[]): Failure {
  const [endpoint] = meshEndpoints
  const id = endpoint?.Service?.Proxy.DestinationServiceID
  const own = applications.find(({ Node, Service }) => Node?.Node === endpoint?.Node?.Node && Service?.ID === id)
  const failing = [...(own?.Checks ?? []), ...(endpoint?.Checks ?? [])].filter(({ Status }) => Status !== 'passing')
  const check = failing.find(({ Type }) => Type !== 'alias') ?? failing[0]
  if (!check) return { text: 'no failing check was found' }
  return failureOfCheck(check, id || endpoint?.Service?.ID || '')
}

function failureOfCheck({ CheckID, Name, Node, Output, ServiceID, Type }: HealthCheck, id: string): Failure {
  const Hint = `on node ${Node}`
  if (CheckID === '_node_maintenance')
    return { text: `node ${Node} is in maintenance`, Hint, Command: 'hanse maint -disable' }
  if (CheckID.startsWith('_service_maintenance:')) {
    return {
      text: `"${ServiceID}" is in maintenance`,
      Hint,
      Command: `hanse maint -disable -service ${shellQuote(ServiceID)}`,
    }
  }
  const output = Output.trim().split('\n')[0]?.slice(0, MAX_OUTPUT_CHARACTERS) || 'nothing'
  const text = `check "${Name}"${ServiceID === '' ? ` of node ${Node}` : ` of "${ServiceID}"`} reports: ${output}`
  const isOfSidecar = ServiceID !== '' && ServiceID !== id
  if (isOfSidecar && (Type === 'tcp' || Type === 'sidecar'))
    return { text, Code: 'PROXY_NOT_RUNNING', Hint, Command: sidecarStartCommand(id) }
  const Code = Type === 'kubernetes-readiness' ? 'POD_NOT_READY' : ''
  return { text, Code, Hint: `fix the problem that the check reports on node ${Node}` }
}

/** Returns a mesh gateway's LAN or WAN address. */
function addressOf({ Node, Service }: CheckServiceNode, side: 'lan' | 'wan'): string {
  const tagged = Service?.TaggedAddresses?.[side]
  const host = tagged?.Address || Service?.Address || Node?.Address || ''
  return formatHostPort(host, tagged?.Port || Service?.Port || 0)
}

const START_GATEWAY =
  'hanse connect proxy -gateway=mesh -register -expose-servers -address LAN-ADDRESS:8443 -wan-address WAN-ADDRESS:8443'

/** Checks the mesh gateways on the path of a call. */
export function diagnoseMeshGateways(facts: CallFacts, end: TargetFacts): readonly HopDiagnosis[] {
  const isByName = fetchedValueOr(facts.caller.meshEndpoints, []).some(
    ({ Service }) => Service?.Proxy.Mode === 'transparent' && !findUpstream(Service, facts.question),
  )
  return diagnoseGatewayPath(facts, end, isByName)
}

/** Checks the mesh gateways on the path to a target, as seen from both datacenters. */
export function diagnoseGatewayPath(
  facts: PathFacts,
  { target, gateways: theirs }: Pick<TargetFacts, 'target' | 'gateways'>,
  isByName: boolean,
): readonly HopDiagnosis[] {
  const { datacenter } = facts.question
  const { Datacenter } = target
  if (Datacenter === datacenter || target.Peer !== '') return []
  const mode = target.MeshGateway.Mode || (isByName ? IMPLICIT_UPSTREAM_GATEWAY_MODE : '')
  const { hops } = routeWithTunnels(datacenter, Datacenter, mode, facts.topology)
  if (hops.length === 0) {
    const text = `${target.Service} in ${Datacenter} is called directly, without mesh gateways: its sidecars must be reachable from ${datacenter}`
    const Hint = 'to go through gateways, set MeshGateway { Mode = "local" } in the config entry proxy-defaults/global'
    if (!facts.topology.isOutboundOnly(Datacenter))
      return [warningHop('gateway', text, { Code: 'GATEWAY_BYPASSED', Hint })]
    const bypass = `${Datacenter} is outbound-only, but the mesh gateway mode "none" dials the sidecars of ${target.Service} directly`
    return [brokenHop('gateway', bypass, { Code: 'GATEWAY_BYPASSED', Hint })]
  }
  // The choice among hubs depends on which is the primary, and only the status says that.
  if (!('value' in facts.status) && hops.some(({ isHub }) => isHub) && facts.topology.hubs.length > 1)
    return [diagnoseFailedQuery('gateway', `which hub leads to outbound-only ${Datacenter}`, facts.status)]
  const path = hops.flatMap((hop) => {
    const gateway = gatewayHop(facts, hop, fetchedValueOr(theirs, {}))
    if (gateway.State !== 'works' && gateway.State !== 'warning') return gateway
    if (hop.isTunnel) {
      const tunnel = diagnoseTunnel(facts, Datacenter)
      // Without the tunnel, the published health of the gateways behind it may be outdated.
      return tunnel.State === 'works' ? [tunnel, gateway] : tunnel
    }
    return hop.datacenter === datacenter ? [gateway, ...diagnoseOutboundCaller(facts, Datacenter)] : gateway
  })
  return [...path, ...failingHandshakes(facts, Datacenter)]
}

/** Reports a path on which every address accepts connections, but the servers' new ones do not arrive. */
function failingHandshakes({ status }: PathFacts, datacenter: string): readonly HopDiagnosis[] {
  const { RPC, Problems } = fetchedValueOr(status, undefined)?.Datacenters.find(({ Name }) => Name === datacenter) ?? {}
  const problem = RPC?.OK ? Problems?.find(({ Code }) => Code === 'DATACENTER_SILENT') : undefined
  if (!problem) return []
  const hop = brokenHop('gateway', `new connections to ${datacenter} fail`, {
    ...SEE_FEDERATION_STATUS,
    Hint: problem.Hint,
  })
  return [doubted(observed(hop), "only the servers' connections were tried")]
}

/** Returns the errors of the source's servers' new connections to a datacenter's gateways, by "host:port". */
function deadGatewaysOf({ status }: PathFacts, datacenter: string): Readonly<Record<string, string>> {
  const all = fetchedValueOr(status, undefined)?.Datacenters.find(({ Name }) => Name === datacenter)?.Gateways ?? []
  const dead = all.filter(({ Healthy, Unknown }) => !Healthy && !Unknown.includes('Healthy'))
  return Object.fromEntries(dead.map(({ Address, LastError }) => [Address, LastError]))
}

function startCommandOf({ topology, status }: PathFacts, datacenter: string): string {
  // Only the status knows an outbound-only datacenter that has no gateway.
  const role = fetchedValueOr(status, undefined)?.Datacenters.find(({ Name }) => Name === datacenter)?.Tunnel?.Role
  const envoy = 'hanse connect envoy -gateway=mesh -register -address LAN-ADDRESS:8443'
  if (role === 'outbound' || topology.isOutboundOnly(datacenter)) return `${envoy} -outbound-only`
  return topology.hubs.includes(datacenter) ? `${envoy} -wan-address WAN-ADDRESS:8443 -accept-tunnels` : START_GATEWAY
}

function gatewayHop(facts: PathFacts, hop: GatewayHop, theirs: GatewaysByDatacenter): HopDiagnosis {
  const { question, gateways, topology } = facts
  const { datacenter } = question
  const { datacenter: of, isTunnel } = hop
  // A gateway behind a tunnel has only its private address, which a gateway of another datacenter may have too.
  const side = isTunnel ? 'lan' : hop.side
  const deadGateways = isTunnel ? {} : deadGatewaysOf(facts, of)
  const Command = startCommandOf(facts, of)
  if (!('value' in gateways)) return diagnoseFailedQuery('gateway', `the mesh gateways of ${of}`, gateways)
  const known = isTunnel ? topology.gateways(of) : gatewaysToDial(hop, topology)
  if (known.length === 0) {
    if (gateways.isPartial) return unknownHop('gateway', `the mesh gateways of ${of} are not visible with this token`)
    if ((theirs[of] ?? []).length > 0 && of !== datacenter) {
      const text = `${datacenter} has not received the addresses of the mesh gateways of ${of}`
      return brokenHop('gateway', text, SEE_FEDERATION_STATUS)
    }
    return brokenHop('gateway', `${of} has no mesh gateway`, {
      Code: 'GATEWAY_DOWN',
      Hint: `start one in ${of}`,
      Command,
    })
  }
  const healthy = known.filter((gateway) => isHealthy(gateway, false))
  // Gateways behind one load balancer share their WAN address.
  const names = (all: readonly CheckServiceNode[]) => [...new Set(all.map((each) => addressOf(each, side)))].join(', ')
  if (healthy.length === 0) {
    const text = `no mesh gateway of ${of} is healthy: ${names(known)}`
    return observed(brokenHop('gateway', text, { Code: 'GATEWAY_DOWN', Hint: `start it in ${of}`, Command }))
  }
  const reachable = healthy.filter((gateway) => deadGateways[addressOf(gateway, side)] === undefined)
  const [first] = healthy
  if (reachable.length === 0 && first) {
    const text = `no mesh gateway of ${of} is reachable from ${datacenter}: ${deadGateways[addressOf(first, side)]}`
    return observed(brokenHop('gateway', text, SEE_FEDERATION_STATUS))
  }
  if (reachable.length < healthy.length) {
    const closed = names(healthy.filter((gateway) => !reachable.includes(gateway)))
    const text = `some mesh gateways of ${of} are not reachable from ${datacenter}: ${closed}`
    return observed(warningHop('gateway', text, SEE_FEDERATION_STATUS))
  }
  return workingHop('gateway', `traffic goes through the mesh gateways of ${of}: ${names(reachable)}`)
}
