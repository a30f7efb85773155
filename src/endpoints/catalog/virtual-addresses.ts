/**
 * Virtual addresses: one for each service of the mesh, and for each of its named ports, from 240.0.0.1 on. Clients whose connections are redirected into the mesh
 * call a service by it.
 *
 * A service gets one with its first sidecar; the leader gives out those for config entries and for the services of other
 * datacenters, and takes back what nothing is registered or configured for any more. Each datacenter has its own for all of them:
 * an address that another one gave out means another service here.
 */
import { type Clock, foldCase, type Logger, messageOf, type Timer } from '#base'
import { type NodeService, ServiceSpecificRequest, string, VirtualAddress } from '#codec'
import { calledName, namedPorts, parseUpstreamId, upstreamId } from '#mesh'
import type { ReadTx, ServiceInstance, State, Watch, WriteTx } from '#state'
import { callOperation } from '../operation.ts'
import { requireServiceRead } from '../visible.ts'
import { linksOf } from './gateway-links.ts'
import { serviceBehind } from './service-topology.ts'
import { isCalledInMesh, withVirtualAddresses } from './virtual-address-tags.ts'

const FIRST = 0xf000_0001
const LAST = 0xffff_fffd
/** Addresses that one transaction gives out or takes back, and instances that it shows them on. */
const PER_COMMIT = 64
/** Changes of the catalog that come together are looked at together. */
const SETTLE_MS = 1_000
const RETRY_MS = 5_000
/** Kinds of entries that are about one service each. */
const ABOUT_SERVICES = [
  'service-defaults',
  'service-intentions',
  'service-resolver',
  'service-router',
  'service-splitter',
] as const

/** The virtual address of a service, or of an upstream's ID; empty for one that has none. */
export const virtualIpForService = callOperation({
  name: 'Catalog.VirtualIPForService',
  args: ServiceSpecificRequest,
  reply: string,
  scope: 'datacenter',
  authorize: (args, rights) =>
    requireServiceRead({ ...args, ServiceName: parseUpstreamId(args.ServiceName, '').service }, rights),
  run: async ({ state }, { ServiceName }) =>
    state.read((tx) => tx.virtualAddresses.get(ServiceName)?.Address ?? '').value,
})

interface Due {
  /** Names that are to get an address. */
  readonly missing: readonly string[]
  /** Names whose address is free again. */
  readonly unused: readonly string[]
  /** Instances that do not show the addresses that they are to show. */
  readonly untold: readonly ServiceInstance[]
}

function dueIn(tx: ReadTx, datacenter: string): Due {
  const wanted = new Map(namesWithAddresses(tx, datacenter).map((name) => [foldCase(name), name]))
  const held = tx.virtualAddresses.all().map(({ Service }) => Service)
  const unused = held.filter((name) => !wanted.has(foldCase(name)) && tx.services.named(name).length === 0)
  for (const name of held) wanted.delete(foldCase(name))
  const isUntold = (service: NodeService) => withVirtualAddresses(tx, service) !== service
  // Mostly there are none: their nodes are looked up only where there are.
  const untold = tx.services.ofMesh().some(isUntold) ? tx.services.all().filter(({ service }) => isUntold(service)) : []
  return { missing: [...wanted.values()], unused, untold }
}

const isDue = ({ missing, unused, untold }: Due): boolean => missing.length + unused.length + untold.length > 0

function namesWithAddresses(tx: ReadTx, here: string): readonly string[] {
  const configured = ABOUT_SERVICES.flatMap((kind) => tx.configEntries.ofKind(kind).map(({ Name }) => Name))
  const elsewhere = tx.federationStates
    .all()
    .flatMap(({ Datacenter, Services }) =>
      Datacenter === here ? [] : (Services ?? []).map((name) => upstreamId(name, Datacenter, here)),
    )
  return [...servicesInMesh(tx), ...configured.filter((name) => name !== '' && name !== '*'), ...elsewhere]
}

