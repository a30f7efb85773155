/**
 * Virtual IP allocation. Each mesh service, and each of its named ports and individually callable pods, gets an address
 * from virtual-ip-pool.ts, which transparent proxy clients dial.
 *
 * A service gets its virtual IP when its first sidecar registers. The leader allocates virtual IPs for config entries,
 * parents of Gateway API routes and services in other datacenters, and releases the virtual IPs of services that are no
 * longer registered or configured. Each datacenter allocates independently, so the same address means different
 * services in different datacenters.
 */

import { isDeepStrictEqual } from 'node:util'
import {
  type Clock,
  countRecomputation,
  errorMessageOf,
  foldCase,
  isWildcardName,
  type Logger,
  type Metrics,
  type Timer,
} from '#base'
import { activeFederationMembers } from '#ca'
import {
  type FederationState,
  type KubernetesService,
  type NodeService,
  ServiceSpecificRequest,
  type ServiceVirtualIp,
  string,
} from '#codec'
import {
  CLUSTER_SET_DOMAIN,
  joinServiceAndPodHostName,
  joinServiceAndPortName,
  namedPorts,
  parseUpstreamId,
  upstreamId,
} from '#mesh'
import type { ReadTx, ServiceInstance, State, StateReadResult, WriteTx } from '#state'
import { requireServiceRead } from '../acl-filters.ts'
import { configEntrySourceForReads } from '../config/entry-source.ts'
import { endpointError } from '../errors.ts'
import { defineCallOperation } from '../operation.ts'
import { MAX_VIRTUAL_IPS_PER_PEER, readImportVirtualIpNames, virtualIpOfImport } from '../peering/import-virtual-ips.ts'
import { canReadImports } from '../peering/imported-catalog.ts'
import { listGatewayLinks } from './gateway-links.ts'
import {
  isServiceImportVirtualIpName,
  kubernetesServicesByMeshName,
  MAX_POD_VIRTUAL_IPS,
  MAX_POD_VIRTUAL_IPS_PER_NAMESPACE,
  namedPortUpstreamIds,
  readKubernetesService,
  recordsWithHosts,
  selectPodsForVirtualIps,
  VirtualIpRetention,
} from './kubernetes-virtual-ips.ts'
import { readRemoteServices } from './remote-services.ts'
import { onServiceChanges } from './service-changes.ts'
import { areRetainedExportsObsolete, serviceImportVirtualIpNames } from './service-imports.ts'
import { logicalServiceName } from './service-topology.ts'
import { allocateVirtualIps, releaseVirtualIps } from './virtual-ip-pool.ts'
import { acceptsMeshTraffic, withVirtualIpTags } from './virtual-ip-tags.ts'

/** Maximum allocations, releases and instance updates per transaction. */
const BATCH_SIZE = 64
/** Debounce delay, so that a burst of catalog changes is reconciled once. */
const DEBOUNCE_MS = 1_000
const RETRY_MS = 5_000
/** Config entry kinds that are named after a single service. */
export const PER_SERVICE_KINDS = [
  'service-defaults',
  'service-intentions',
  'service-resolver',
  'service-router',
  'service-splitter',
] as const

/** Returns the virtual IP of a service or upstream ID, or an empty string if it has none. */
export const virtualIpForService = defineCallOperation({
  name: 'Catalog.VirtualIPForService',
  args: ServiceSpecificRequest,
  reply: string,
  scope: 'datacenter',
  authorize: (args, permissions) =>
    args.PeerName === ''
      ? requireServiceRead({ ...args, ServiceName: parseUpstreamId(args.ServiceName, '').service }, permissions)
      : permissions.need(canReadImports(permissions), 'service:write', 'any service'),
  run: async ({ state, datacenter }, { ServiceName: id, PeerName }) =>
    state.read((tx) =>
      PeerName === ''
        ? (tx.virtualAddresses.get(id) ?? virtualIpOfRenamedPort(tx, id, datacenter))
        : virtualIpOfImport(tx, PeerName, parseUpstreamId(id, '').service),
    ).value?.Address ?? '',
})

