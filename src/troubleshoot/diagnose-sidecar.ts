/**
 * Diagnoses a service's sidecars from their state on the servers: whether each runs, and has its configuration.
 */
import { type CheckServiceNode, describeOmission, type ProxiesReply, type ProxyStatus } from '#codec'
import { type FetchResult, fetchedValueOr, type ServiceFacts } from './facts.ts'
import {
  brokenHop,
  doubted,
  type HopDiagnosis,
  observed,
  shellQuote,
  unknownHop,
  warningHop,
  workingHop,
} from './hop.ts'

/** The ID of the health check that every node with an agent has. */
const NODE_CHECK = 'serfHealth'

/** Whether a proxy is connected to a server, as far as that is known. */
type ProxyConnection =
  | { readonly kind: 'follows'; readonly proxy: ProxyStatus }
  /** No server configures the proxy, and a health check shows that it is not running. */
  | { readonly kind: 'absent' }
  /** No server configures the proxy, but it may be running with its last configuration. */
  | { readonly kind: 'disconnected'; readonly proxy: ProxyStatus | undefined }
  /**
   * The proxy's agent does not report which proxies are connected, but a health check shows that the proxy is
   * listening.
   */
  | { readonly kind: 'listens' }
  /** `isSilent`: the proxy may depend on a server that does not respond. */
  | { readonly kind: 'unknown'; readonly why: string; readonly isSilent?: boolean }

function connectionOf(
  { Node, Service, Checks }: CheckServiceNode,
  proxies: FetchResult<ProxiesReply>,
): ProxyConnection {
  const node = Node?.Node ?? ''
  const id = Service?.ID ?? ''
  const reply = fetchedValueOr(proxies, undefined)
  const isOwn = (each: ProxyStatus) => each.ID === id && each.Node === node
  // After a proxy has moved, its previous server may list it too.
  const [proxy] = (reply?.Proxies ?? []).filter(isOwn).sort((a, b) => Date.parse(b.Since) - Date.parse(a.Since))
  if (proxy) return { kind: 'follows', proxy }
  const listed = reply?.Disconnected?.find(isOwn)
  const silent = (reply?.Silent ?? []).map((server) => server.Node)
  const own = (Checks ?? []).filter(({ ServiceID, Type }) => ServiceID === id && (Type === 'tcp' || Type === 'sidecar'))
  const listens = own.some(({ Status }) => Status === 'passing')
  // On a node with a Consul agent, proxies connect to that agent instead of a Hanse server.
  const hasOwnAgent =
    (Checks ?? []).some(({ CheckID }) => CheckID === NODE_CHECK) &&
    ![...(reply?.Servers ?? []), ...silent].includes(node)
  const isComplete = 'value' in proxies && !proxies.isPartial && silent.length === 0
  const isExternal = listed?.Phase === 'external'
  if (isComplete && !isExternal && (!hasOwnAgent || listed?.State === 'disconnected'))
    return own.some(({ Status }) => Status === 'critical')
      ? { kind: 'absent' }
      : { kind: 'disconnected', proxy: listed }
  if (silent.length > 0)
    return { kind: 'unknown', why: `${silent.join(', ')} did not report the connected proxies`, isSilent: true }
  if (listens) return { kind: 'listens' }
  if (!('value' in proxies)) return { kind: 'unknown', why: proxies.error.message }
  if (isExternal && !hasOwnAgent) return { kind: 'unknown', why: listed.Reason }
  const why = hasOwnAgent
    ? `the agent on ${node} does not report its proxies`
    : 'the token lacks permission to list the proxies'
  return { kind: 'unknown', why }
}

/** Returns the sidecars among a service's mesh endpoints. Those that start or stop count only if there are no others. */
function sidecarsOf({ proxies }: ServiceFacts, meshEndpoints: readonly CheckServiceNode[]) {
  const all = meshEndpoints.filter(({ Service }) => Service?.Kind === 'connect-proxy')
  const passing = (fetchedValueOr(proxies, undefined)?.Disconnected ?? []).filter(
    ({ Phase }) => Phase === 'starting' || Phase === 'stopping',
  )
  const lasting = all.filter(
    (each) => !passing.some(({ ID, Node }) => ID === each.Service?.ID && Node === each.Node?.Node),
  )
  return (lasting.length > 0 ? lasting : all).map((sidecar) => ({
    sidecar,
    connection: connectionOf(sidecar, proxies),
  }))
}

type Sidecar = ReturnType<typeof sidecarsOf>[number]

/** Says why a running sidecar may not apply the stored configuration; undefined if nothing suggests that. */
function lagOf(name: string, { sidecar, connection }: Sidecar): string | undefined {
  const who = `the sidecar "${sidecar.Service?.ID}" of ${name}`
  if (connection.kind !== 'disconnected' && connection.kind !== 'follows') return undefined
  const { proxy } = connection
  const details = `${proxy?.StateSince ? ` since ${proxy.StateSince}` : ''}${proxy?.Reason ? ` (${proxy.Reason})` : ''}`
  if (connection.kind === 'disconnected') return `${who} is disconnected from the servers${details}`
  if (proxy?.State === 'behind') return `${who} is behind${details}`
  if (proxy?.State === 'unsupported') return `${who} runs an unsupported Envoy (${proxy.Reason})`
  // nackHops() reports the resources that Envoy rejected. Here the server could not generate one.
  return proxy?.State === 'rejecting' && !proxy.Refusals?.length ? `${who} lacks an update${details}` : undefined
}

