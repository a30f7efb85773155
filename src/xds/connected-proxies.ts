/**
 * Registry of the Envoys with an xDS stream to this server, and their current NACKs. Look here when a configuration
 * change has no effect.
 */
import type { Clock, Metrics } from '#base'
import type { SuppliedCertificate } from '#ca'
import type { ProxyConfig } from '#mesh'
import type { ConfigProgress } from '#proxy-watch'
import type { Nack } from './delta/types.ts'
import { type CertificateReport, listSuppliedCertificates } from './supplied-certificates.ts'

/** An Envoy with an open xDS stream. */
export interface ConnectedProxy {
  readonly id: string
  readonly node: string
  /** Envoy's version; empty if it reports none. */
  readonly version: string
  /** Empty unless Envoy reports a version that is too old. */
  readonly unsupportedReason: string
  readonly sinceMs: number
  readonly progress: ConfigProgress
  /** Whether the stream's token may act as the proxy. */
  readonly isAuthorized: boolean
  /** The last config whose certificates Envoy has ACKed. */
  readonly trusted?: ProxyConfig | undefined
  /** When the first of the current `refusals` occurred. */
  readonly refusingSinceMs: number | undefined
  /** The resources that Envoy rejected (NACK) or that could not be generated. */
  readonly refusals: readonly Nack[]
  /** The last config whose listeners, with everything that they need, Envoy has ACKed. */
  readonly acknowledged?: ProxyConfig | undefined
  /** Lists the certificates that users have supplied to a gateway. */
  suppliedCertificates(nowMs: number): readonly SuppliedCertificate[]
}

const NO_NAMES: readonly string[] = []

type Identity = Pick<ConnectedProxy, 'id' | 'node' | 'version' | 'unsupportedReason' | 'progress'>

/** A stream's handle on its registry entry. */
export interface StreamRegistration {
  /** Counts a NACK, or a resource that could not be generated. */
  countNack(): void
  authorize(): void
  /** Records the names of the secrets that Envoy reads from users' files. */
  setFileSecrets(names: readonly string[]): void
  /** Records what Envoy has ACKed of a config: all of it, its certificates, or neither. */
  update(config: ProxyConfig, acked: 'all' | 'trust' | 'nothing', isRefusing: boolean): void
  end(): void
}

/**
 * The registry entry for one xDS stream. It is a class to save memory: there are thousands of streams, and an object
 * literal that defines a getter is several times larger than a class instance.
 */
class Stream implements ConnectedProxy {
  readonly id: string
  readonly node: string
  readonly version: string
  readonly sinceMs: number
  readonly unsupportedReason: string
  readonly progress: ConfigProgress
  isAuthorized = false
  acknowledged: ProxyConfig | undefined
  trusted: ProxyConfig | undefined
  refusingSinceMs: number | undefined
  fileSecrets = NO_NAMES
  certificateReport: CertificateReport | undefined
  readonly #nacks: () => readonly Nack[]

  constructor(
    { id, node, version, unsupportedReason, progress }: Identity,
    sinceMs: number,
    refusals: () => readonly Nack[],
  ) {
    this.id = id
    this.node = node
    this.version = version
    this.unsupportedReason = unsupportedReason
    this.progress = progress
    this.sinceMs = sinceMs
    this.#nacks = refusals
  }

  get refusals(): readonly Nack[] {
    return this.#nacks()
  }

  suppliedCertificates(nowMs: number): readonly SuppliedCertificate[] {
    return listSuppliedCertificates(this, nowMs)
  }
}

/** Tracks all xDS streams of this server. */
export class ConnectedProxies {
  readonly #clock: Clock
  readonly #metrics: Metrics
  readonly #all = new Set<Stream>()

  constructor({ clock, metrics }: { readonly clock: Clock; readonly metrics: Metrics }) {
    this.#clock = clock
    this.#metrics = metrics
  }

  get count(): number {
    return this.#all.size
  }

  /** Lists the connected proxies in the order in which they connected. */
  list(): readonly ConnectedProxy[] {
    return [...this.#all]
  }

  /** Lists the certificates that users have supplied to the gateways, once for each instance. */
  suppliedCertificates(): readonly SuppliedCertificate[] {
    const nowMs = this.#clock.wallMs()
    return [...this.#all].flatMap((each) => each.suppliedCertificates(nowMs))
  }

  /** Records the expiry that a gateway has reported for each of its secrets. */
  reportCertificates(isSender: (proxy: ConnectedProxy) => boolean, reported: ReadonlyMap<string, number>): void {
    for (const each of this.#all) {
      if (each.fileSecrets.length === 0 || !isSender(each)) continue
      const notAfterMs = new Map(each.fileSecrets.map((name) => [name, reported.get(name) ?? 0]))
      each.certificateReport = { atMs: this.#clock.wallMs(), notAfterMs }
    }
  }

  /**
   * Registers a stream until `end()` is called on the returned handle.
   *
   * @param refusals - called lazily, when the stream's NACKs are read
   */
  add(proxy: Identity, refusals: () => readonly Nack[]): StreamRegistration {
    const connected = new Stream(proxy, this.#clock.wallMs(), refusals)
    this.#all.add(connected)
    this.#updateGauge()
    return {
      countNack: () => this.#metrics.count('hanse.xds.refused'),
      authorize: () => {
        connected.isAuthorized = true
      },
      setFileSecrets: (names) => {
        connected.fileSecrets = names
      },
      update: (config, acked, isRefusing) => {
        connected.refusingSinceMs = isRefusing ? (connected.refusingSinceMs ?? this.#clock.wallMs()) : undefined
        if (acked === 'nothing') return
        connected.trusted = config
        if (acked === 'trust') return
        connected.acknowledged = config
        connected.progress.acknowledged()
      },
      end: () => {
        this.#all.delete(connected)
        this.#updateGauge()
      },
    }
  }

  #updateGauge(): void {
    this.#metrics.gauge('hanse.xds.streams', this.#all.size)
    this.#metrics.gauge('consul.xds.server.streams', this.#all.size, { version: 'v3' })
  }
}
