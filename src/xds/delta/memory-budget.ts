/**
 * Limits the memory that clients can make their xDS streams take: the request that is being received, and the names and versions
 * that the proxy's own configuration does not account for.
 *
 * At the limit, the client that holds the most loses its largest stream, so no client can keep the others out.
 */
import { GRPC_STATUS, GrpcError } from '#net'

const MB = 1024 * 1024

export interface BudgetLimits {
  readonly totalBytes: number
  readonly streamBytes: number
  /** What a stream costs at least, which limits their number. */
  readonly floorBytes: number
}

/** Clients without a token that may write something, until their proxy's configuration is granted: at most 256 streams. */
export const ANONYMOUS_LIMITS: BudgetLimits = { totalBytes: 16 * MB, streamBytes: 4 * MB, floorBytes: 64 * 1024 }
/** All others. A stream has room for the initial versions of a large Envoy in each resource type. */
export const AUTHENTICATED_LIMITS: BudgetLimits = { totalBytes: 128 * MB, streamBytes: 32 * MB, floorBytes: 0 }

interface Client {
  bytes: number
  readonly accounts: Set<Account>
}

/** The share of one stream. */
export interface Account {
  readonly bytes: number
  /** Sets what the stream holds now. @throws GrpcError where it has to go */
  hold(bytes: number): void
  close(): void
}

const exhausted = () =>
  new GrpcError(GRPC_STATUS.resourceExhausted, 'the xDS requests of this client take too much memory')

export class MemoryBudget {
  readonly #limits: BudgetLimits
  /** Those that hold anything. */
  readonly #clients = new Map<string, Client>()
  readonly #evictions = new WeakMap<Account, (error: GrpcError) => void>()
  #bytes = 0

  constructor(limits: BudgetLimits) {
    this.#limits = limits
  }

  /** @param evict - ends the stream when it has to make room for another */
  open(client: string, evict: (error: GrpcError) => void): Account {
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

  #add(name: string, account: Account, bytes: number, holds: boolean): void {
    if (bytes === 0) return
    const client = this.#clients.get(name) ?? { bytes: 0, accounts: new Set() }
    client.bytes += bytes
    this.#bytes += bytes
    if (holds) client.accounts.add(account)
    else client.accounts.delete(account)
    if (client.bytes > 0) this.#clients.set(name, client)
    else this.#clients.delete(name)
  }

  /** Of equals the newest goes, so that the others can finish. */
  #makeRoom(grown: Account): void {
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

/** The budgets of a server. */
export class StreamBudgets {
  readonly anonymous = new MemoryBudget(ANONYMOUS_LIMITS)
  readonly authenticated = new MemoryBudget(AUTHENTICATED_LIMITS)
}

/** What one resource of a proxy's configuration accounts for: its name as a subscription, and with an initial version. */
const BYTES_PER_RESOURCE = 1_024
/** The size of an ordinary request, most of which is Envoy's list of its extensions. */
const ORDINARY_REQUEST_BYTES = 128 * 1024

/** The memory of one stream. */
export class StreamMemory {
  readonly #budgets: StreamBudgets
  readonly #client: string
  readonly #evict: (error: GrpcError) => void
  #account: Account
  #isAnonymous: boolean
  #keptBytes = 0
  #incomingBytes = 0
  /** Undefined until the stream has been granted a configuration. */
  #allowedBytes: number | undefined

  /** @throws GrpcError where there is no room for the stream */
  constructor(budgets: StreamBudgets, client: string, isAnonymous: boolean, evict: (error: GrpcError) => void) {
    this.#budgets = budgets
    this.#client = client
    this.#evict = evict
    this.#isAnonymous = isAnonymous
    this.#account = (isAnonymous ? budgets.anonymous : budgets.authenticated).open(client, evict)
    this.#account.hold(0)
  }

  /** A request of this size is arriving. @throws GrpcError */
  receives(bytes: number): void {
    this.#incomingBytes = this.#isAnonymous || bytes > ORDINARY_REQUEST_BYTES ? bytes : 0
    this.#hold()
  }

  /** A request has been processed. @param bytes - all that the stream keeps of the client's input @throws GrpcError */
  keeps(bytes: number): void {
    this.#incomingBytes = 0
    this.#keptBytes = bytes
    this.#hold()
  }

  /** The stream is granted a configuration of so many resources. */
  granted(resources: number): void {
    // It never shrinks: Envoy unsubscribes only after it has been sent the removals.
    this.#allowedBytes = Math.max(this.#allowedBytes ?? 0, resources * BYTES_PER_RESOURCE)
    if (this.#isAnonymous) {
      this.#isAnonymous = false
      this.#account.close()
      this.#account = this.#budgets.authenticated.open(this.#client, this.#evict)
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
