/**
 * Watches where a pod's sidecar accepts plaintext because of audit mode or a port exception.
 */
import { isIP } from 'node:net'
import { isDeepStrictEqual } from 'node:util'
import { canonicalHost, foldCase, type Timer } from '#base'
import type { NamespacePolicy, NodeService } from '#codec'
import { currentPodSidecars, readSidecarPolicy } from '#endpoints'
import { additionalProxyIds, type PlaintextAccess, sidecarPodNamespace } from '#mesh'
import type { ReadTx } from '#state'
import type { ProxyWatchDependencies } from './dependencies.ts'
import type { WatchFactory } from './watch-factory.ts'
import { StateWatch, type WatchHandle } from './watches.ts'

/** In a larger mesh, only the namespace's own pods are listed, because each change renders its sidecars again. */
const MAX_MESH_ADDRESSES = 1_000
/** Batches registrations, because each read visits all proxies in the catalog. */
const DEBOUNCE_MS = 200

/** Returns the IP addresses of a sidecar's pod. */
export const podAddressesOf = ({ Address, TaggedAddresses }: NodeService): string[] =>
  [Address, TaggedAddresses?.['dual_stack']?.Address ?? ''].filter(isIP).map(canonicalHost)

/** Lists one registration for each pod with a shared sidecar: the one with its identity. Writing it needs `mesh:write`. */
export const listPodSidecars = (tx: ReadTx): readonly NodeService[] =>
  currentPodSidecars(tx).flatMap(({ sidecar }) => (additionalProxyIds(sidecar) === undefined ? [] : sidecar))

type MeshPods = Pick<PlaintextAccess, 'MeshAddresses' | 'Identities'>

function readMeshAddresses(tx: ReadTx, namespace: string): MeshPods {
  const all = listPodSidecars(tx).filter((each) => each.Proxy.Mode === 'transparent')
  const own = all.filter((each) => sidecarPodNamespace(each) === namespace)
  const listed = all.length > MAX_MESH_ADDRESSES ? own : all
  return {
    MeshAddresses: [...new Set(listed.slice(0, MAX_MESH_ADDRESSES).flatMap(podAddressesOf))].sort(),
    Identities: [...new Set(own.map((each) => foldCase(each.Proxy.DestinationServiceName)))].sort(),
  }
}

/** The addresses of the mesh's pods, shared by the sidecars of one namespace. */
class MeshAddressesWatch implements WatchHandle {
  current: MeshPods
  readonly #watch: StateWatch<MeshPods>
  #timer: Timer | undefined

  constructor({ state, clock }: ProxyWatchDependencies, namespace: string, onChange: () => void) {
    const read = () => this.#watch.get([], (tx) => readMeshAddresses(tx, namespace))
    this.#watch = new StateWatch(state, () => {
      this.#timer = clock.after(DEBOUNCE_MS, () => {
        if (isDeepStrictEqual(read(), this.current)) return
        this.current = read()
        onChange()
      })
    })
    this.current = read()
  }

  end(): void {
    this.#timer?.cancel()
    this.#watch.end()
  }
}

/** The watches for one sidecar. */
export class PlaintextWatch implements WatchHandle {
  readonly #factory: WatchFactory
  readonly #policy: StateWatch<NamespacePolicy | undefined>
  #mesh: (WatchHandle & { readonly part: MeshAddressesWatch }) | undefined
  #access: PlaintextAccess | undefined

  constructor(factory: WatchFactory) {
    this.#factory = factory
    this.#policy = factory.stateWatch()
  }

  /** Returns the same object until its content changes; undefined if the sidecar accepts no plaintext. */
  get(proxy: NodeService, additional: readonly NodeService[]): PlaintextAccess | undefined {
    const policy = this.#policy.get([proxy], (tx) => readSidecarPolicy(tx, proxy))
    const before = this.#mesh
    this.#mesh = policy?.Audit ? this.#watchMesh(policy.Namespace) : undefined
    before?.end()
    if (!policy) return undefined
    const names = [proxy, ...additional].map((each) => foldCase(each.Proxy.DestinationServiceName))
    const ports = (policy.Exceptions ?? []).flatMap(({ Service, Port }) =>
      names.includes(foldCase(Service)) ? Port : [],
    )
    const access = {
      Audit: policy.Audit,
      Ports: [...new Set(ports)],
      Addresses: podAddressesOf(proxy),
      ...(this.#mesh?.part.current ?? { MeshAddresses: [], Identities: [] }),
    }
    if (!isDeepStrictEqual(access, this.#access)) this.#access = access
    return policy.Audit || ports.length > 0 ? this.#access : undefined
  }

  #watchMesh(namespace: string) {
    const make = (onChange: () => void) => new MeshAddressesWatch(this.#factory.dependencies, namespace, onChange)
    return this.#factory.serverWatch(`mesh addresses for ${namespace}`, make)
  }

  end(): void {
    this.#policy.end()
    this.#mesh?.end()
  }
}
