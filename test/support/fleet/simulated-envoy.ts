/**
 * A simulated Envoy: the delta xDS client of a sidecar, without a data plane. It subscribes to what its resources
 * reference, ACKs everything, requests listeners once its clusters are warm, and reconnects with its resource versions.
 */
import { DELTA_ADS_METHOD_PATH } from '#xds'
import { type EnvoyClock, REAL_TIME } from './envoy-clock.ts'
import { GrpcStream, type GrpcTarget } from './grpc-stream.ts'
import { Fields, field, fieldOf, integerField } from './protobuf.ts'
import { KINDS, type Kind, type Resource, type ResourceName, type ResourcePool, TYPE_URLS } from './resource-pool.ts'

/** The backoff in the bootstrap of every release, to which Envoy applies full jitter. */
const BACKOFF_MS = { base: 500, max: 3_000 }

const structOf = (values: object) =>
  Object.entries(values).map(([key, value]) => field(1, field(1, key), field(2, field(3, String(value)))))

/** Envoy's version, and a list of extensions that is as long as the real one (50 kB). */
const BUILD = Buffer.concat([
  field(8, field(1, integerField(1, 1), integerField(2, 40)), field(2, ...structOf({ 'ssl.version': 'BoringSSL' }))),
  ...['extension_filters.cel', 'http_grpc', 'tcp_grpc'].map((name) =>
    field(9, field(1, `envoy.access_loggers.${name}`)),
  ),
  ...['lua', 'fault'].map((name) => field(9, field(1, `envoy.filters.http.${name}`))),
  ...Array.from({ length: 400 }, () => field(9, field(1, 'x'.repeat(120)))),
])

const isWildcard = (kind: Kind) => kind === 'clusters' || kind === 'listeners'

/** Counters that all Envoys of a fleet share. */
export class XdsTotals {
  responses = 0
  bytes = 0
  /** How often streams have closed, by reason. */
  readonly closed = new Map<string, number>()
}

export interface SimulatedEnvoyOptions {
  /** The `node` of the bootstrap. */
  readonly node: { readonly id: string; readonly metadata: object }
  readonly target: GrpcTarget
  readonly pool: ResourcePool
  readonly totals: XdsTotals
}

/** Envoy's state for one resource type. */
class Subscription {
  readonly resources = new Map<ResourceName, Resource>()
  /** The subscribed names, with the number of resources that reference each. */
  readonly watchers = new Map<ResourceName, number>()
  /** Changes that the server does not know yet. */
  readonly added = new Set<ResourceName>()
  readonly removed = new Set<ResourceName>()
  isRequested = false
  isAnswered = false

  get isWarm(): boolean {
    return this.resources.size >= this.watchers.size
  }
}

export class SimulatedEnvoy {
  readonly options: SimulatedEnvoyOptions
  responses = 0
  /** Why the last stream closed; empty once the next one is open. */
  closeReason = ''
  /** The total time without a server: from the end of each stream until the first response on a later one. */
  gapMs = 0
  #lostAtMs: number | undefined
  readonly #of = Object.fromEntries(KINDS.map((kind) => [kind, new Subscription()])) as Record<Kind, Subscription>
  #stream: GrpcStream | undefined
  #cancelRetry: (() => void) | undefined
  #backoffMs = BACKOFF_MS.base
  #wantsListeners = false

  /** @param held - resources that Envoy has from an earlier stream */
  constructor(options: SimulatedEnvoyOptions, held: readonly Resource[] = []) {
    this.options = options
    for (const resource of held) {
      resource.holders++
      this.#put(resource)
    }
    this.#wantsListeners = held.length > 0
    this.#connect()
  }

  /**
   * Whether a stream is open, and Envoy has clusters, listeners and all that they reference. Only the server knows whether
   * those are current, because it sends nothing to an Envoy that is.
   */
  get isReady(): boolean {
    return (
      this.closeReason === '' &&
      KINDS.every((kind) => (isWildcard(kind) ? this.#of[kind].isAnswered : this.#of[kind].isWarm))
    )
  }

  /** Says why Envoy is not ready. */
  get problem(): string {
    const awaited = KINDS.flatMap((kind) => {
      const { watchers, resources, isAnswered } = this.#of[kind]
      if (isWildcard(kind)) return isAnswered ? [] : kind
      return [...watchers.keys()].filter((name) => !resources.has(name)).map(({ text }) => `${kind} "${text}"`)
    })
    return this.closeReason || `Envoy waits for ${awaited.slice(0, 5).join(', ')}`
  }

  /** The port of the server that has responded since the last stream closed, if any has. */
  get servingPort(): number | undefined {
    return this.responses > 0 && this.#lostAtMs === undefined ? this.#stream?.port : undefined
  }

  get stream(): GrpcStream | undefined {
    return this.#stream
  }

  resources(kind: Kind): readonly Resource[] {
    return [...this.#of[kind].resources.values()]
  }

  resource(name: ResourceName): Resource | undefined {
    return this.#of[name.kind].resources.get(name)
  }

  /** Encodes the `Node` message as field 1. */
  encodeNode(): Buffer {
    const { id, metadata } = this.options.node
    return field(1, field(1, id), field(3, ...structOf(metadata)), BUILD)
  }

  /** Makes the next stream get a response. The server that issued the leafs would send nothing to an Envoy that is up to date. */
  forgetLeafs(): void {
    for (const { name } of this.resources('secrets')) if (name.text.startsWith('leaf:')) this.#delete(name)
  }

  /** Closes the connection, as a network failure would. Envoy reconnects after its backoff, and gets a response. */
  interrupt(): void {
    this.forgetLeafs()
    this.#stream?.close()
  }

  stop(): void {
    this.#cancelRetry?.()
    this.#stream?.close()
    this.#stream = undefined
    for (const { resources } of Object.values(this.#of)) {
      for (const resource of resources.values()) this.options.pool.release(resource)
      resources.clear()
    }
  }

  get #clock(): EnvoyClock {
    return this.options.target.clock?.() ?? REAL_TIME
  }

  #connect(): void {
    for (const kind of KINDS) this.#of[kind].isRequested = false
    this.#stream = new GrpcStream(this.options.target, DELTA_ADS_METHOD_PATH, {
      onConnect: () => {
        this.closeReason = ''
        this.#sendRequests()
      },
      onMessage: (message) => this.#stream && this.#receive(message),
      onClose: (reason) => this.#stream && this.#reconnect(reason),
    })
  }