/** A renamed port of a Kubernetes Service keeps the virtual IP of its first name. */
function virtualIpOfRenamedPort(tx: ReadTx, id: string, here: string): ServiceVirtualIp | undefined {
  const { service, host, port, datacenter } = parseUpstreamId(id, here)
  if (port === '' || host !== '') return undefined
  const record = readKubernetesService(tx, service, datacenter, here, '')
  const renamed = record?.Ports?.find(({ Name, PortName }) => Name !== '' && PortName === port)
  return renamed && tx.virtualAddresses.get(upstreamId(joinServiceAndPortName(service, renamed.Name), datacenter, here))
}

interface PendingChanges {
  /** Service and port names that need a virtual IP. */
  readonly missing: readonly string[]
  /** Service and port names whose virtual IP can be released. */
  readonly unused: readonly string[]
  /** Instances whose virtual IP tags are out of date. */
  readonly staleTags: readonly ServiceInstance[]
  /** Datacenters whose retained ServiceExports can be deleted, because the datacenter is back or was evicted. */
  readonly obsoleteExports: readonly string[]
  /** Namespaces with pods that get no virtual IP because of a limit. */
  readonly overLimit: readonly string[]
}

/** The unused virtual IPs whose release is being delayed, and the current time. */
interface Retention {
  readonly retained: VirtualIpRetention
  readonly nowMs: number
}

function pendingChanges(tx: ReadTx, datacenter: string, retention: Retention): PendingChanges {
  const held = new Map(tx.virtualAddresses.all().map(({ Service }) => [foldCase(Service), Service]))
  const { wanted, overLimit } = namesWithAddresses(tx, datacenter, held, retention)
  const unused = [...held].flatMap(([key, name]) => (wanted.has(key) ? [] : [name]))
  for (const key of held.keys()) wanted.delete(key)
  const hasStaleTags = (service: NodeService) => withVirtualIpTags(tx, service) !== service
  // Usually no instance is out of date, so nodes are looked up only when needed.
  const staleTags = tx.services.ofMesh().some(hasStaleTags)
    ? tx.services.all().filter(({ service }) => hasStaleTags(service))
    : []
  const obsoleteExports = tx
    .absentExports()
    .flatMap((each) => (areRetainedExportsObsolete(tx, each) ? [each.Datacenter] : []))
  return { missing: [...wanted.values()], unused, staleTags, obsoleteExports, overLimit }
}

const hasChanges = ({ missing, unused, staleTags, obsoleteExports }: PendingChanges): boolean =>
  missing.length + unused.length + staleTags.length + obsoleteExports.length > 0

/**
 * Returns the names that should have a virtual IP. `held` contains the names that currently have one. Both maps are
 * keyed by case-folded name.
 */
function namesWithAddresses(
  tx: ReadTx,
  here: string,
  held: ReadonlyMap<string, string>,
  { retained, nowMs }: Retention,
): { readonly wanted: Map<string, string>; readonly overLimit: readonly string[] } {
  const wanted = new Map<string, string>()
  const want = (names: readonly string[]) => {
    for (const name of names) wanted.set(foldCase(name), name)
  }
  want(listMeshServiceNames(tx))
  const records = kubernetesServicesByMeshName(tx)
  const configured = [
    ...PER_SERVICE_KINDS.flatMap((kind) =>
      configEntrySourceForReads(tx)
        .all(kind)
        .map(({ Name }) => Name),
    ),
    ...routeParentNames(tx),
  ].filter((name) => name !== '' && !isWildcardName(name))
  const withoutInstances = new Set(configured.map(foldCase).filter((key) => !wanted.has(key)))
  want(configured)
  want(namesOfOtherDatacenters(tx, here))
  want(namesOfAbsentMembers(tx, held))
  want(retained.imports.select(tx, [...held.keys()], nowMs))
  want(tx.reservedVirtualIps()?.IdleServices?.filter((name) => held.has(foldCase(name))) ?? [])
  want([...held].flatMap(([key, name]) => (!wanted.has(key) && tx.services.named(name).length > 0 ? [name] : [])))

  const listed = new Set([...records].flatMap(([service, own]) => podUpstreamIds(service, own)))
  const unused = [...held.keys()].filter(
    (key) =>
      !wanted.has(key) && !listed.has(key) && ['', CLUSTER_SET_DOMAIN].includes(parseUpstreamId(key, '').datacenter),
  )
  const kept = retained.update(unused, withoutInstances, records, nowMs)
  // A KubernetesService's ports and pods get virtual IPs only while the service itself has a virtual IP.
  const isKnown = (service: string) => wanted.has(service) || kept.has(service)
  const known = [...records].flatMap(([service, own]) => (isKnown(service) ? [own] : []))
  const hosts = selectPodsForVirtualIps(known.flatMap(recordsWithHosts), (name) => held.has(foldCase(name)))
  want([...kept].filter((key) => isServiceImportVirtualIpName(key) || isKnown(parseUpstreamId(key, '').service)))
  want([...known.flat().flatMap(namedPortUpstreamIds), ...hosts.names])
  return { wanted, overLimit: hosts.overLimit }
}

