/**
 * Checks application and gateway pods. Each pod must have started. Its Envoy must be connected to a Hanse server,
 * accept its xDS configuration and run the same image as new pods.
 *
 * A disconnected Envoy continues with its last configuration, so it does not enforce deny intentions written after it
 * was disconnected.
 */
import { resolveNaming } from '#base'
import { FEDERATION_STATUS_RESOURCE } from '#client'
import { describeOmission, type ProxyStatus } from '#codec'
import {
  annotationWarnings,
  type ControllerSettings,
  type DesiredCatalogModel,
  kubernetesError,
  type MeshPod,
  namespacedNameOf,
} from '#kubernetes'
import { DEFAULT_NAMESPACE } from '#mesh'
import type { ClusterConnection } from '../cluster/cluster-connection.ts'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import {
  ALL_NAMESPACES_ARGS,
  hasQualifiedServiceNames,
  indexPodProxies,
  isPodActive,
  listInjectedPods,
  listObjects,
  listObjectsIfAllowed,
  listProxies,
  loadDesiredCatalogModel,
} from '../cluster/mesh-pods.ts'
import {
  diagnoseMemoryKill,
  diagnosePodStuckInInit,
  errorToPodDiagnosis,
  explainPodRejection,
  isBlockedOnMeshContainer,
  listPodWarningEvents,
} from '../cluster/waiting-pods.ts'
import { readDnsForwardingTarget } from '../dns/cluster-dns.ts'
import { assumedDatacenters, checkBlockedCalls, checkReleaseConnections } from '../preview/blocked-calls.ts'
import { membersOf, withoutReplicas } from '../preview/members.ts'
import type { OtherDatacenters } from '../preview/policy-inputs.ts'
import { ObjectReader } from '../preview/reader.ts'
import { checkTransparency } from './transparency-checks.ts'
import { checkUninjectedPods, RESTART_HINT } from './uninjected-pods.ts'

/** Grace period for a new pod to start, and for its Envoy to receive its first configuration. */
const STARTUP_GRACE_MS = 60_000
/** Maximum number of pod logs to read. Each log needs a kubectl call, and many waiting pods usually share one cause. */
const MAX_LOGS = 8
const GATEWAY_SELECTOR = 'component in (mesh-gateway,ingress-gateway,terminating-gateway,api-gateway)'

const NO_PODS: readonly MeshPod[] = []

const nameOf = (pod: MeshPod): string => `pod ${namespacedNameOf(pod)}`
const isYoung = ({ metadata }: MeshPod, nowMs: number): boolean =>
  nowMs - Date.parse(metadata.creationTimestamp ?? '') < STARTUP_GRACE_MS

/**
 * Checks three groups of pods: the Helm release's injected pods, pods that should have been injected but were not, and
 * the release's gateway pods.
 */
export async function checkMeshPods(connection: ClusterConnection, nowMs: number): Promise<readonly Finding[]> {
  const { client, tools } = connection
  const settings = await connection.settings()
  const isInjecting = settings.injection.enabled
  // Read the pods before the proxies. A pod that starts in between would otherwise seem to have no Envoy.
  const [injected, gateways, uninjected, dns] = await Promise.all([
    isInjecting ? listInjectedPods(settings, tools) : NO_PODS,
    listGatewayPods(settings, tools),
    isInjecting ? checkUninjectedPods(settings, tools) : [],
    settings.injection.dnsRedirection.domains?.length
      ? readDnsForwardingTarget(settings, tools).catch(() => undefined)
      : undefined,
  ])
  const { Proxies, Silent } = await listProxies(client)
  // Skip gateway pods that run Hanse's built-in gateway instead of Envoy, because they do not use xDS. Only Envoy
  // gateways have an init container.
  const pods = [...injected, ...gateways.filter((pod) => pod.spec.initContainers !== undefined && isPodActive(pod))]
  const running = pods.filter(({ status }) => status?.phase === 'Running')
  const silent = (Silent ?? []).map(
    ({ Node, Reason }): Finding => ({ level: 'problem', what: `server ${Node}`, text: Reason }),
  )
  const proxiesOf = indexPodProxies(running, Proxies ?? [], settings.cluster)
  const connected = new Map(running.map((pod) => [pod, proxiesOf(pod)]))
  const isConnected = (pod: MeshPod) => (connected.get(pod) ?? []).length > 0
  const registration = await registrationFindings(injected, isConnected, connection, nowMs)
  const explained = new Set(registration.flatMap(({ level, what }) => (level === 'problem' ? [what] : [])))
  const findings = [
    ...silent,
    ...uninjected,
    ...registration,
    ...flatPodFindings(
      injected.filter((pod) => connected.has(pod) && !explained.has(nameOf(pod))),
      settings,
    ),
    ...running
      .filter((pod) => !explained.has(nameOf(pod)))
      .flatMap((pod) => {
        // If a server did not respond, a pod with no known connection may be connected to that server.
        const mayBeAbsent = silent.length > 0 || isYoung(pod, nowMs)
        return envoyFindings(pod, connected.get(pod) ?? [], mayBeAbsent, settings)
      }),
    ...checkTransparency(
      injected.filter(isConnected),
      (pod) => connected.get(pod) ?? [],
      settings.injection,
      dns?.address,
    ),
  ]
  if (findings.some(({ level }) => level === 'problem')) return findings
  return [
    { level: 'ok', what: 'pods in the mesh', text: `all ${running.length} are connected to a server` },
    ...findings,
  ]
}