  #reconnect(reason: string): void {
    const { closed } = this.options.totals
    closed.set(reason, (closed.get(reason) ?? 0) + 1)
    this.closeReason = reason
    this.#lostAtMs ??= this.#clock.nowMs()
    this.#cancelRetry = this.#clock.after(Math.random() * this.#backoffMs, () => this.#connect())
    this.#backoffMs = Math.min(2 * this.#backoffMs, BACKOFF_MS.max)
  }

  #receive(response: Buffer): void {
    const { pool, totals } = this.options
    const typeUrl = String(fieldOf(response, 4))
    const kind = KINDS.find((each) => TYPE_URLS[each] === typeUrl)
    if (kind === undefined) throw new Error(`the server sent the unknown resource type "${typeUrl}"`)
    let nonce = ''
    for (const fields = new Fields(response); fields.next();) {
      if (fields.number === 2) this.#put(pool.acquire(kind, fields.inner()))
      else if (fields.number === 5) nonce = fields.text()
      // Envoy keeps endpoints, routes and secrets for as long as something references them.
      else if (fields.number === 6 && isWildcard(kind)) this.#delete(pool.nameOf(kind, fields.text()))
    }
    this.#of[kind].isAnswered = true
    this.responses++
    if (this.#lostAtMs !== undefined) this.gapMs += this.#clock.nowMs() - this.#lostAtMs
    this.#lostAtMs = undefined
    totals.responses++
    totals.bytes += response.length
    this.#backoffMs = BACKOFF_MS.base
    this.#wantsListeners ||= this.#of.endpoints.isWarm && this.#of.secrets.isWarm
    this.#sendRequests()
    this.#stream?.send([field(2, typeUrl), field(6, nonce)])
  }

  #put(resource: Resource): void {
    const { name } = resource
    const { resources, watchers } = this.#of[name.kind]
    if (!isWildcard(name.kind) && !watchers.has(name)) return void this.options.pool.release(resource)
    for (const reference of resource.references) this.#watch(reference)
    this.#delete(name)
    resources.set(name, resource)
  }

  #delete(name: ResourceName): void {
    const resource = this.resource(name)
    if (resource === undefined) return
    this.#of[name.kind].resources.delete(name)
    this.options.pool.release(resource)
    for (const reference of resource.references) this.#unwatch(reference)
  }

  #watch(name: ResourceName): void {
    const { watchers, added, removed } = this.#of[name.kind]
    const count = watchers.get(name) ?? 0
    watchers.set(name, count + 1)
    if (count > 0) return
    added.add(name)
    removed.delete(name)
  }

  #unwatch(name: ResourceName): void {
    const { watchers, added, removed } = this.#of[name.kind]
    const count = (watchers.get(name) ?? 0) - 1
    if (count > 0) return void watchers.set(name, count)
    watchers.delete(name)
    added.delete(name)
    removed.add(name)
    this.#delete(name)
  }

  /** Sends the stream's first request of each type that Envoy needs by now, and the changes of subscriptions. */
  #sendRequests(): void {
    for (const kind of KINDS) {
      const subscription = this.#of[kind]
      const { resources, watchers, added, removed, isRequested } = subscription
      const isNeeded = kind === 'clusters' || (kind === 'listeners' ? this.#wantsListeners : watchers.size > 0)
      if (isRequested ? added.size + removed.size === 0 : !isNeeded) continue
      const parts = [field(2, TYPE_URLS[kind])]
      if (kind === 'clusters') parts.unshift(this.encodeNode())
      for (const name of isRequested ? added : watchers.keys()) parts.push(name.subscription)
      if (isRequested) for (const name of removed) parts.push(field(4, name.text))
      else for (const resource of resources.values()) parts.push(resource.initialVersion)
      this.#stream?.send(parts)
      subscription.isRequested = true
      added.clear()
      removed.clear()
    }
  }
}