const podUpstreamIds = (service: string, records: readonly KubernetesService[]): readonly string[] =>
  recordsWithHosts(records).flatMap(({ Hosts }) =>
    (Hosts ?? []).map((host) => joinServiceAndPodHostName(service, host)),
  )

const routeParentNames = (tx: ReadTx): readonly string[] =>
  tx.kubernetesRoutes
    .all()
    .flatMap(({ Services }) => Services ?? [])
    .flatMap(({ Service, ClusterSet }) =>
      !ClusterSet && tx.kubernetesServices.inAllClusters(Service).length > 0 ? Service : [],
    )

const namesOfOtherDatacenters = (tx: ReadTx, here: string): readonly string[] => [
  ...tx.federationStates.all().flatMap((state) => (state.Datacenter === here ? [] : remoteNames(tx, state, here))),
  ...serviceImportVirtualIpNames(tx, here),
]

/** Reads the inputs of pendingChanges() that do not belong to one local service. */
const readSharedInputs = (tx: ReadTx, here: string): unknown => [
  namesOfOtherDatacenters(tx, here),
  readImportVirtualIpNames(tx),
  routeParentNames(tx),
  listLinkedServiceNames(tx),
  tx.federationEntries.ofKind('terminating-gateway'),
  tx.federationStates.all().map(({ Datacenter }) => Datacenter),
  activeFederationMembers(tx.federationTrust()).map(({ Datacenter }) => Datacenter),
  tx.absentExports().map((each) => areRetainedExportsObsolete(tx, each)),
]

/**
 * Whether a local service is sure to leave pendingChanges() nothing to do or to remember. That holds after most changes,
 * because a registration allocates its own virtual IPs.
 */
function isSettled(tx: ReadTx, service: string, retained: VirtualIpRetention): boolean {
  const held = tx.virtualAddresses
    .ofService(service)
    .flatMap(({ Service }) => (parseUpstreamId(Service, '').datacenter === '' ? foldCase(Service) : []))
  const instances = [...tx.services.connectFor(service), ...tx.services.named(service)]
  if (instances.some((each) => withVirtualIpTags(tx, each.service) !== each.service)) return false
  const registered = meshNamesOfService(tx, service)
  if (registered.length === 0)
    return held.length === 0 && !PER_SERVICE_KINDS.some((kind) => configEntrySourceForReads(tx).get(kind, service))
  const records = tx.kubernetesServices.inAllClusters(service)
  const hosts = podUpstreamIds(service, records)
  const wanted = new Set([...registered, ...records.flatMap(namedPortUpstreamIds), ...hosts].map(foldCase))
  return wanted.size === held.length && held.every((name) => wanted.has(name) && !retained.tracks(name))
}

/**
 * Returns the allocated names that belong to member datacenters with no current federation state. Such a datacenter may
 * just be restarting, so its virtual IPs are kept. Reassigning one would send clients that have cached the address to a
 * different service.
 */
function namesOfAbsentMembers(tx: ReadTx, held: ReadonlyMap<string, string>): readonly string[] {
  const members = activeFederationMembers(tx.federationTrust()).map(({ Datacenter }) => Datacenter)
  const absent = new Set(members.filter((name) => tx.federationStates.get(name) === undefined))
  if (absent.size === 0) return []
  return [...held].flatMap(([key, name]) => (absent.has(parseUpstreamId(key, '').datacenter) ? [name] : []))
}

