/**
 * Tracks the expiry of the certificates that an agent depends on: its TLS certificates and their CAs, the leaf
 * certificates of local services and, on a server, the mesh roots and intermediates and its gateways' certificates.
 * Expiry is reported in the federation status and as gauges, in seconds from now.
 *
 * `hanse.certificate.expiry` covers every certificate. The gauges that use Consul's metric names cover only the active
 * certificates.
 */
import { type Clock, errorCodeOf, errorMessageOf, type Logger, type MetricLabels, type Metrics, SECOND_MS } from '#base'
import {
  type CertificateExpiry,
  CertificateExpiryTracker,
  readCARootsForClients,
  readSigningCertificate,
  type SuppliedCertificate,
  SuppliedExpiryTracker,
  type TlsCertificates,
} from '#ca'
import type { CARoot } from '#codec'
import { readWanCertAndServerCa } from '#federation'
import type { ReadTx, State } from '#state'

const MEASURE_INTERVAL_MS = 5_000

export interface CertificateMonitorDependencies {
  /** Undefined on a client agent. */
  readonly state: State | undefined
  readonly tls: () => readonly TlsCertificates[]
  readonly clock: Clock
  readonly log: Logger
  readonly metrics: Metrics
}

interface Gauge {
  readonly name: string
  readonly labels: MetricLabels
  readonly remainingMs: number
}

/**
 * Returns the CA roots, with this datacenter's signing intermediate added to the active root's `IntermediateCerts`. A
 * secondary datacenter already lists its intermediate in that field, but the primary datacenter does not.
 */
function readRootsWithSigningIntermediate(tx: ReadTx): readonly CARoot[] {
  const signing = readSigningCertificate(tx)
  return readCARootsForClients(tx).map((root) => {
    const listed = root.IntermediateCerts ?? []
    if (!root.Active || !signing || signing.isRoot || listed.includes(signing.certPem)) return root
    return { ...root, IntermediateCerts: [...listed, signing.certPem] }
  })
}

/** Monitors the expiry of an agent's certificates. */
export class CertificateMonitor {
  readonly #datacenter: string
  readonly #dependencies: CertificateMonitorDependencies
  readonly #expiries = new CertificateExpiryTracker()
  readonly #suppliedExpiries = new SuppliedExpiryTracker()
  #leafs: () => readonly string[] = () => []
  #supplied: () => readonly SuppliedCertificate[] = () => []
  #gauges: readonly Gauge[] = []
  #failed = ''
  #timer: { cancel(): void } | undefined

  constructor(datacenter: string, dependencies: CertificateMonitorDependencies) {
    this.#datacenter = datacenter
    this.#dependencies = dependencies
  }

  /**
   * Sets the callback that lists the leaf certificates of the agent's services. This is a separate step because the
   * leaf cache is created after this monitor.
   * @param leafs - returns the current certificates as PEM
   * @param supplied - returns the certificates that users have supplied to this server's gateways
   */
  connect(leafs: () => readonly string[], supplied = this.#supplied): void {
    this.#leafs = leafs
    this.#supplied = supplied
  }

  start(): void {
    this.measure()
    this.#timer = this.#dependencies.clock.every(MEASURE_INTERVAL_MS, () => this.measure())
  }

  stop(): void {
    this.#timer?.cancel()
  }

  /**
   * Lists the certificates, earliest expiry first. If any certificate cannot be parsed, logs a warning and returns an
   * empty list.
   */
  list(): readonly CertificateExpiry[] {
    const { state, tls, clock, log } = this.#dependencies
    const roots = state?.read(readRootsWithSigningIntermediate).value ?? []
    try {
      const issued = state?.read(readWanCertAndServerCa).value
      return [
        ...this.#expiries.list({ roots, ...issued, leafs: this.#leafs(), tls: tls() }, clock.wallMs()),
        ...this.#suppliedExpiries.list(this.#supplied(), clock.wallMs()),
      ].sort((a, b) => a.notAfterMs - b.notAfterMs)
    } catch (error) {
      const reason = errorMessageOf(error)
      if (reason !== this.#failed) {
        log.warn('cannot determine certificate expiry: failed to parse a certificate', {
          code: errorCodeOf(error),
          error: reason,
        })
      }
      this.#failed = reason
      return []
    }
  }

  /** Updates the expiry gauges, and deletes the gauges of certificates that no longer exist. */
  measure(): void {
    const { metrics } = this.#dependencies
    const gauges = this.#buildGauges(this.list())
    for (const { name, labels } of this.#gauges) metrics.dropGauge(name, labels)
    for (const { name, labels, remainingMs } of gauges) metrics.gauge(name, Math.floor(remainingMs / SECOND_MS), labels)
    this.#gauges = gauges
  }

  #buildGauges(expiries: readonly CertificateExpiry[]): readonly Gauge[] {
    const datacenter = this.#datacenter
    const active = (kind: CertificateExpiry['kind']) => expiries.find((each) => each.kind === kind && each.active)
    const root = active('root')
    const consuls = {
      'consul.mesh.active-root-ca.expiry': root,
      // Fall back to the root: the primary datacenter signs with an intermediate only if proxies check certificate
      // issuers.
      'consul.mesh.active-signing-ca.expiry': active('intermediate') ?? root,
      'consul.agent.tls.cert.expiry': active('server') ?? active('client') ?? active('auto_encrypt'),
    }
    return [
      ...Object.entries(consuls).flatMap(([name, expiry]) =>
        expiry ? [{ name, labels: { datacenter }, remainingMs: expiry.remainingMs }] : [],
      ),
      // An ingress gateway has two leaves with the same labels. The first to expire is set last.
      ...expiries.toReversed().map(({ kind, name, keyId, remainingMs }) => ({
        name: 'hanse.certificate.expiry',
        labels:
          kind === 'leaf' || kind === 'gateway'
            ? { datacenter, kind, name }
            : { datacenter, kind, name, key_id: keyId },
        remainingMs,
      })),
    ]
  }
}
