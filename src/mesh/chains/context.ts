/**
 * State shared by the steps of one discovery chain compilation: the request, the overrides that took effect, and the
 * chain's protocol.
 */
import type { Nanoseconds } from '#base'
import type { ConfigEntrySource } from '../entries/entry-source.ts'
import { meshError } from '../errors.ts'
import { isL7Protocol } from '../names.ts'
import { serviceProtocol } from './service-protocol.ts'
import { MAX_CHAIN_BYTES, MIB, STORED_SIZE_FACTOR } from './size.ts'

/** The service whose chain is compiled, and the client's overrides. */
export interface ChainCompileRequest {
  readonly service: string
  /** The default datacenter for targets. */
  readonly datacenter: string
  readonly trustDomain: string
  readonly overrideMeshGatewayMode?: string
  readonly overrideProtocol?: string
  readonly overrideConnectTimeoutNs?: Nanoseconds
  /** The service's virtual IPs from the catalog; null if it has none. */
  readonly autoVirtualIps?: readonly string[] | null
  readonly manualVirtualIps?: readonly string[] | null
  /** Applies the size limit of a write, which is lower. */
  readonly isWrite?: boolean
}

/** Connect timeout used when the service-resolver sets none. */
export const DEFAULT_CONNECT_TIMEOUT_NS = 5_000_000_000

export class ChainCompileContext {
  readonly source: ConfigEntrySource
  readonly request: ChainCompileRequest
  readonly effective: { meshGatewayMode: string; protocol: string; connectTimeoutNs: Nanoseconds } = {
    meshGatewayMode: '',
    protocol: '',
    connectTimeoutNs: 0,
  }
  #protocol: string | undefined
  #bytes = 0

  constructor(source: ConfigEntrySource, request: ChainCompileRequest) {
    this.source = source
    this.request = request
  }

  /** The protocol of the chain's services, before any protocol override is applied. */
  get protocol(): string {
    return this.#protocol ?? 'tcp'
  }

  /** Adds a service to the chain and checks that all of the chain's services use the same protocol. */
  visit(service: string): void {
    const protocol = serviceProtocol(this.source, service)
    this.#protocol ??= protocol
    if (protocol !== this.#protocol) {
      this.fail(
        `discovery chain ${JSON.stringify(this.request.service)} uses inconsistent protocols; service ${JSON.stringify(service)} has ${JSON.stringify(protocol)} which is not ${JSON.stringify(this.#protocol)}`,
      )
    }
  }

  /** Whether routers and splitters are skipped because the override protocol is L4. */
  get ignoresRoutes(): boolean {
    const override = this.request.overrideProtocol ?? ''
    return override !== '' && !isL7Protocol(override)
  }

  /** Records that a router or splitter was skipped because of the protocol override. */
  routesIgnored(): void {
    this.effective.protocol = this.request.overrideProtocol ?? ''
  }

  connectTimeoutNs(configuredNs: Nanoseconds): Nanoseconds {
    const timeoutNs = configuredNs === 0 ? DEFAULT_CONNECT_TIMEOUT_NS : configuredNs
    const override = this.request.overrideConnectTimeoutNs ?? 0
    if (override === 0 || override === timeoutNs) return timeoutNs
    this.effective.connectTimeoutNs = override
    return override
  }

  meshGatewayMode(configured: string): string {
    const override = this.request.overrideMeshGatewayMode ?? ''
    if (override === '' || override === configured) return configured
    this.effective.meshGatewayMode = override
    return override
  }

  /** Counts configuration that the chain expands to, so that an oversized chain fails before it is built. */
  charge(bytes: number): void {
    this.#bytes += bytes
    if (this.#bytes > MAX_CHAIN_BYTES * (this.request.isWrite ? 1 : STORED_SIZE_FACTOR))
      this.tooLarge(
        'MiB of configuration once expanded for each route, split and failover target',
        MAX_CHAIN_BYTES / MIB,
      )
  }

  fail(problem: string): never {
    throw meshError('CHAIN_INVALID', { problem, service: this.request.service })
  }

  tooLarge(what: string, limit: number): never {
    throw meshError('CHAIN_TOO_LARGE', { service: this.request.service, what, limit })
  }
}