/** Returns the upstream IDs of another datacenter's services, named ports and pods. */
function remoteNames(tx: ReadTx, state: FederationState, here: string): readonly string[] {
  const idOf = (name: string) => upstreamId(name, state.Datacenter, here)
  const { kubernetes, names } = readRemoteServices(tx, state)
  const hosts = [...kubernetes.values()].flatMap(({ Service, Hosts }) =>
    (Hosts ?? []).map((host) => joinServiceAndPodHostName(Service, host)),
  )
  return [...names.values(), ...hosts.slice(0, MAX_POD_VIRTUAL_IPS)].map(idOf)
}

/**
 * Returns the names that clients can dial to reach an instance: the name of the instance's service, and that service's
 * named ports.
 */
function namesOf(service: NodeService): readonly string[] {
  const name = logicalServiceName(service)
  return name === '' ? [] : [name, ...namedPorts(service).map(({ Name }) => joinServiceAndPortName(name, Name))]
}

/**
 * Returns the names reachable in this datacenter's mesh: services with sidecars and their named ports, connect-native
 * services, and services behind terminating gateways.
 */
export function listMeshServiceNames(tx: ReadTx): readonly string[] {
  const called = tx.services.ofMesh().filter(acceptsMeshTraffic).flatMap(namesOf)
  return [...called, ...listLinkedServiceNames(tx)]
}

/** Returns the services behind terminating gateways. */
export const listLinkedServiceNames = (tx: ReadTx): readonly string[] =>
  tx.federationEntries
    .ofKind('terminating-gateway')
    .flatMap(({ Name }) => listGatewayLinks(tx, Name))
    .flatMap(({ Service }) => Service.Name || [])

/** Returns the names that one service's sidecars and Connect-native instances add to listMeshServiceNames(). */
export const meshNamesOfService = (tx: ReadTx, name: string): readonly string[] =>
  tx.services.connectFor(name).flatMap(({ service }) => namesOf(service))

/** Allocates and releases one batch of virtual IPs. @returns whether there was anything to do */
export async function assignVirtualIps(state: State, wallMs = 0): Promise<boolean> {
  return (await applyPendingChanges(state, { retained: new VirtualIpRetention(), nowMs: 0 }, wallMs)) === undefined
}

type Settled = Pick<PendingChanges, 'overLimit'> & { readonly inputs: StateReadResult<unknown> }

/**
 * Applies one batch of pending virtual IP changes. @returns the shared inputs that were read, if nothing was
 * pending; otherwise undefined
 * @throws NO_FREE_VIRTUAL_IP, after applying the other changes
 */
async function applyPendingChanges(state: State, retention: Retention, wallMs: number): Promise<Settled | undefined> {
  const look = () => state.read((tx) => pendingChanges(tx, state.datacenter, retention))
  const seen = look()
  // Catch up with the store before releasing virtual IPs. On a lagging server, an address may look unused although a
  // new registration needs it. The commit would not detect that registration, because a commit does not validate the
  // lists that were read.
  if (seen.value.unused.length > 0) await state.consistent()
  const { value: due } = seen.watch.fired ? look() : seen
  if (!hasChanges(due))
    return { inputs: state.read((tx) => readSharedInputs(tx, state.datacenter)), overLimit: due.overLimit }
  const { value: hasAllocated } = await state.write((tx) => {
    releaseVirtualIps(tx, due.unused.slice(0, BATCH_SIZE), wallMs)
    for (const each of due.obsoleteExports.length === 0 ? [] : tx.absentExports())
      if (areRetainedExportsObsolete(tx, each)) tx.deleteAbsentExports(each.Datacenter)
    // A registration may have allocated the address in the meantime.
    const missing = due.missing.slice(0, BATCH_SIZE).filter((name) => tx.virtualAddresses.get(name) === undefined)
    const isComplete = allocateVirtualIps(tx, missing)
    for (const { node, service } of due.staleTags.slice(0, BATCH_SIZE)) {
      const known = tx.services.get(node.Node, service.ID)
      if (known !== undefined) tx.putService(node.Node, withVirtualIpTags(tx, known))
    }
    return isComplete
  })
  if (!hasAllocated) throw endpointError('NO_FREE_VIRTUAL_IP', {})
  return undefined
}

