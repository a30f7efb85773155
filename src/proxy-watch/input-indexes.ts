/**
 * Tells when a proxy's inputs last changed, without building its config. The indexes are stored with the data, so they
 * cover changes from before this server started. They only order work, and may omit an input.
 */
import { foldCase, matchingIntentionPatterns } from '#base'
import type { NodeService } from '#codec'
import { configEntrySourceForReads, readSidecarIntentions } from '#endpoints'
import { defaultProxyMode } from '#mesh'
import type { ReadTx } from '#state'
import type { AuthorizedProxy } from './additional-proxies.ts'
import { useCallIndex } from './call-index.ts'
import type { OnChange, WatchRef } from './shared-watches.ts'
import type { WatchFactory } from './watch-factory.ts'
import type { WatchHandle } from './watches.ts'

const UPSTREAM_KINDS = [
  'service-intentions',
  'service-defaults',
  'service-router',
  'service-splitter',
  'service-resolver',
] as const

/** The indexes of the last changes. Each is computed when it is first read, and again after a change. */
export interface InputIndexes extends WatchHandle {
  /** Identifies the proxy. */
  readonly key: string
  /** The state's index when the watch began. */
  readonly connected: number
  /** The last write of an intention. */
  readonly intentions: { readonly value: number }
  /**
   * Also covers deleted intentions, audit mode and the service's defaults. Tombstones share slots, so the deletion of
   * anything else can raise it.
   */
  readonly inbound: { readonly value: number }
  readonly upstreams: { readonly value: number }
  /** Sets the function that is called when an index that has been read may have changed. */
  onChange(listener: () => void): void
}

/** Computes an index. It passes each watch that it starts to `keep`, and those call `outdate` after a change. */
type Compute = (keep: <T extends WatchHandle>(watch: T) => T, outdate: OnChange) => number

/** An index that is computed on demand, and stays cached until one of its watches fires. */
class LazyIndex implements WatchHandle {
  readonly #compute: Compute
  readonly #onChange: OnChange | undefined
  #watches: WatchHandle[] = []
  #value: number | undefined

  constructor(compute: Compute, onChange?: OnChange) {
    this.#compute = compute
    this.#onChange = onChange
  }

  get value(): number {
    return this.#value ?? this.#refresh()
  }

  end(): void {
    for (const watch of this.#watches.splice(0)) watch.end()
  }

  #refresh(): number {
    const earlier = this.#watches.splice(0)
    const keep = <T extends WatchHandle>(watch: T) => {
      this.#watches.push(watch)
      return watch
    }
    try {
      this.#value = this.#compute(keep, () => {
        if (this.#value === undefined) return
        this.#value = undefined
        this.#onChange?.()
      })
    } catch {
      // The build of the proxy's config meets the same error, and reports it.
      this.#value = 0
    }
    // Only now, so that shared watches that are still needed keep their values.
    for (const watch of earlier) watch.end()
    return this.#value
  }
}

const highest = (indexes: readonly number[]) => indexes.reduce((a, b) => Math.max(a, b), 0)

/** Returns a computation that all proxies of a server share. */
const shared =
  (factory: WatchFactory, key: string, compute: Compute): Compute =>
  (keep, outdate) => {
    const make = (onChange: OnChange) => new LazyIndex(compute, onChange)
    return keep<WatchRef<LazyIndex>>(factory.withOnChange(outdate).serverWatch(`index of ${key}`, make)).part.value
  }

/** Watches a query. The result is the index that it returns, or else that of everything that it has read. */
const queried =
  ({ dependencies }: WatchFactory, query: (tx: ReadTx) => number | undefined): Compute =>
  (keep, outdate) => {
    const { value, index, watch } = dependencies.state.read(query)
    keep({ end: watch.onFire(outdate) })
    return value ?? index
  }

const highestOf =
  (parts: readonly Compute[]): Compute =>
  (keep, outdate) =>
    highest(parts.map((part) => part(keep, outdate)))

