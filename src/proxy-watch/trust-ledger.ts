/**
 * Records the roots, issuers and leaf certificates that each proxy of this server has applied. The primary datacenter
 * advances a CA rotation only after the proxies have applied the current step (trust-report.ts).
 */
import type { Clock, Timer } from '#base'
import type { ProxyConfig, ProxyIssuerPolicy, ProxyLeafCertificate } from '#mesh'

/** How long a disconnected proxy stays in the ledger, in case it reconnects. */
export const RECONNECT_GRACE_MS = 10_000

/** The CA roots, issuer policy and leaf certificates that one proxy currently uses. */
export interface AppliedTrustConfig {
  readonly roots: readonly string[]
  readonly policy: ProxyIssuerPolicy | null
  readonly leafs: readonly ProxyLeafCertificate[]
  /** False for a built-in sidecar of an earlier release, which ignores the issuer policy. */
  readonly checksIssuers: boolean
}

/**
 * Records in the ledger which config a proxy uses. A session lasts for one xDS stream, or for one request of a built-in
 * sidecar.
 */
export interface TrustLedgerSession {
  /** Records that the proxy uses this config. */
  applied(config: ProxyConfig, checksIssuers: boolean): void
  /** Records that the proxy uses a config from an earlier stream, whose content this server may not know. */
  resumed(): void
  end(): void
}

interface Entry {
  readonly key: string
  readonly id: string
  trust: AppliedTrustConfig | undefined
  /** The timer that removes a disconnected proxy's entry. Undefined while a session is open. */
  expiry: Timer | undefined
}

const UNKNOWN: AppliedTrustConfig = { roots: [], policy: null, leafs: [], checksIssuers: true }

export class ProxyTrustLedger {
  readonly #clock: Clock
  /** One entry per session, because the old and the new process of a proxy may be connected at the same time. */
  readonly #entries = new Set<Entry>()
  /** The entries of disconnected proxies, keyed by node and proxy ID. A proxy that reconnects reuses its entry. */
  readonly #disconnected = new Map<string, Entry>()
  readonly #changed = new Set<Entry>()
  #onChange = () => {}
  #isClosed = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Sets the change listener, replacing any previous listener. */
  onChange(listener: () => void): void {
    this.#onChange = listener
  }

  /** @param onlyChanged - lists only one proxy, and those that have changed since the last call */
  proxies(onlyChanged: boolean): readonly { readonly id: string; readonly trust: AppliedTrustConfig }[] {
    const entries = onlyChanged ? [...this.#first(), ...this.#changed] : [...this.#entries]
    this.#changed.clear()
    return entries.flatMap(({ id, trust }) => (trust ? { id, trust } : []))
  }

  /**
   * Opens a session for a proxy. Authorize the proxy first, because any proxy in the ledger can delay a CA rotation.
   */
  open(id: string, node: string): TrustLedgerSession {
    const key = JSON.stringify([node, id])
    const entry = this.#disconnected.get(key) ?? { key, id, trust: undefined, expiry: undefined }
    this.#disconnected.delete(key)
    entry.expiry?.cancel()
    this.#entries.add(entry)
    return new Session(this, entry)
  }

  record(entry: Entry, trust: AppliedTrustConfig): void {
    if (entry.trust && isSame(entry.trust, trust)) return
    entry.trust = trust
    this.#changed.add(entry)
    this.#onChange()
  }

  release(entry: Entry): void {
    const earlier = this.#disconnected.get(entry.key)
    if (!entry.trust || this.#isClosed) return void this.#entries.delete(entry)
    if (earlier) this.#remove(earlier)
    this.#disconnected.set(entry.key, entry)
    entry.expiry = this.#clock.after(RECONNECT_GRACE_MS, () => this.#remove(entry))
  }

  close(): void {
    this.#isClosed = true
    for (const { expiry } of this.#disconnected.values()) expiry?.cancel()
  }

  #first(): readonly Entry[] {
    for (const entry of this.#entries) if (entry.trust) return [entry]
    return []
  }

  #remove(entry: Entry): void {
    entry.expiry?.cancel()
    this.#disconnected.delete(entry.key)
    this.#entries.delete(entry)
    this.#changed.delete(entry)
    this.#onChange()
  }
}

/** A class instead of closures, to save memory: there is one session for each of thousands of streams. */
class Session implements TrustLedgerSession {
  readonly #ledger: ProxyTrustLedger
  #entry: Entry | undefined

  constructor(ledger: ProxyTrustLedger, entry: Entry) {
    this.#ledger = ledger
    this.#entry = entry
  }

  applied(config: ProxyConfig, checksIssuers: boolean): void {
    const used = config.Kind === 'mesh-gateway' ? config.Tunnel : config
    if (!this.#entry || !used) return
    const holders = 'Services' in used ? used.Services : [used]
    const leafs = holders.flatMap(({ Leaf }) => Leaf ?? [])
    if ('HostLeaf' in used && used.HostLeaf) leafs.push(used.HostLeaf)
    this.#ledger.record(this.#entry, { roots: used.Roots, policy: used.IssuerPolicy, leafs, checksIssuers })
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

const isSame = (a: AppliedTrustConfig, b: AppliedTrustConfig): boolean =>
  a.policy === b.policy &&
  a.checksIssuers === b.checksIssuers &&
  hasSameItems(a.roots, b.roots) &&
  hasSameItems(a.leafs, b.leafs)
