/**
 * Limits the memory that clients can make their xDS streams use. Two things count: the request that is being received,
 * and any resource names and versions beyond what the proxy's configuration needs.
 *
 * At the limit, the server closes the largest stream of the client that uses the most memory, so that no client can
 * lock other clients out.
 */
import { GRPC_STATUS, GrpcError } from '#net'

const MB = 1024 * 1024

export interface MemoryBudgetLimits {
  readonly totalBytes: number
  readonly streamBytes: number
  /** The minimum number of bytes charged for each stream. This minimum limits the number of streams. */
  readonly floorBytes: number
}

/**
 * Limits for a client whose token has no `service:write` permission on any service. The limits apply until the client
 * is authorized to receive a proxy config, and allow at most 256 streams.
 */
export const ANONYMOUS_MEMORY_LIMITS: MemoryBudgetLimits = {
  totalBytes: 16 * MB,
  streamBytes: 4 * MB,
  floorBytes: 64 * 1024,
}
/**
 * Limits for authenticated clients. Each stream has room for the `initial_resource_versions` that a large Envoy sends
 * for every resource type.
 */
export const AUTHENTICATED_MEMORY_LIMITS: MemoryBudgetLimits = {
  totalBytes: 128 * MB,
  streamBytes: 32 * MB,
  floorBytes: 0,
}

const CROWD = { clients: 16, share: 1 / 4 }

interface Client {
  bytes: number
  readonly accounts: Set<MemoryBudgetAccount>
}

/** Tracks one xDS stream's usage of a MemoryBudget. */
export interface MemoryBudgetAccount {
  readonly bytes: number
  /**
   * Sets the stream's current usage.
   *
   * @throws GrpcError if the stream must be closed
   */
  hold(bytes: number): void
  close(): void
}

const exhausted = () =>
  new GrpcError(GRPC_STATUS.resourceExhausted, 'the xDS requests of this client use too much memory')

export class MemoryBudget {
  readonly #limits: MemoryBudgetLimits
  /** The clients whose memory usage is not zero. */
  readonly #clients = new Map<string, Client>()
  readonly #evictions = new WeakMap<MemoryBudgetAccount, (error: GrpcError) => void>()
  #bytes = 0

  constructor(limits: MemoryBudgetLimits) {
    this.#limits = limits
  }

  /** Whether many clients together use much of the budget, as after a restart. A few clients cannot cause this. */
  get isCrowded(): boolean {
    return this.#clients.size >= CROWD.clients && this.#bytes > CROWD.share * this.#limits.totalBytes
  }

  /** Opens an account for a stream. `evict` must close the stream when its memory is needed for another stream. */
  open(client: string, evict: (error: GrpcError) => void): MemoryBudgetAccount {
    let isClosed = false
    const set = (bytes: number) => {
      this.#add(client, account, bytes - account.bytes, bytes > 0)
      account.bytes = bytes
    }
    const account = {
      bytes: 0,
      hold: (bytes: number) => {
        if (isClosed || bytes > this.#limits.streamBytes) throw exhausted()
        set(Math.max(bytes, this.#limits.floorBytes))
        this.#makeRoom(account)
      },
      close: () => {
        isClosed = true
        set(0)
      },
    }
    this.#evictions.set(account, evict)
    return account
  }

  #add(name: string, account: MemoryBudgetAccount, bytes: number, holds: boolean): void {
    if (bytes === 0) return
    const client = this.#clients.get(name) ?? { bytes: 0, accounts: new Set() }
    client.bytes += bytes
    this.#bytes += bytes
    if (holds) client.accounts.add(account)
    else client.accounts.delete(account)
    if (client.bytes > 0) this.#clients.set(name, client)
    else this.#clients.delete(name)
  }

  /**
   * Evicts the largest streams until usage is within the limit. On a tie the newest stream is evicted, so that older
   * streams can finish.
   */
  #makeRoom(grown: MemoryBudgetAccount): void {
    while (this.#bytes > this.#limits.totalBytes) {
      const victim = largest(largest(this.#clients.values()).accounts)
      victim.close()
      if (victim === grown) throw exhausted()
      this.#evictions.get(victim)?.(exhausted())
    }
  }
}

const largest = <T extends { readonly bytes: number }>(all: Iterable<T>): T =>
  [...all].reduce((found, each) => (each.bytes >= found.bytes ? each : found))

/** A server's memory budgets. */
export class XdsMemoryBudgets {
  readonly anonymous = new MemoryBudget(ANONYMOUS_MEMORY_LIMITS)
  readonly authenticated = new MemoryBudget(AUTHENTICATED_MEMORY_LIMITS)
}

/**
 * The memory allowance per resource in a proxy's configuration. The allowance covers two copies of the resource's name:
 * one in the subscription, and one in `initial_resource_versions`.
 */
export const BYTES_PER_RESOURCE = 1_024
/** The size of an ordinary request. Most of a request is the list of the extensions that Envoy supports. */
export const ORDINARY_REQUEST_BYTES = 128 * 1024

/** Memory accounting for one stream. */
export class StreamMemoryTracker {
  readonly #budgets: XdsMemoryBudgets
  /** The key under which the client's streams share a budget. */
  readonly client: string
  readonly #evict: (error: GrpcError) => void
  #account: MemoryBudgetAccount
  #isAnonymous: boolean
  #keptBytes = 0
  #incomingBytes = 0
  /** The stream's memory allowance; undefined until the stream has been authorized to receive a proxy config. */
  #allowedBytes: number | undefined

  /** Starts tracking a stream. Throws GrpcError if the memory budget has no room for the stream. */
  constructor(budgets: XdsMemoryBudgets, client: string, isAnonymous: boolean, evict: (error: GrpcError) => void) {
    this.#budgets = budgets
    this.client = client
    this.#evict = evict
    this.#isAnonymous = isAnonymous
    this.#account = (isAnonymous ? budgets.anonymous : budgets.authenticated).open(client, evict)
    this.#account.hold(0)
  }

  /** Whether a large request is arriving, or those of other streams take much memory. */
  get isBusy(): boolean {
    return this.#incomingBytes > 0 || this.#budgets.authenticated.isCrowded
  }

  /**
   * Accounts for an incoming request of this size.
   *
   * @throws GrpcError
   */
  onIncoming(bytes: number): void {
    this.#incomingBytes = this.#isAnonymous || bytes > ORDINARY_REQUEST_BYTES ? bytes : 0
    this.#hold()
  }

  /**
   * Accounts for a processed request.
   *
   * @param bytes - the total client input that the stream retains, if it may have changed
   * @throws GrpcError
   */
  onProcessed(bytes = this.#keptBytes): void {
    this.#incomingBytes = 0
    this.#keptBytes = bytes
    this.#hold()
  }

  /** Raises the stream's memory allowance once it is authorized to receive a proxy config with this many resources. */
  onGranted(resources: number): void {
    // The allowance never shrinks, because Envoy unsubscribes from a resource only after the server has sent the
    // resource's removal.
    this.#allowedBytes = Math.max(this.#allowedBytes ?? 0, resources * BYTES_PER_RESOURCE)
    if (this.#isAnonymous) {
      this.#isAnonymous = false
      this.#account.close()
      this.#account = this.#budgets.authenticated.open(this.client, this.#evict)
    }
    try {
      this.#hold()
    } catch (error) {
      if (error instanceof GrpcError) this.#evict(error)
    }
  }

  close(): void {
    this.#account.close()
  }

  #hold(): void {
    this.#account.hold(this.#incomingBytes + Math.max(0, this.#keptBytes - (this.#allowedBytes ?? 0)))
  }
}
