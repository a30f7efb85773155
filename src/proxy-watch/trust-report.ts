/**
 * Summarizes the trust ledger as this server's ProxyTrustReport, and signals when the summary changes.
 */
import { X509Certificate } from 'node:crypto'
import { isDeepStrictEqual } from 'node:util'
import { type Clock, IdentityMemo, type Timer } from '#base'
import { authorityKeyIdOf, readServedRoots } from '#ca'
import { ProxyTrustReport } from '#codec'
import type { ProxyIssuerPolicy, ProxyLeaf } from '#mesh'
import type { State } from '#state'
import { readIssuerPolicy } from './issuer-policy.ts'
import type { AppliedTrust, TrustLedger } from './trust-ledger.ts'

/**
 * How long a server that has just started waits for the registered proxies, some of which may never connect to it. This
 * exceeds the longest reconnect backoff of Envoy and of the built-in sidecar.
 */
export const STARTUP_GRACE_MS = 15_000
/** Changes that arrive together cause one pass over the ledger. */
const DEBOUNCE_MS = 100
/** Maximum number of proxies that a report names in each list. */
const MAX_NAMED = 5
const MAX_NAME_LENGTH = 128
const KINDS_WITH_CERTIFICATES = ['connect-proxy', 'terminating-gateway', 'ingress-gateway', 'api-gateway']

export interface TrustReportSources {
  readonly datacenter: string
  readonly state: State
  readonly clock: Clock
  readonly ledger: TrustLedger
  /** The authority key IDs of the leaves that this server hands out, also to applications without a proxy. */
  readonly cachedLeafKeyIds: () => Iterable<string>
  readonly onChange: () => void
}

/** Produces this server's report of its proxies, and calls `onChange` shortly after that report has changed. */
export class ProxyTrustReporter {
  readonly #sources: TrustReportSources
  /** Set until the proxies have had the time to reconnect. */
  #grace: Timer | undefined
  #debounce: Timer | undefined
  #unwatch = () => {}
  #last: ProxyTrustReport | undefined
  #isStopped = false

  constructor(sources: TrustReportSources) {
    this.#sources = sources
    this.#grace = sources.clock.after(STARTUP_GRACE_MS, () => {
      this.#grace = undefined
      this.changed()
    })
    sources.ledger.onChange(() => this.changed())
  }

  /** Returns the current report. It takes one pass over the proxies, and parses only new certificates. */
  report(): ProxyTrustReport {
    const { datacenter, state, ledger, cachedLeafKeyIds } = this.#sources
    const { value, watch } = state.read((tx) => ({
      roots: readServedRoots(tx),
      policy: readIssuerPolicy(state, tx, datacenter),
    }))
    this.#unwatch()
    this.#unwatch = this.#isStopped ? () => {} : watch.onFire(() => this.changed())
    const { policy } = value
    const signingKeyId = value.roots.find(({ Active }) => Active)?.SigningKeyID
    const [roots, issuers] = [new Set(value.roots), new Set(subjectsOf(policy))]
    const keyIds = new Set(cachedLeafKeyIds())
    const [lagging, unenforcing] = [new Set<string>(), new Set<string>()]
    let connected = 0
    for (const { id, trust } of ledger.proxies()) {
      connected++
      const missingRoots = value.roots.filter(({ RootCert }) => !trust.roots.includes(RootCert))
      const missingIssuers = issuersMissing(trust, policy)
      const own = trust.leafs.map(keyIdOf)
      for (const root of missingRoots) roots.delete(root)
      for (const subject of missingIssuers) issuers.delete(subject)
      for (const keyId of own) keyIds.add(keyId)
      const isStale = trust.roots.length !== value.roots.length || (trust.checksIssuers && trust.policy !== policy)
      const lags =
        isStale || missingRoots.length + missingIssuers.length > 0 || own.some((each) => each !== signingKeyId)
      if (lags && lagging.size < MAX_NAMED) lagging.add(printable(id))
      if (!trust.checksIssuers && unenforcing.size < MAX_NAMED) unenforcing.add(printable(id))
    }
    keyIds.delete('')
    this.#last = ProxyTrustReport.of({
      Complete: this.#isComplete(connected),
      TrustedRoots: [...roots].map(({ ID }) => ID),
      TrustedIssuers: [...issuers],
      LeafAuthorityKeyIDs: [...keyIds].sort(),
      Lagging: [...lagging],
      Unenforcing: [...unenforcing],
    })
    return this.#last
  }

  /** Call this when a source other than the ledger and the state has changed. */
  changed(): void {
    if (this.#debounce || this.#isStopped) return
    this.#debounce = this.#sources.clock.after(DEBOUNCE_MS, () => {
      this.#debounce = undefined
      const before = this.#last
      if (!isDeepStrictEqual(before, this.report())) this.#sources.onChange()
    })
  }

  stop(): void {
    this.#isStopped = true
    this.#unwatch()
    for (const timer of [this.#grace, this.#debounce]) timer?.cancel()
  }

  /** The grace period ends early once as many proxies are connected as the catalog has. */
  #isComplete(connected: number): boolean {
    if (!this.#grace) return true
    const { value: registered } = this.#sources.state.read((tx) =>
      KINDS_WITH_CERTIFICATES.reduce((sum, kind) => sum + tx.services.ofKind(kind).length, 0),
    )
    if (connected < registered) return false
    this.#grace.cancel()
    this.#grace = undefined
    return true
  }
}

/** A service chooses its proxy's ID, and the primary rejects a whole report for one long or unprintable name. */
const printable = (id: string) => id.slice(0, MAX_NAME_LENGTH).replace(/[\p{Cc}\p{Cs}]/gu, '?')

const subjectsOf = (policy: ProxyIssuerPolicy | null) => (policy?.Issuers ?? []).map(({ Subject }) => Subject)

function issuersMissing(trust: AppliedTrust, current: ProxyIssuerPolicy | null): readonly string[] {
  // A sidecar that ignores the policy prevents its enforcement. If such a sidecar connects later, it accepts every
  // issuer of a trusted root, so new issuers need not wait for it.
  if (!trust.checksIssuers) return current?.Enforced ? [] : subjectsOf(current)
  if (trust.policy === current) return []
  const known = subjectsOf(trust.policy)
  return subjectsOf(current).filter((subject) => !known.includes(subject))
}

const keyIds = new IdentityMemo<string>()

const keyIdOf = (leaf: ProxyLeaf): string =>
  keyIds.get([leaf], () => (leaf.CertPEM === '' ? '' : authorityKeyIdOf(new X509Certificate(leaf.CertPEM))))
