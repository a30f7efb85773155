/**
 * Follows the catalog by service name, so that a task over all services can repeat only those that have changed.
 */
import { foldCase } from '#base'
import { configEntryName, type NodeService } from '#codec'
import { parseUpstreamId } from '#mesh'
import type { State } from '#state'

type Changes<T> = readonly { readonly before: T | undefined; readonly after: T | undefined }[] | undefined

/**
 * Reports the case-folded names of the services whose instances, Kubernetes Services, virtual IPs or config entries have
 * changed, or undefined if any may have. Returns a function that unsubscribes.
 */
export function onServiceChanges(state: State, listener: (names: ReadonlySet<string> | undefined) => void): () => void {
  const report = <T>(changes: Changes<T>, namesOf: (record: T) => readonly string[]) => {
    const records = changes?.flatMap(({ before, after }) => [before, after]).filter((each) => each !== undefined)
    listener(records && new Set(records.flatMap(namesOf).filter(Boolean).map(foldCase)))
  }
  const subscriptions = [
    state.onChanges('services', (all) => report(all, (each) => [each.Service, each.Proxy.DestinationServiceName])),
    state.onChanges('kubernetesServices', (all) => report(all, (each) => [each.Service])),
    state.onChanges('virtualAddresses', (all) => report(all, (each) => [parseUpstreamId(each.Service, '').service])),
    state.onChanges('localEntries', (all) => report(all, (each) => [configEntryName(each.Entry)])),
    state.onChanges('configEntries', (all) => report(all, (each) => [configEntryName(each)])),
  ]
  return () => {
    for (const unsubscribe of subscriptions) unsubscribe()
  }
}

/** The distinct names that a function gives the proxies, gateways and Connect-native instances of the catalog. */
export class MeshInstanceNames {
  readonly #counts = new Map<string, number>()
  readonly #nameOf: (instance: NodeService) => string
  /** Stops following the catalog. */
  readonly end: () => void

  /**
   * @param nameOf - returns an empty string for an instance that does not count
   * @param onChange - called for a name that may have appeared or disappeared
   */
  constructor(state: State, nameOf: (instance: NodeService) => string, onChange: (name: string) => void) {
    this.#nameOf = nameOf
    this.#load(state)
    this.end = state.onChanges('services', (changes) => {
      const changed = changes?.flatMap(({ before, after }) => [...this.#count(after, 1), ...this.#count(before, -1)])
      for (const name of changed ?? [...this.#counts.keys(), ...this.#load(state)]) onChange(name)
    })
  }

  /** The number of instances of each name. */
  get counts(): ReadonlyMap<string, number> {
    return this.#counts
  }

  #load(state: State): readonly string[] {
    this.#counts.clear()
    return state.read((tx) => tx.services.ofMesh()).value.flatMap((each) => this.#count(each, 1))
  }

  /** Returns the instance's name if it is the first or the last with that name. */
  #count(instance: NodeService | undefined, by: number): readonly string[] {
    const name = instance && (instance.Kind !== '' || instance.Connect.Native) ? this.#nameOf(instance) : ''
    if (name === '') return []
    const before = this.#counts.get(name) ?? 0
    if (before + by === 0) this.#counts.delete(name)
    else this.#counts.set(name, before + by)
    return before === 0 || before + by === 0 ? [name] : []
  }
}