/** Checks the NetworkPolicies of the release's own pods. It works without the servers, which a policy can take down. */
export async function checkReleasePolicies(connection: ClusterConnection): Promise<readonly Finding[]> {
  const { tools } = connection
  const settings = await connection.settings()
  const gateways = (await listGatewayPods(settings, tools)).filter(
    (pod) => pod.metadata.namespace !== settings.namespace,
  )
  const reader = new ObjectReader(tools, ALL_NAMESPACES_ARGS)
  return checkReleaseConnections(gateways, settings, reader, () => readOtherDatacenters(connection))
}

async function readOtherDatacenters(connection: ClusterConnection): Promise<OtherDatacenters> {
  const assumed = assumedDatacenters(await connection.settings())
  // The check of the federation reports a failure.
  const status = await connection.client.get(FEDERATION_STATUS_RESOURCE).catch(() => undefined)
  const others = status?.Datacenters.filter(({ Local }) => !Local) ?? []
  const ports = others
    .filter(({ Tunnel }) => Tunnel?.Role !== 'outbound')
    .flatMap(({ Gateways }) => Gateways.map(({ Address }) => Number(Address.split(':').at(-1))))
  return { isFederated: assumed.isFederated || others.length > 0, gatewayPorts: [...new Set(ports.filter(Boolean))] }
}

/** Lists the release's gateway pods. An API gateway may run in the namespace of its Gateway. */
async function listGatewayPods(
  { name, namespace, release }: ControllerSettings,
  tools: ClusterTools,
): Promise<readonly MeshPod[]> {
  const [here, anywhere] = await Promise.all([
    listObjects<MeshPod>(tools, 'pods', '--selector', `${GATEWAY_SELECTOR},release=${release}`),
    listObjectsIfAllowed<MeshPod>(
      tools,
      'pods',
      ...ALL_NAMESPACES_ARGS,
      '--selector',
      `component=api-gateway,release=${release}`,
    ),
  ])
  // A release in another namespace may have the same name, so compare the servers that the pod connects to.
  const isOwn = ({ spec }: MeshPod) =>
    JSON.stringify(spec.initContainers ?? []).includes(`${name}-server.${namespace}.svc`)
  return [...here, ...anywhere.filter((pod) => pod.metadata.namespace !== namespace && isOwn(pod))]
}

/** Reports pods that the controller rejects, pods stuck in Init, name clashes, Service errors and blocked calls. */
async function registrationFindings(
  pods: readonly MeshPod[],
  isConnected: (pod: MeshPod) => boolean,
  connection: ClusterConnection,
  nowMs: number,
): Promise<readonly Finding[]> {
  if (pods.length === 0) return []
  const { tools } = connection
  const settings = await connection.settings()
  const [model, warnings] = await Promise.all([
    loadDesiredCatalogModel(pods, settings, tools),
    listPodWarningEvents(tools, ALL_NAMESPACES_ARGS),
  ])
  const eventsByPod = Map.groupBy(warnings, ({ involvedObject }) => involvedObject.uid)
  let logs = 0
  const ofPods = pods.map(async (pod): Promise<readonly Finding[]> => {
    const what = nameOf(pod)
    const plan = model.planOf(pod.metadata.uid ?? '')
    const events = eventsByPod.get(pod.metadata.uid) ?? []
    // Ignore Events for a connected pod: a controller restart can leave a warning Event behind after the problem is
    // fixed.
    const rejection = explainPodRejection(pod, plan, isConnected(pod) ? [] : events)
    const killed = diagnoseMemoryKill(pod)
    if (killed) return [{ level: 'problem', what, ...killed }]
    if (isBlockedOnMeshContainer(pod) && (rejection !== undefined || !isYoung(pod, nowMs))) {
      const reason = rejection ?? (await diagnosePodStuckInInit(pod, events, tools, logs++ < MAX_LOGS))
      const since = pod.metadata.creationTimestamp ?? ''
      return [{ level: 'problem', what, ...reason, text: `stuck in Init: ${reason.text}`, since }]
    }
    if (rejection !== undefined) return [{ level: 'problem', what, ...rejection }]
    return plan?.warning === undefined ? [] : [{ level: 'warning', what, ...errorToPodDiagnosis(plan.warning) }]
  })
  const reader = new ObjectReader(tools, ALL_NAMESPACES_ARGS)
  const members = membersOf(withoutReplicas(pods), model, settings.injection)
  const blocked = checkBlockedCalls(members, settings, reader, () => readOtherDatacenters(connection))
  return [...(await Promise.all([...ofPods, blocked])).flat(), ...serviceFindings(model)]
}