/** Allocates any virtual IPs that an instance's service lacks, and returns the instance with its virtual IP tags. */
export function withAllocatedVirtualIps(tx: WriteTx, service: NodeService): NodeService {
  const names = acceptsMeshTraffic(service) ? namesOf(service) : []
  const missing = names.filter((name) => tx.virtualAddresses.get(name) === undefined)
  // If no address is free, the instance still registers, and the leader reports the shortage.
  allocateVirtualIps(tx, missing)
  return withVirtualIpTags(tx, service)
}

/**
 * Leader task that reconciles virtual IPs with the catalog and the config entries. It checks the services that have
 * changed, and reads the whole catalog only if one of them needs it. @returns a function that stops the task
 */
export function startVirtualIpReconciler(
  state: State,
  { clock, log, metrics }: { readonly clock: Clock; readonly log: Logger; readonly metrics: Metrics },
): () => void {
  let timer: Timer | undefined
  let release: Timer | undefined
  let unwatch = () => {}
  let isStopped = false
  let reported = ''
  let reportedPeers = ''
  /** Undefined while a complete pass is due. */
  let inputs: Settled['inputs'] | undefined
  const changed = new Set<string>()
  const retained = new VirtualIpRetention()
  const schedule = (ms = DEBOUNCE_MS) => {
    if (!isStopped) timer ??= clock.after(ms, start)
  }
  const needsPass = () => {
    const before = inputs
    if (inputs?.watch.fired) inputs = state.read((tx) => readSharedInputs(tx, state.datacenter))
    if (!before || !isDeepStrictEqual(before.value, inputs?.value)) return true
    if ((retained.nextReleaseMs ?? Infinity) <= clock.nowMs()) return true
    return state.read((tx) => [...changed].some((name) => !isSettled(tx, name, retained))).value
  }
  const report = (namespaces: string) => {
    if (namespaces !== '') metrics.count('hanse.catalog.limit_reached', 1, { limit: 'pod_virtual_ips' })
    if (namespaces !== '' && namespaces !== reported) {
      const limits = { perNamespace: MAX_POD_VIRTUAL_IPS_PER_NAMESPACE, perDatacenter: MAX_POD_VIRTUAL_IPS }
      log.warn('too many pods with host names, so some pods are not allocated a virtual IP', { namespaces, ...limits })
    }
    reported = namespaces
    const peers = retained.imports.overLimit.join(', ')
    if (peers !== '') metrics.count('hanse.catalog.limit_reached', 1, { limit: 'virtual_ips' })
    if (peers !== '' && peers !== reportedPeers)
      log.warn('too many imported services, so some get no virtual IP', { peers, perPeer: MAX_VIRTUAL_IPS_PER_PEER })
    reportedPeers = peers
  }
  const reconcile = async () => {
    if (needsPass()) inputs = undefined
    changed.clear()
    while (!isStopped && !inputs) {
      changed.clear()
      countRecomputation(metrics, 'virtual_ips')
      const settled = await applyPendingChanges(state, { retained, nowMs: clock.nowMs() }, clock.wallMs())
      inputs = settled?.inputs
      if (settled) report(settled.overLimit.join(', '))
    }
    unwatch()
    release?.cancel()
    if (isStopped || !inputs) return
    unwatch = inputs.watch.onFire(() => schedule())
    const { nextReleaseMs } = retained
    if (nextReleaseMs !== undefined) release = clock.after(Math.max(DEBOUNCE_MS, nextReleaseMs - clock.nowMs()), start)
  }
  let running = Promise.resolve()
  function start() {
    timer?.cancel()
    timer = undefined
    running = running.then(reconcile).catch((error: unknown) => {
      if (endpointError.is(error, 'NO_FREE_VIRTUAL_IP'))
        metrics.count('hanse.catalog.limit_reached', 1, { limit: 'virtual_ips' })
      log.warn('failed to allocate virtual IPs, retrying', { error: errorMessageOf(error) })
      inputs = undefined
      schedule(RETRY_MS)
    })
  }
  const unsubscribe = onServiceChanges(state, (names) => {
    if (!names) inputs = undefined
    for (const name of names ?? []) changed.add(name)
    schedule()
  })
  start()
  return () => {
    isStopped = true
    for (const each of [timer, release]) each?.cancel()
    unwatch()
    unsubscribe()
  }
}