const EARLIER_CONFIG = 'may still let calls through under an earlier configuration'

/** Says why a service's sidecars may pass calls that the stored configuration forbids; empty if they are current. */
export function doubtAboutSidecars(
  service: ServiceFacts,
  meshEndpoints: readonly CheckServiceNode[],
  concerns: (resource: string) => boolean,
): string {
  const doubts = sidecarsOf(service, meshEndpoints).flatMap((each) => {
    const { connection } = each
    if (connection.kind === 'unknown' && connection.isSilent)
      return `${connection.why}, so a sidecar of ${service.name} ${EARLIER_CONFIG}`
    if (connection.kind === 'follows' && connection.proxy.Refusals?.some(({ Names }) => Names?.some(concerns)))
      return `the sidecar "${connection.proxy.ID}" rejected an update, and ${EARLIER_CONFIG}`
    const lag = lagOf(service.name, each)
    return lag === undefined ? [] : `${lag}, and ${EARLIER_CONFIG}`
  })
  return doubts[0] ?? ''
}

/** What a call needs from a service's sidecars. */
export interface SidecarNeeds {
  readonly nowMs: number
  /** Whether the call depends on the xDS resource with this name. */
  readonly concerns: (resource: string) => boolean
  /** Whether a sidecar that rejects such a resource is known to have an earlier version of it. */
  readonly isServing: boolean
}

/** Checks that a service's sidecars have received and accepted their configuration. */
export function diagnoseSidecars(
  service: ServiceFacts,
  meshEndpoints: readonly CheckServiceNode[],
  { nowMs, concerns, isServing }: SidecarNeeds,
): readonly HopDiagnosis[] {
  const { name } = service
  const found = sidecarsOf(service, meshEndpoints)
  if (found.length === 0) {
    const isNative = meshEndpoints.some(({ Service }) => Service?.Connect.Native)
    return isNative ? [workingHop('sidecar', `${name} is connect-native and needs no sidecar`)] : []
  }
  const absent = found.find(({ connection }) => connection.kind === 'absent')
  if (absent) return [observed(absentHop(name, absent.sidecar))]
  const connections = found.map(({ connection }) => connection)
  const connected = connections.flatMap((each) => (each.kind === 'follows' ? [each.proxy] : []))
  const nacks = connected.flatMap((proxy) => nackHops(proxy, concerns)).map(observed)
  if (nacks.some(({ State }) => State === 'broken'))
    return isServing ? nacks.map((hop) => doubted(hop, `it ${EARLIER_CONFIG}`)) : nacks
  const expired = connected.find(({ CertificateEnds }) => hasExpired(CertificateEnds, nowMs))
  if (expired) {
    const text = `the certificate of sidecar "${expired.ID}" expired at ${expired.CertificateEnds}`
    const Hint =
      'to find out why the certificate was not renewed, check the log of the server that the sidecar is connected to'
    return [observed(brokenHop('certificate', text, { Hint, Command: 'hanse monitor' }))]
  }
  const [lag, ...further] = found.flatMap((each) => lagOf(name, each) ?? [])
  if (lag !== undefined) {
    const text = further.length > 0 ? `${lag}, and ${further.length} more are not current` : lag
    const Hint = 'a running proxy keeps its last configuration; its log shows why it does not get or apply the new one'
    return [
      ...nacks,
      observed(unknownHop('sidecar', text, { Code: 'PROXY_NOT_CURRENT', Hint, Command: 'hanse connect status' })),
    ]
  }
  const why = connections.flatMap((each) => (each.kind === 'unknown' ? [each.why] : []))[0]
  if (why !== undefined)
    return [...nacks, unknownHop('sidecar', `cannot determine whether the sidecar of ${name} is running: ${why}`)]
  return [...nacks, observed(workingHop('sidecar', connectionText(name, connections)))]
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
    Code: 'PROXY_NOT_RUNNING',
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
  return (Refusals ?? []).map((nack) => {
    const omission = describeOmission(nack)
    // Without resource names, it is unknown whether the call is affected.
    if (omission !== undefined)
      return warningHop('sidecar', `Envoy "${ID}" on node ${Node} ${omission}`, {
        Hint: 'fix the setting mentioned in the error',
      })
    const { Kind, Names, Reason } = nack
    const names = Names ?? []
    const what = `${Kind} ${names.map((each) => `"${each}"`).join(', ')}`
    const text = `Envoy "${ID}" on node ${Node} rejected its ${what} (NACK): ${Reason}`
    const Hint = 'Envoy keeps running without this update; fix the setting mentioned in the error'
    if (!names.some(concerns)) return warningHop('sidecar', `${text} (this call is not affected)`, { Hint })
    return brokenHop('sidecar', text, { Code: 'PROXY_NOT_CURRENT', Hint, Command: 'hanse connect status' })
  })
}

function hasExpired(time: string, nowMs: number): boolean {
  return time !== '' && Date.parse(time) < nowMs
}