/**
 * Reports name clashes and Service errors. A service name used in several namespaces is only a warning, because one
 * service may span namespaces on purpose.
 */
function serviceFindings(model: DesiredCatalogModel): readonly Finding[] {
  const clashes = [...model.namespaces.keys()].sort().flatMap((name): readonly Finding[] => {
    const namespaces = [...(model.namespaces.get(name) ?? [])].sort()
    if (namespaces.length < 2) return []
    const text = `the name "${name}" is used in the namespaces ${namespaces.join(', ')}; the pods with this service name share the same certificate, intentions, config entries and .consul names`
    const { hint = '' } = kubernetesError('SERVICE_NAME_CLASH', { name, namespaces: '' })
    return [{ level: 'warning', what: `service ${name}`, text, hint }]
  })
  const others = [...model.services.keys()].flatMap((key): readonly Finding[] => {
    const { problem } = model.outcomeOf(key)
    if (problem === undefined || kubernetesError.is(problem, 'SERVICE_NAME_CLASH')) return []
    return [{ level: 'warning', what: `Service ${key}`, ...errorToPodDiagnosis(problem) }]
  })
  return [...clashes, ...others]
}

/**
 * Reports pods that still have flat service names although namespaces are enabled. Returns nothing during a name
 * migration, when checkQualifiedNameMigration() reports them.
 */
function flatPodFindings(pods: readonly MeshPod[], { injection }: ControllerSettings): readonly Finding[] {
  if (resolveNaming(injection).hasFlatNames) return []
  return pods
    .filter((pod) => !hasQualifiedServiceNames(pod))
    .map((pod) => {
      const isDefault = pod.metadata.namespace === DEFAULT_NAMESPACE
      const effect = isDefault
        ? 'the pod can belong to only one service'
        : "its namespace's intentions and config entries do not apply"
      const text = `has a flat name (no namespace), because it was injected without global.enableConsulNamespaces; as a result, ${effect}`
      return { level: isDefault ? 'warning' : 'problem', what: nameOf(pod), text, hint: RESTART_HINT }
    })
}

function envoyFindings(
  pod: MeshPod,
  own: readonly ProxyStatus[],
  mayBeAbsent: boolean,
  settings: ControllerSettings,
): readonly Finding[] {
  const what = nameOf(pod)
  const refused = own
    .flatMap(({ Refusals }) => Refusals ?? [])
    .map((nack) => describeOmission(nack) ?? `rejected its ${nack.Kind} (NACK): ${nack.Reason}`)
    .map((problem): Finding => ({ level: 'problem', what, text: `Envoy ${problem}` }))
  if (refused.length > 0) return refused
  if (own.length === 0 && !mayBeAbsent) {
    const text =
      'Envoy is not connected to any server: it runs with stale configuration and does not enforce new intentions'
    return [{ level: 'problem', what, text, hint: RESTART_HINT }]
  }
  const warnings = annotationWarnings(pod.metadata.annotations).map(
    (text): Finding => ({ level: 'warning', what, text }),
  )
  const containers = [...(pod.spec.initContainers ?? []), ...pod.spec.containers]
  const image = containers.find(({ name }) => name.startsWith('envoy-sidecar'))?.image
  if (image === undefined || image === settings.injection.envoyImage) return warnings
  const text = `Envoy runs image ${image}, but new pods get ${settings.injection.envoyImage}`
  return [...warnings, { level: 'warning', what, text, hint: RESTART_HINT }]
}
