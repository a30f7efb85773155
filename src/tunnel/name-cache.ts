/**
 * Resolves the names of gateways and of the HTTP proxy. Like Envoy, the agent keeps a name's last addresses while DNS
 * fails. A name has one query at a time, because hanging queries would occupy Node's few resolver threads.
 */
import dns, { type LookupAddress, type LookupOptions } from 'node:dns'
import type { LookupFunction } from 'node:net'
import { BoundedMap, type Clock, errorMessageOf, SECOND_MS, sleep } from '#base'

export const REFRESH_MS = 2 * SECOND_MS
/** How long a dial waits for a refresh before it uses the last addresses. */
const REFRESH_WAIT_MS = 250
/** A name that is no longer dialed stops being reported. Longer than the usual time between two probes. */
const ERROR_MEMORY_MS = 45 * SECOND_MS
const MAX_NAMES = 4_096

interface Name {
  addresses: LookupAddress[]
  error: Error | null
  /** Infinity while a query runs. */
  refreshAtMs: number
  dialedMs: number
  ready?: Promise<unknown>
}

export class NameCache {
  readonly #clock: Clock
  readonly #names = new BoundedMap<string, Name>({ maxEntries: MAX_NAMES })
  #outdated: { readonly host: string; readonly options: LookupOptions; readonly name: Name } | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Names a host whose last addresses are in use; empty if there is none. */
  get error(): string {
    const { host, name } = this.#outdated ?? {}
    const isInUse = name && this.#clock.nowMs() - name.dialedMs < ERROR_MEMORY_MS
    return isInUse ? `cannot resolve "${host}": ${errorMessageOf(name.error)}` : ''
  }

  /** Repeats the reported query. Call it periodically, so that an error ends with its cause and not at the next dial. */
  retry(): void {
    if (!this.#outdated || !this.error) return
    const { host, options, name } = this.#outdated
    if (this.#clock.nowMs() >= name.refreshAtMs) this.#refresh(host, options, name)
  }

  readonly lookup: LookupFunction = (host, options, done) => {
    const name = this.#names.get(host) ?? { addresses: [], error: null, refreshAtMs: -Infinity, dialedMs: 0 }
    name.dialedMs = this.#clock.nowMs()
    this.#names.set(host, name)
    if (this.#clock.nowMs() >= name.refreshAtMs) this.#refresh(host, options, name)
    void name.ready?.then(() => {
      const [first] = name.addresses
      if (!first) done(name.error, [])
      else if (options.all) done(null, name.addresses)
      else done(null, first.address, first.family)
    })
  }

  #refresh(host: string, options: LookupOptions, name: Name): void {
    const { promise, resolve } = Promise.withResolvers<void>()
    const isKnown = name.addresses.length > 0
    name.refreshAtMs = Infinity
    name.ready = isKnown ? Promise.race([promise, sleep(this.#clock, REFRESH_WAIT_MS)]) : promise
    dns.lookup(host, { ...options, all: true }, (error, addresses) => {
      const atMs = this.#clock.nowMs()
      Object.assign(name, { error, refreshAtMs: atMs + REFRESH_MS }, !error && { addresses })
      if (error && isKnown) this.#outdated = { host, options, name }
      else if (this.#outdated?.host === host) this.#outdated = undefined
      resolve()
    })
  }
}
