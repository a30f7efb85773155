/**
 * Records the roots, issuers and leaf certificates that each proxy of this server has applied. The primary rotates a CA
 * only as far as the proxies have followed (trust-report.ts).
 */
import type { Clock, Timer } from '#base'
import { inboundServices, type ProxyConfig, type ProxyIssuerPolicy, type ProxyLeaf } from '#mesh'

/** How long a proxy still counts after its last stream or request, because it may be about to reconnect. */
export const RECONNECT_MS = 10_000

/** The trust material of one proxy. */
export interface AppliedTrust {
  readonly roots: readonly string[]
  readonly policy: ProxyIssuerPolicy | null
  readonly leafs: readonly ProxyLeaf[]
  /** False for a built-in sidecar of an earlier release, which ignores the issuer policy. */
  readonly checksIssuers: boolean
}

/** One xDS stream, or one request of a built-in sidecar. */
export interface TrustSession {
  /** Records that the proxy uses this config. */
  applied(config: ProxyConfig, checksIssuers: boolean): void
  /** Records that the proxy uses a config from an earlier stream, whose content this server may not know. */
  resumed(): void
  end(): void
}

interface Entry {
  readonly key: string
  readonly id: string
  trust: AppliedTrust | undefined
  /** Set while no session is open. */
  expiry: Timer | undefined
}

const UNKNOWN: AppliedTrust = { roots: [], policy: null, leafs: [], checksIssuers: true }

export class TrustLedger {
  readonly #clock: Clock
  /** One entry per session, because the old and the new process of a proxy may be connected at the same time. */
  readonly #entries = new Set<Entry>()
  /** The entries without a session, by proxy. The proxy's next session continues with its entry. */
  readonly #disconnected = new Map<string, Entry>()
  #onChange = () => {}
  #isClosed = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Sets the one listener. */
  onChange(listener: () => void): void {
    this.#onChange = listener
  }

  *proxies(): Iterable<{ readonly id: string; readonly trust: AppliedTrust }> {
    for (const { id, trust } of this.#entries) if (trust) yield { id, trust }
  }

  /** Call this only for an authorized proxy, because a proxy that lags behind delays rotations. */
  open(id: string, node: string): TrustSession {
    const key = JSON.stringify([node, id])
    const entry = this.#disconnected.get(key) ?? { key, id, trust: undefined, expiry: undefined }
    this.#disconnected.delete(key)
    entry.expiry?.cancel()
    this.#entries.add(entry)
    return new Session(this, entry)
  }

  record(entry: Entry, trust: AppliedTrust): void {
    if (entry.trust && isSame(entry.trust, trust)) return
    entry.trust = trust
    this.#onChange()
  }

  release(entry: Entry): void {
    const earlier = this.#disconnected.get(entry.key)
    if (!entry.trust || this.#isClosed) return void this.#entries.delete(entry)
    if (earlier) this.#remove(earlier)
    this.#disconnected.set(entry.key, entry)
    entry.expiry = this.#clock.after(RECONNECT_MS, () => this.#remove(entry))
  }

  close(): void {
    this.#isClosed = true
    for (const { expiry } of this.#disconnected.values()) expiry?.cancel()
  }

  #remove(entry: Entry): void {
    entry.expiry?.cancel()
    this.#disconnected.delete(entry.key)
    this.#entries.delete(entry)
    this.#onChange()
  }
}

/** A class instead of closures, to save memory: there is one session for each of thousands of streams. */
class Session implements TrustSession {
  readonly #ledger: TrustLedger
  #entry: Entry | undefined

  constructor(ledger: TrustLedger, entry: Entry) {
    this.#ledger = ledger
    this.#entry = entry
  }

  applied(config: ProxyConfig, checksIssuers: boolean): void {
    if (!this.#entry || config.Kind === 'mesh-gateway') return
    const holders =
      config.Kind === 'connect-proxy' ? inboundServices(config) : 'Services' in config ? config.Services : [config]
    const leafs = holders.map(({ Leaf }) => Leaf)
    this.#ledger.record(this.#entry, { roots: config.Roots, policy: config.IssuerPolicy, leafs, checksIssuers })
  }

  resumed(): void {
    if (this.#entry && !this.#entry.trust) this.#ledger.record(this.#entry, UNKNOWN)
  }

  end(): void {
    if (this.#entry) this.#ledger.release(this.#entry)
    this.#entry = undefined
  }
}

const hasSameItems = <T>(a: readonly T[], b: readonly T[]): boolean =>
  a.length === b.length && a.every((item, index) => item === b[index])

const isSame = (a: AppliedTrust, b: AppliedTrust): boolean =>
  a.policy === b.policy &&
  a.checksIssuers === b.checksIssuers &&
  hasSameItems(a.roots, b.roots) &&
  hasSameItems(a.leafs, b.leafs)
