/**
 * The certificate of the gRPC TLS port: either the configured certificate, or an automatically renewed server
 * certificate from the mesh CA. Proxies already trust the mesh CA, so the port needs no certificate files.
 */
import { type Logger, type RetryDependencies, RetryLoop, type RetryPolicy } from '#base'
import type { GrpcTls, TlsIdentity } from '#net'
import type { ServerCoreOptions } from './core/options.ts'
import type { LeafCache } from './leaf-cache.ts'

/** Wait time of each blocking query for a renewed certificate. */
const WAIT_MS = 600_000
const RETRY: RetryPolicy = { name: 'server_certificate', minMs: 250, maxMs: 1_000 }

export interface ServerCertificateDependencies extends RetryDependencies {
  /** Undefined if the service mesh (`connect`) is disabled. */
  readonly leafs: LeafCache | undefined
  readonly log: Logger
}

/** Obtains and renews this server's mesh certificate. */
export class ServerCertificateManager {
  readonly #options: Pick<ServerCoreOptions, 'config' | 'grpc' | 'tls'>
  readonly #dependencies: ServerCertificateDependencies
  readonly #stop = new AbortController()
  #leaf: TlsIdentity | undefined

  constructor(
    options: Pick<ServerCoreOptions, 'config' | 'grpc' | 'tls'>,
    dependencies: ServerCertificateDependencies,
  ) {
    this.#options = options
    this.#dependencies = dependencies
  }

  start(): void {
    const { leafs } = this.#dependencies
    if (leafs) void this.#watchLeaf(leafs)
  }

  stop(): void {
    this.#stop.abort()
  }

  /**
   * Returns the gRPC port's TLS settings. Returns undefined if there is no server certificate yet. Also returns
   * undefined if client certificates are required but no CA is available to verify them.
   */
  currentTls(): GrpcTls | undefined {
    const { verifyIncoming, minVersion, cipherSuites } = this.#options.tls().grpc
    // Update the cached TLS settings if a reload has changed the TLS version or cipher suites.
    if (this.#leaf && (this.#leaf.minVersion !== minVersion || this.#leaf.cipherSuites !== cipherSuites)) {
      this.#leaf = { ...this.#leaf, minVersion, cipherSuites }
    }
    const identity = this.#options.grpc() ?? this.#leaf
    return identity && (!verifyIncoming || identity.caPem !== '') ? { identity, verifyIncoming } : undefined
  }

  async #watchLeaf(leafs: LeafCache): Promise<void> {
    const { signal } = this.#stop
    const { domain } = this.#options.config
    let minIndex = 0
    const attempt = async () => {
      const { certificate, index } = await leafs.server(domain, { minIndex, waitMs: WAIT_MS, signal })
      const { CertPEM: certPem, PrivateKeyPEM: keyPem } = certificate
      if (index !== minIndex) this.#leaf = { caPem: '', certPem, keyPem }
      minIndex = index
      return 0
    }
    await new RetryLoop(RETRY, this.#dependencies).run(signal, attempt, ({ reason }) =>
      this.#dependencies.log.debug('the TLS certificate for the gRPC port is not available yet', { error: reason }),
    )
  }
}
