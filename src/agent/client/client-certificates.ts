/**
 * Reports the expiry of a client agent's certificates, which no server knows: in gauges, in the log, and in the status
 * that is asked at this agent.
 */
import { type Clock, HOUR_MS, type Logger, type Metrics, MINUTE_MS, type Timer } from '#base'
import type { CertificateExpiry } from '#ca'
import type { FederationStatus } from '#client'
import type { PemCertAndKey } from '#codec'
import { findCertificateExpiryProblems, markConsequences, toCertificateStatus, toProblemReply } from '#federation'
import { CertificateMonitor } from '../certificates.ts'
import type { LeafCache } from '../leaf-cache.ts'
import { portCertificates } from '../loaded-certificates.ts'
import type { ConfigWithTlsIdentities } from '../settings.ts'

const LOG_REPEAT_MS = HOUR_MS

interface Dependencies {
  /** Returns the certificate from `auto_encrypt`. */
  readonly issued: () => PemCertAndKey | undefined
  readonly leafs: LeafCache | undefined
  readonly clock: Clock
  readonly log: Logger
  readonly metrics: Metrics
}

export class ClientCertificates {
  readonly #settings: ConfigWithTlsIdentities
  readonly #dependencies: Dependencies
  readonly #monitor: CertificateMonitor
  /** When each current problem was last logged, by its message. */
  #loggedMs = new Map<string, number>()
  #timer: Timer | undefined

  constructor(settings: ConfigWithTlsIdentities, dependencies: Dependencies) {
    this.#settings = settings
    this.#dependencies = dependencies
    const tls = () => portCertificates(false, settings, dependencies.issued())
    this.#monitor = new CertificateMonitor(settings.config.datacenter, { ...dependencies, state: undefined, tls })
    this.#monitor.connect(() => dependencies.leafs?.certificates() ?? [])
  }

  start(): void {
    this.#monitor.start()
    this.#log()
    this.#timer = this.#dependencies.clock.every(MINUTE_MS, () => this.#log())
  }

  stop(): void {
    this.#monitor.stop()
    this.#timer?.cancel()
  }

  /** Adds this agent's certificates and their problems to a status of its own datacenter. */
  addTo(status: FederationStatus): FederationStatus {
    const { datacenter, nodeName } = this.#settings.config
    if (status.Datacenter !== datacenter) return status
    const expiries = this.#monitor.list()
    const certificates = expiries
      .map(toCertificateStatus)
      .filter(
        (own) => !status.Certificates.some(({ KeyID, NotAfter }) => KeyID === own.KeyID && NotAfter === own.NotAfter),
      )
    const problems = this.#problems(expiries)
      .filter((own) => !status.Problems.some(({ Message }) => Message.endsWith(own.Message)))
      .map((own) => toProblemReply({ ...own, Message: `Client agent "${nodeName}": ${own.Message}` }))
    return {
      ...status,
      Certificates: [...status.Certificates, ...certificates].sort((a, b) => a.RemainingSeconds - b.RemainingSeconds),
      Problems: [...status.Problems, ...problems],
    }
  }

  #problems(expiries: readonly CertificateExpiry[]) {
    return markConsequences(findCertificateExpiryProblems(expiries, this.#settings.config))
  }

  #log(): void {
    const { clock, log } = this.#dependencies
    const nowMs = clock.nowMs()
    const before = this.#loggedMs
    this.#loggedMs = new Map()
    for (const { Code, Message, Hint, CausedBy } of this.#problems(this.#monitor.list())) {
      if (CausedBy) continue
      const lastMs = before.get(Message) ?? -Infinity
      const isDue = nowMs - lastMs >= LOG_REPEAT_MS
      if (isDue) log.error(Message, { code: Code, remedy: Hint })
      this.#loggedMs.set(Message, isDue ? nowMs : lastMs)
    }
  }
}
