/**
 * Finds out who opened a logged plaintext connection (plaintext.ts). That must happen when the entry arrives, because
 * pods come and go, and their addresses are reused.
 */
import { BoundedMap, type Clock, canonicalHost, intentionNamespace } from '#base'
import type { NodeService, OutsideCaller } from '#codec'
import { isCallingIdentity, podSidecarsAt } from '#endpoints'
import { namedPorts } from '#mesh'
import type { ReadTx, State, StateReadResult } from '#state'
import type { OutsideCallerSample } from '#traffic'
import type { PlaintextConnection } from './log-entries.ts'

/** How long an address keeps its meaning after its pod is gone, because Envoy buffers its log. */
const LATE_ENTRY_MS = 15_000
/** How long connections are remembered without an entry. Envoy logs an open one every 30 seconds, and can lose entries. */
const SILENT_CONNECTION_MS = 600_000
const MAX_RECENT_ADDRESSES = 10_000

type Origin = Pick<OutsideCaller, 'Origin' | 'Caller'>
type Owner = Origin & { readonly joinedNamespace?: string }
const OUTSIDE: Origin = { Origin: 'outside', Caller: '' }

function readJoiningPods(tx: ReadTx): ReadonlyMap<string, Owner> {
  const owners = new Map<string, Owner>()
  for (const { Namespace, JoiningPods } of tx.namespacePolicies.all()) {
    const owner = { Origin: 'joining', Caller: '', joinedNamespace: Namespace }
    for (const address of (JoiningPods ?? []).flatMap(({ Addresses }) => Addresses ?? []))
      owners.set(canonicalHost(address), owner)
  }
  return owners
}

/** Converts plaintext connections to samples for the traffic store. */
export class PlaintextCallerResolver {
  readonly #state: State
  readonly #clock: Clock
  readonly #recent = new BoundedMap<string, { owner: Owner; seenMs: number }>({ maxEntries: MAX_RECENT_ADDRESSES })
  /** The pod that last connected from an address to a service's port. */
  readonly #openers: BoundedMap<string, Owner>
  #owners: StateReadResult<ReadonlyMap<string, Owner>> | undefined

  constructor(state: State, clock: Clock) {
    this.#state = state
    this.#clock = clock
    this.#openers = new BoundedMap({ maxEntries: MAX_RECENT_ADDRESSES, maxIdle: { ms: SILENT_CONNECTION_MS, clock } })
  }

  /** @param sidecars - the registrations of the called pod, starting with its identity */
  sampleOf(
    { source, port: Port, isNew, isRefused }: PlaintextConnection,
    sidecars: readonly NodeService[],
  ): OutsideCallerSample {
    const nameOf = (each: NodeService) => each.Proxy.DestinationServiceName
    const [Service = ''] = sidecars.map(nameOf)
    const servesPort = (each: NodeService) =>
      each.Proxy.LocalServicePort === Port || namedPorts(each).some((named) => named.Port === Port)
    const Address = canonicalHost(source)
    const owner = isRefused ? this.#ownerOf(Address) : this.#openerOf(Address, `${Service}:${Port}`, isNew)
    const { joinedNamespace, ...origin } = owner
    // Another namespace restarts its pods on its own schedule.
    const isForeign = joinedNamespace !== undefined && joinedNamespace !== intentionNamespace(Service)
    const PortServices = sidecars.filter(servesPort).map(nameOf)
    return {
      Service,
      Port,
      PortServices,
      Address,
      ...(isForeign ? OUTSIDE : origin),
      Connections: Number(isNew),
      IsRefused: isRefused,
    }
  }

  /** An open connection keeps its caller, because Envoy goes on logging it if the caller's pod vanishes without a FIN. */
  #openerOf(address: string, destination: string, isNew: boolean): Owner {
    const key = `${address} ${destination}`
    const current = this.#ownerOf(address)
    const owner = isNew ? current : (this.#openers.get(key) ?? current)
    if (owner === OUTSIDE) this.#openers.delete(key)
    else this.#openers.set(key, owner)
    return owner
  }

  #ownerOf(address: string): Owner {
    if (!this.#owners || this.#owners.watch.fired) this.#owners = this.#state.read(readJoiningPods)
    const sidecar = this.#state.read((tx) => podSidecarsAt(tx, address)).value.find(isCallingIdentity)
    const owner = sidecar
      ? { Origin: 'mesh', Caller: sidecar.Proxy.DestinationServiceName }
      : this.#owners.value.get(address)
    const nowMs = this.#clock.nowMs()
    if (owner) this.#recent.set(address, { owner, seenMs: nowMs })
    const recent = this.#recent.get(address)
    return recent && nowMs - recent.seenMs < LATE_ENTRY_MS ? recent.owner : OUTSIDE
  }
}
