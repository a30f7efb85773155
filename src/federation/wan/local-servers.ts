/**
 * Direct RPC calls to other servers in this datacenter, for requests that only a specific server can handle. Uses mTLS
 * if a certificate is configured, and verifies the server name if that is enabled.
 */
import type { Duplex } from 'node:stream'
import { type Clock, type Metrics, parseHostPort } from '#base'
import { dialTcp, dialTls, PROTOCOL_BYTE, RpcConnectionPool, type TlsIdentity } from '#net'
import { federationError } from '../errors.ts'

export interface LocalServerRpcOptions {
  readonly datacenter: string
  readonly domain: string
  /** Returns the current value of `verify_server_hostname`. */
  readonly verifyName: () => boolean
}

export interface LocalServerRpcDependencies {
  /**
   * Returns this server's TLS identity; undefined while no certificate is configured, in which case calls are
   * unencrypted.
   */
  readonly identity: () => TlsIdentity | undefined
  readonly clock: Clock
  readonly metrics: Metrics
}

export interface LocalServerRpcRequest {
  /** The target server's RPC address, as "ip:port". */
  readonly address: string
  readonly node: string
  readonly method: string
  readonly body: Buffer
  readonly timeoutMs: number
  readonly signal?: AbortSignal
}

/** Calls other servers in this datacenter over pooled connections. */
export class LocalServerRpcClient {
  readonly #options: LocalServerRpcOptions
  readonly #dependencies: LocalServerRpcDependencies
  readonly #pool: RpcConnectionPool

  constructor(options: LocalServerRpcOptions, dependencies: LocalServerRpcDependencies) {
    this.#options = options
    this.#dependencies = dependencies
    const { clock, metrics } = dependencies
    this.#pool = new RpcConnectionPool({
      dial: (target, _alpn, signal) => this.#dial(target.address ?? '', signal),
      clock,
      metrics,
    })
  }

  /**
   * Sends an RPC to one local server.
   * @throws RPC_REMOTE with the server's message, LOCAL_SERVER_ADDRESS, DIAL_…, RPC_…
   */
  call({ address, node, ...rest }: LocalServerRpcRequest): Promise<Buffer> {
    return this.#pool.call({ target: { datacenter: this.#options.datacenter, node, address }, ...rest })
  }

  close(): void {
    this.#pool.close()
  }

  async #dial(address: string, signal: AbortSignal): Promise<Duplex> {
    const at = parseHostPort(address, 0)
    if (!at || at.port === 0) throw federationError('LOCAL_SERVER_ADDRESS', { address })
    const identity = this.#dependencies.identity()
    const servername = `server.${this.#options.datacenter}.${this.#options.domain}`
    const verifyName = this.#options.verifyName() ? servername : undefined
    // Send Consul's TLS protocol byte before the handshake. Without that byte, the other server would present its WAN
    // certificate instead of its local one.
    const socket =
      identity && identity.caPem.trim() !== ''
        ? await dialTls({ ...at, servername, verifyName, tlsByte: true, identity, signal })
        : await dialTcp({ ...at, signal })
    socket.write(Buffer.from([PROTOCOL_BYTE.multiplex]))
    return socket
  }
}
