/**
 * Diagnoses why a pod can or cannot call a service: first from the pod's state, then from the Kubernetes Service, and
 * then from the servers' state.
 */
import { splitPeerSource, splitQualifiedName } from '#base'
import { CALL_DIAGNOSIS_RESOURCE, CallDiagnosis, CallDiagnosisHop } from '#client'
import {
  type ControllerSettings,
  hasExternalServers,
  INJECTED_METADATA_KEYS,
  INJECTED_STATUS,
  isIsolatedPod,
  type KubeObject,
  kubernetesError,
  type MeshPod,
  namespacedNameOf,
  type PodRegistrationPlan,
  resolvePodMeshOptions,
} from '#kubernetes'
import { concludeCall } from '#mesh'
import { type ClusterConnection, withClusterConnection } from '../cluster/cluster-connection.ts'
import type { ClusterLoginOptions } from '../cluster/cluster-login.ts'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import {
  findPodProxies,
  isPodActive,
  listInjectedPods,
  listObjectsIfAllowed,
  listProxies,
  loadDesiredCatalogModel,
  noneIfForbidden,
} from '../cluster/mesh-pods.ts'
import {
  diagnoseMemoryKill,
  diagnosePodStuckInInit,
  explainPodRejection,
  isBlockedOnMeshContainer,
  listPodWarningEvents,
  type PodDiagnosis,
} from '../cluster/waiting-pods.ts'
import { meshNameHint } from '../dns/cluster-dns.ts'
import type { KubeEvent } from '../status/pod-status.ts'
import { diagnoseMissingSidecar, RESTART_HINT } from '../status/uninjected-pods.ts'
import { type CallHop, withKubernetesHints } from './call-advice.ts'
import {
  findOutsideDestination,
  inferDestinationFromHostName,
  parseDialedAddress,
  resolveCallDestination,
} from './call-destination.ts'
import { probeFromPod, unprobedHop } from './pod-probe.ts'

/** Identifies a call from a pod to a service. */
export interface PodToServiceCall extends Pick<ClusterLoginOptions, 'access'> {
  /** The pod or its workload, as `namespace/name`. A name alone refers to the namespace "default". */
  readonly pod: string
  /** The address that the pod dials, in a format that parseDialedAddress() accepts. */
  readonly service: string
  /**
   * The called service's datacenter. If undefined, the datacenter is taken from the pod's upstream for that service.
   */
  readonly datacenter: string | undefined
  readonly release: string | undefined
  /** The path of a GET request. */
  readonly path?: string | undefined
  /** Whether the pod makes the call too. */
  readonly isLive?: boolean
}

/** Maximum number of mesh services to diagnose behind a headless Service. Each needs one request to a server. */
const MAX_DESTINATIONS = 4

/**
 * Checks each hop of a call from a pod to a service, for `hanse k8s troubleshoot`.
 * @throws POD_UNKNOWN; errors from ClusterConnection
 */
export const troubleshootPodCall = (call: PodToServiceCall, tools: ClusterTools): Promise<CallDiagnosis> =>
  withClusterConnection(tools, { release: call.release, access: call.access }, (connection) =>
    followCall(call, connection),
  )