/** What is called through an instance: a service, and its named ports. */
function namesOf(service: NodeService): readonly string[] {
  const name = serviceBehind(service)
  return name === '' ? [] : [name, ...namedPorts(service).map(({ Name }) => calledName(name, Name))]
}

/**
 * What is called in this datacenter's mesh: services with sidecars, with their named ports, native ones, and those behind terminating
 * gateways.
 */
export function servicesInMesh(tx: ReadTx): readonly string[] {
  const called = tx.services.ofMesh().filter(isCalledInMesh).flatMap(namesOf)
  const linked = tx.configEntries.ofKind('terminating-gateway').flatMap(({ Name }) => linksOf(tx, Name))
  return [...called, ...linked.map(({ Service }) => Service.Name)].filter((name) => name !== '')
}

/** Gives out and takes back what is due, up to a limit. @returns whether anything was */
export async function assignVirtualAddresses(state: State): Promise<boolean> {
  return (await assignDue(state)) === undefined
}

/** @returns the watch of a reading in which nothing was due */
async function assignDue(state: State): Promise<Watch | undefined> {
  const look = () => state.read((tx) => dueIn(tx, state.datacenter))
  const seen = look()
  // An address may only seem unused: the lists that say so are no conditions of the commit.
  if (seen.value.unused.length > 0) await state.consistent()
  const { value: due, watch } = seen.watch.fired ? look() : seen
  if (!isDue(due)) return watch
  await state.write((tx) => {
    for (const name of due.unused.slice(0, PER_COMMIT)) tx.deleteVirtualAddress(name)
    // A registration may have given one its address since.
    const missing = due.missing.slice(0, PER_COMMIT).filter((name) => tx.virtualAddresses.get(name) === undefined)
    giveOut(tx, missing)
    for (const { node, service } of due.untold.slice(0, PER_COMMIT)) {
      const known = tx.services.get(node.Node, service.ID)
      if (known !== undefined) tx.putService(node.Node, withVirtualAddresses(tx, known))
    }
  })
  return undefined
}

/** An instance as the catalog is to have it: the service that is called through it has an address from now on. */
export function addressedInstance(tx: WriteTx, service: NodeService): NodeService {
  const names = isCalledInMesh(service) ? namesOf(service) : []
  const missing = names.filter((name) => tx.virtualAddresses.get(name) === undefined)
  if (missing.length > 0) giveOut(tx, missing)
  return withVirtualAddresses(tx, service)
}

function giveOut(tx: WriteTx, names: readonly string[]): void {
  const free = freeAddresses(new Set(tx.virtualAddresses.all().map(({ Address }) => Address)))
  for (const Service of names) {
    const { value: Address } = free.next()
    if (Address !== undefined) tx.putVirtualAddress(VirtualAddress.of({ Service, Address }))
  }
}

function* freeAddresses(used: ReadonlySet<string>): Generator<string, undefined> {
  for (let number = FIRST; number <= LAST; number++) {
    const address = [24, 16, 8, 0].map((shift) => (number >>> shift) & 255).join('.')
    if (!used.has(address)) yield address
  }
  return undefined
}

/** The leader's duty: keeps addresses true to the catalog and the config entries. @returns what stops it */
export function keepVirtualAddresses(
  state: State,
  { clock, log }: { readonly clock: Clock; readonly log: Logger },
): () => void {
  let timer: Timer | undefined
  let cancel = () => {}
  let isStopped = false
  const later = (ms: number) => {
    if (!isStopped) timer = clock.after(ms, () => void look())
  }
  const look = async () => {
    try {
      let watch: Watch | undefined
      while (!isStopped && watch === undefined) watch = await assignDue(state)
      if (watch?.fired) later(SETTLE_MS)
      else if (watch) cancel = watch.onFire(() => later(SETTLE_MS))
      if (isStopped) cancel()
    } catch (error) {
      log.warn('virtual addresses could not be given out, trying again', { error: messageOf(error) })
      later(RETRY_MS)
    }
  }
  void look()
  return () => {
    isStopped = true
    timer?.cancel()
    cancel()
  }
}