function readIntentions(tx: ReadTx, destination: string): number {
  const federated = tx.federationEntries.get('service-intentions', destination) ?? []
  const blocks = tx.intentionBlocks.all().filter(({ DestinationName }) => foldCase(DestinationName) === destination)
  const records = [federated, tx.localEntries.get('service-intentions', destination), blocks].flat()
  return highest(records.map(({ ModifyIndex }) => ModifyIndex))
}

function readInbound(tx: ReadTx, sidecar: NodeService): undefined {
  readSidecarIntentions(tx, sidecar, false)
  tx.intentionBlocks.all()
}

function inboundOf(factory: WatchFactory, sidecar: NodeService): Compute[] {
  const name = sidecar.Proxy.DestinationServiceName
  const defaults = queried(factory, (tx) => void configEntrySourceForReads(tx).get('service-defaults', name))
  return [queried(factory, (tx) => readInbound(tx, sidecar)), shared(factory, `defaults ${foldCase(name)}`, defaults)]
}

function readUpstream(tx: ReadTx, name: string): undefined {
  tx.instances(name, { connect: true })
  tx.federatedServices.endpointsOf(name)
  tx.kubernetesRoutes.ofService(name)
  for (const kind of UPSTREAM_KINDS) configEntrySourceForReads(tx).get(kind, name)
}

function upstream(factory: WatchFactory, name: string): Compute {
  const query = queried(factory, (tx) => readUpstream(tx, name))
  return shared(factory, `upstream ${foldCase(name)}`, query)
}

/** Callers with the same list share its index, so allow-all costs nothing for a pair of services. */
const callableBy = (factory: WatchFactory, caller: string): Compute =>
  shared(factory, `upstreams of ${caller}`, (keep, outdate) => {
    const index = keep(useCallIndex(factory)).part
    const { id, services } = keep(index.callableBy(caller)).part
    keep(index.subscribe(caller, outdate))
    const all: Compute = (...watching) => highestOf(services.map(({ name }) => upstream(factory, name)))(...watching)
    return shared(factory, `list ${id}`, all)(keep, outdate)
  })

function upstreamsOf(factory: WatchFactory, { Proxy: proxy }: NodeService): Compute[] {
  const { Mode, DestinationServiceName: name } = proxy
  const isTransparent = queried(factory, (tx) =>
    Number((Mode || defaultProxyMode(configEntrySourceForReads(tx), name)) === 'transparent'),
  )
  const implicit: Compute = (...watching) => isTransparent(...watching) && callableBy(factory, name)(...watching)
  return [implicit, ...(proxy.Upstreams ?? []).map(({ DestinationName }) => upstream(factory, DestinationName))]
}

/** Starts to watch a proxy's inputs. A gateway has many, and there are few gateways, so it always counts as changed. */
export function watchInputIndexes(factory: WatchFactory, { node, service, additional }: AuthorizedProxy): InputIndexes {
  const connected = factory.dependencies.state.index
  const isSidecar = service.Kind === 'connect-proxy'
  let notify: (() => void) | undefined
  const indexOf = (ofGateway: number, partsOf: (sidecar: NodeService) => Compute | Compute[]) =>
    new LazyIndex(
      (...watching) => (isSidecar ? highestOf([service, ...additional].flatMap(partsOf))(...watching) : ofGateway),
      () => notify?.(),
    )
  const indexes = {
    intentions: indexOf(0, ({ Proxy: proxy }) =>
      matchingIntentionPatterns(proxy.DestinationServiceName).map((name) => {
        const query = queried(factory, (tx) => readIntentions(tx, name))
        return shared(factory, `intentions ${name}`, query)
      }),
    ),
    inbound: indexOf(connected, (sidecar) => inboundOf(factory, sidecar)),
    upstreams: indexOf(connected, (sidecar) => upstreamsOf(factory, sidecar)),
  }
  const end = () => {
    for (const index of Object.values(indexes)) index.end()
  }
  const onChange = (listener: () => void) => {
    notify = listener
  }
  return { ...indexes, key: JSON.stringify([node.Node, service.ID]), connected, onChange, end }
}
