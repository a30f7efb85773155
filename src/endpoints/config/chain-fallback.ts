/**
 * Keeps a service routable when a change of the federation's entries no longer fits the local ones. The local defaults stay
 * as long as possible, because the service's own sidecars use them.
 */
import type { ConfigEntryKind } from '#codec'
import { type ConfigEntrySource, type EntryLayers, L7_KINDS, meshError } from '#mesh'
import type { ReadTx } from '#state'
import { configEntrySourceForReads, entryLayersOf } from './entry-source.ts'
import { kubernetesPortsIn } from './kubernetes-ports.ts'

export const isRoutingKind = (kind: ConfigEntryKind): boolean => L7_KINDS.has(kind) || kind === 'service-resolver'

/** Returns the result for the first source that gives a valid chain. @throws the first error if none does */
export function firstValidChain<T>(sources: Iterable<ConfigEntrySource>, compile: (source: ConfigEntrySource) => T): T {
  const errors: unknown[] = []
  for (const source of sources) {
    try {
      return compile(source)
    } catch (error) {
      if (!meshError.is(error, 'CHAIN_INVALID')) throw error
      errors.push(error)
    }
  }
  throw errors[0]
}

/** Yields the sources in which all of a service's local entries apply: then without the federation's routers and splitters. */
export function* sourcesWithLocalEntries(layers: EntryLayers, effective: ConfigEntrySource, service: string) {
  yield effective
  const isLocal = (kind: ConfigEntryKind, name: string) =>
    layers.local.get(kind, name).some((each) => !each.WithdrawnMs)
  if (
    !isLocal('service-defaults', service) &&
    !isLocal('proxy-defaults', 'global') &&
    !isLocal('service-resolver', service)
  )
    return
  const get: ConfigEntrySource['get'] = (kind, name) =>
    L7_KINDS.has(kind) && !isLocal(kind, name) ? undefined : effective.get(kind, name)
  yield { ...effective, get }
}

/** Compiles a service's chain from the entries that this datacenter applies, or else with the federation's routing. */
export function compileWithFallback<T>(tx: ReadTx, service: string, compile: (source: ConfigEntrySource) => T): T {
  const layers = entryLayersOf(tx)
  const effective = { ...configEntrySourceForReads(tx), kubernetes: kubernetesPortsIn(tx) }
  function* sources(): Generator<ConfigEntrySource> {
    yield* sourcesWithLocalEntries(layers, effective, service)
    // A tombstone may hide the defaults that give the federation's routing its protocol.
    const get: ConfigEntrySource['get'] = (kind, name) =>
      (isRoutingKind(kind) ? undefined : effective.get(kind, name)) ?? layers.replicas.get(kind, name)
    yield { ...effective, get }
    // The federation's routing may lead to a service whose local protocol differs.
    yield { ...layers.replicas, kubernetes: effective.kubernetes }
  }
  return firstValidChain(sources(), compile)
}