async function followCall(call: PodToServiceCall, connection: ClusterConnection): Promise<CallDiagnosis> {
  const { client, tools } = connection
  const settings = await connection.settings()
  const [name = '', namespace = 'default'] = call.pod.split('/').reverse()
  const pod = name === '' ? undefined : await findCaller(name, namespace, tools)
  const unknownPod = () => kubernetesError('POD_UNKNOWN', { pod: `${namespace}/${name}` })
  if (pod === undefined) throw unknownPod()
  const concluded = (Source: string, Destination: string, Hops: readonly CallHop[]) =>
    CallDiagnosis.of({
      Source,
      Destination,
      Datacenter: settings.datacenter,
      Hops,
      ...concludeCall(Source, Destination, Hops),
    })
  const stopped = (problem: PodDiagnosis) => concluded(namespacedNameOf(pod), call.service, [podHop('broken', problem)])
  if (pod.metadata.annotations?.[INJECTED_METADATA_KEYS.status] !== INJECTED_STATUS)
    return stopped(await missingSidecar(pod, settings, tools))
  if (!isPodActive(pod))
    return stopped({ text: 'the pod has finished or is terminating', hint: 'specify a running pod' })

  const address = parseDialedAddress(call.service, namespace)
  const namespaces = new Set([namespace, ...address.readings.map((reading) => reading.namespace)])
  const scopes = [...namespaces].map((each) => ['--namespace', each])
  const listed = await Promise.all(
    scopes.map((scope) => listInjectedPods(settings, tools, scope).catch(noneIfForbidden)),
  )
  const pods = [pod, ...listed.flat().filter((each) => namespacedNameOf(each) !== namespacedNameOf(pod))]
  const model = await loadDesiredCatalogModel(pods, settings, tools, scopes)
  const plans = pods.flatMap(({ metadata }) => model.planOf(metadata.uid ?? '') ?? [])
  const plan = model.planOf(pod.metadata.uid ?? '')
  const events = await listPodWarningEvents(tools, ['--namespace', namespace])
  const obstacle = await obstacleOf(pod, plan, events, tools)
  if (obstacle !== undefined) return stopped(obstacle)
  const planned = plan?.instances[0]?.name
  if (planned === undefined) throw unknownPod()

  const status = await listProxies(client)
  const connected = findPodProxies(pod, pods, status.Proxies ?? [], settings.cluster).map(({ Service }) => Service)
  const isDisconnected = connected.length === 0 && (status.Silent ?? []).length === 0
  const rejection = isDisconnected ? explainPodRejection(pod, plan, events) : undefined
  if (rejection) return stopped(rejection)
  const text = "the pod's Envoy is not connected to any server, and keeps its last configuration if it runs"
  const ofPod = [
    ...(pod.metadata.name === name
      ? []
      : [podHop('works', { text: `the caller is the pod ${namespacedNameOf(pod)}` })]),
    ...(isDisconnected ? [podHop('unknown', { text, hint: RESTART_HINT })] : []),
  ]
  // Prefer the service name under which the proxy is connected. During a name migration it can differ from the name
  // computed here, because it depends on ACL rules that only the servers have.
  const source = connected.includes(planned) ? planned : (connected[0] ?? planned)

  const { upstreams, transparentProxy } = resolvePodMeshOptions(pod, {}, settings.injection)
  const byName = inferDestinationFromHostName(address, settings)
  const isRemote = call.datacenter !== undefined && call.datacenter !== settings.datacenter
  const upstream = upstreams.find(
    ({ kind, name, peer }) => kind === 'service' && !peer && byName.services.includes(name),
  )
  const hasNamespace = async (each: string) => (await readNamespace(each, tools)) !== undefined
  const destination =
    isRemote || !transparentProxy || upstream
      ? byName
      : ((await findOutsideDestination(address, { settings, model }, hasNamespace)) ??
        resolveCallDestination(address, { settings, model, plans }))
  const cluster = hasExternalServers(settings) ? settings.cluster : undefined
  const trace = (service: string, port?: number) =>
    client.get(CALL_DIAGNOSIS_RESOURCE, {
      query: { source, destination: service, port, cluster, target: call.datacenter, path: call.path },
    })
  let best: CallDiagnosis | undefined
  for (const service of destination.services.slice(0, MAX_DESTINATIONS)) {
    const found = await trace(service, service === destination.services[0] ? destination.furtherPort : undefined)
    const ends = { source: { service: source, namespace }, destination: { service, namespace: destination.namespace } }
    const context = { ...ends, datacenter: call.datacenter, settings, tools }
    const hops = found.Hops.map((hop) => withKubernetesHints(hop, context))
    const { Protocol, Targets, ForeignEntries } = found
    const all = [...ofPod, ...destination.hops, ...(await Promise.all(hops))]
    const diagnosis = { ...concluded(source, service, all), Protocol, Targets, ForeignEntries }
    if (best === undefined || diagnosis.Verdict === 'works') best = diagnosis
    if (best.Verdict === 'works') break
  }
  if (best === undefined) return concluded(source, call.service, [...ofPod, ...destination.hops])
  if (!call.isLive) return best

  const { Destination, Protocol, Targets, ForeignEntries } = best
  const { peer, name: called } = splitPeerSource(Destination)
  const listener = upstreams.find(
    (each) =>
      each.kind === 'service' &&
      each.name === called &&
      (each.peer ?? '') === peer &&
      [undefined, each.datacenter || settings.datacenter].includes(call.datacenter),
  )
  const dialed = listener
    ? `127.0.0.1:${listener.port}`
    : peer
      ? `${called}.virtual.${peer}.peer.${settings.domain}:${Number(address.port) || 80}`
      : (destination.dialed ?? virtualAddress(Destination, address.port, call, settings))
  const probe = { address: dialed, isListener: listener !== undefined, path: call.path, Protocol, Targets }
  const unprobed = findLiveCallObstacle(best, destination.isOutside)
  const live = unprobed ? [unprobed] : await probeFromPod(pod, probe, settings, tools)
  const isMeshName = dialed.includes(`.${settings.domain}:`)
  const hinted = live.map((hop) =>
    isMeshName && hop.Name === 'dns' && hop.State === 'broken' ? { ...hop, Hint: meshNameHint(settings) } : hop,
  )
  return { ...concluded(source, Destination, [...best.Hops, ...hinted]), Protocol, Targets, ForeignEntries }
}

/** Returns the hop that says why `-live` cannot make a diagnosed call; undefined if it can. */
export function findLiveCallObstacle({ Hops }: CallDiagnosis, isOutside = false): CallHop | undefined {
  const leavesMesh = isOutside || Hops.some(({ Name }) => Name === 'destination')
  return leavesMesh ? unprobedHop('it leaves the mesh', 'make the call from the application') : undefined
}

/** Finds the pod with this name, or else the newest pod of the workload with this name, which shows a stalled rollout. */
async function findCaller(name: string, namespace: string, tools: ClusterTools): Promise<MeshPod | undefined> {
  const named = await tools.get<MeshPod>(['pod', name, '--namespace', namespace])
  if (named !== undefined) return named
  const pods = (await listObjectsIfAllowed<MeshPod>(tools, 'pods', '--namespace', namespace)).filter((pod) => {
    const hash = pod.metadata.labels?.['pod-template-hash']
    const owner = hash ? `${name}-${hash}` : name
    return isPodActive(pod) && pod.metadata.ownerReferences?.some((each) => each.name === owner)
  })
  const createdAt = ({ metadata }: MeshPod) => metadata.creationTimestamp ?? ''
  return pods.toSorted((one, other) => createdAt(other).localeCompare(createdAt(one)))[0]
}

const podHop = (State: string, { text, hint = '' }: PodDiagnosis): CallHop =>
  CallDiagnosisHop.of({ Name: 'pod', State, Text: text, Hint: hint, Evidence: 'observed' })

/** The address of a service that has no Service in this cluster. Without a port number, it has port 80. */
function virtualAddress(
  service: string,
  port: string,
  call: PodToServiceCall,
  { datacenter, domain }: ControllerSettings,
): string {
  const { namespace, name } = splitQualifiedName(service)
  return `${name}.virtual.${namespace}.ns.${call.datacenter ?? datacenter}.dc.${domain}:${Number(port) || 80}`
}

async function readNamespace(name: string, tools: ClusterTools): Promise<KubeObject | undefined> {
  const found = await listObjectsIfAllowed<KubeObject>(tools, 'namespaces', '--field-selector', `metadata.name=${name}`)
  return found.find(({ metadata }) => metadata.name === name)
}

async function missingSidecar(pod: MeshPod, settings: ControllerSettings, tools: ClusterTools): Promise<PodDiagnosis> {
  if (isIsolatedPod(pod))
    return { text: 'the pod has no network', hint: 'remove podNetwork: Isolated from the pod, and recreate it' }
  const namespace = await readNamespace(pod.metadata.namespace ?? '', tools)
  const [finding] = diagnoseMissingSidecar(pod, namespace?.metadata.labels ?? {}, settings)
  const hint = 'give the pod the annotation consul.hashicorp.com/connect-inject: "true", and recreate it'
  return finding ?? { text: 'the pod has no sidecar, so it is not in the mesh', hint }
}

/** Explains why an injected pod cannot make any calls yet; undefined if nothing prevents it. */
async function obstacleOf(
  pod: MeshPod,
  plan: PodRegistrationPlan | undefined,
  events: readonly KubeEvent[],
  tools: ClusterTools,
): Promise<PodDiagnosis | undefined> {
  const { name, namespace = '' } = pod.metadata
  // An Event can outlive its problem, so ignore Events once the pod has started.
  const rejection = explainPodRejection(pod, plan, isBlockedOnMeshContainer(pod) ? events : [])
  if (isBlockedOnMeshContainer(pod)) {
    const reason = rejection ?? (await diagnosePodStuckInInit(pod, events, tools))
    return { ...reason, text: `the pod is stuck in Init: ${reason.text}` }
  }
  if (rejection !== undefined || pod.status?.podIP !== undefined) return rejection ?? diagnoseMemoryKill(pod)
  return {
    text: 'the pod has not started',
    hint: `for details, run kubectl describe pod ${name} --namespace ${namespace}`,
  }
}
