/**
 * Registers a gateway with the agent API of a Hanse server, and registers it again whenever the agent has lost the
 * registration.
 */
import {
  type Clock,
  errorMessageOf,
  formatHostPort,
  type HostPort,
  type Logger,
  type Random,
  RetryLoop,
  type RetryPolicy,
} from '#base'
import { encodePathSegment, type HttpClient } from '#client'
import { INSTANCE_ROUTING_META } from '#mesh'

const DEREGISTER_AFTER = '6h'
const STOP_TIMEOUT_MS = 2_000
const CHECK_INTERVAL_MS = 5_000
/** Other datacenters find the gateway by its registration, so retry quickly while the agent is starting. */
const RETRY: RetryPolicy = { name: 'gateway_registration', minMs: 50, maxMs: 5_000 }

/** The name, ID and addresses that a gateway is registered with. */
export interface GatewayRegistrationOptions {
  readonly service: string
  readonly id: string
  /** The gateway's address within its own datacenter. */
  readonly lan: HostPort
  /** The gateway's address for other datacenters. */
  readonly wan: HostPort
  /** Whether the gateway carries server-to-server traffic (WAN federation). */
  readonly exposeServers: boolean
}

/** Optional settings of a gateway registration. */
export interface GatewayDefinitionOptions {
  /** Defaults to `mesh-gateway`. */
  readonly kind?: string
  /** How long the gateway's health check may be critical before the gateway is deregistered. */
  readonly deregisterAfter?: string
  /** Whether the gateway is a mesh gateway that supports instance routing. */
  readonly routesInstances?: boolean
  readonly meta?: Readonly<Record<string, string>>
  readonly config?: Readonly<Record<string, unknown>>
}

/** Returns the service definition that registers a gateway with an agent. */
export function buildGatewayServiceDefinition(
  { service, id, lan, wan, exposeServers }: GatewayRegistrationOptions,
  {
    kind = 'mesh-gateway',
    deregisterAfter = DEREGISTER_AFTER,
    routesInstances,
    meta,
    config,
  }: GatewayDefinitionOptions = {},
): object {
  const title = kind.replace(/(^|-)([a-z])/g, (_, dash, letter) => `${dash && ' '}${letter.toUpperCase()}`)
  return {
    Kind: kind,
    ID: id,
    Name: service,
    Address: lan.host,
    Port: lan.port,
    Meta: {
      ...(exposeServers && { 'consul-wan-federation': '1' }),
      ...(routesInstances && INSTANCE_ROUTING_META),
      ...meta,
    },
    TaggedAddresses: { lan: { Address: lan.host, Port: lan.port }, wan: { Address: wan.host, Port: wan.port } },
    ...(config === undefined ? {} : { Proxy: { Config: config } }),
    Check: {
      Name: `${title} Listening`,
      TCP: formatHostPort(lan.host, lan.port),
      Interval: '2s',
      Timeout: '1s',
      DeregisterCriticalServiceAfter: deregisterAfter,
    },
  }
}

/**
 * Replaces a gateway's check with a critical one, which the next registration replaces in turn. A deregistration would
 * end Envoy's configuration while it drains, and maintenance mode would outlast a restart.
 */
export async function markGatewayStopping(
  id: string,
  client: HttpClient,
  deregisterAfter = DEREGISTER_AFTER,
): Promise<void> {
  const ID = `service:${id}`
  const put = (path: string, body: object) => client.expect('PUT', path, { body, timeoutMs: STOP_TIMEOUT_MS })
  await put('/v1/agent/check/register', {
    ID,
    ServiceID: id,
    Name: 'Mesh Gateway Listening',
    TTL: '24h',
    DeregisterCriticalServiceAfter: deregisterAfter,
  })
  await put(`/v1/agent/check/update/${encodePathSegment(ID)}`, {
    Status: 'critical',
    Output: 'The gateway was stopped.',
  })
}

/** Keeps a gateway registered in the catalog while it runs. */
export class GatewayRegistration {
  readonly #options: GatewayRegistrationOptions
  readonly #dependencies: {
    readonly client: HttpClient
    readonly clock: Clock
    readonly random: Random
    readonly log: Logger
  }
  readonly #stop = new AbortController()
  #running: Promise<void> = Promise.resolve()
  #registered = false

  constructor(
    options: GatewayRegistrationOptions,
    dependencies: { client: HttpClient; clock: Clock; random: Random; log: Logger },
  ) {
    this.#options = options
    this.#dependencies = dependencies
  }

  start(): void {
    this.#running = this.#run()
  }

  /** Stops maintaining the registration and deregisters the gateway, if the agent is reachable. */
  async stop(): Promise<void> {
    this.#stop.abort(new Error('the gateway is stopping'))
    await this.#running
    if (!this.#registered) return
    const { client, log } = this.#dependencies
    try {
      await client.expect('PUT', `/v1/agent/service/deregister/${encodePathSegment(this.#options.id)}`, {
        timeoutMs: STOP_TIMEOUT_MS,
      })
    } catch (error) {
      log.warn('failed to deregister the gateway', { error: errorMessageOf(error) })
    }
  }

  async #run(): Promise<void> {
    const { log } = this.#dependencies
    const { signal } = this.#stop
    const attempt = async () => {
      if (!(await this.#isRegistered(signal))) {
        await this.#register(signal)
        log.info('gateway registered', {
          id: this.#options.id,
          wan: formatHostPort(this.#options.wan.host, this.#options.wan.port),
        })
      }
      return CHECK_INTERVAL_MS
    }
    await new RetryLoop(RETRY, this.#dependencies).run(signal, attempt, ({ count, reason }) => {
      if (count === 1) log.warn('failed to register the gateway, retrying', { error: reason })
    })
  }

  /**
   * Whether the agent has the registration that this gateway process made. A registration from an earlier process does
   * not count, and is replaced.
   */
  async #isRegistered(signal: AbortSignal): Promise<boolean> {
    if (!this.#registered) return false
    const { client } = this.#dependencies
    const { status } = await client.request('GET', `/v1/agent/service/${encodePathSegment(this.#options.id)}`, {
      signal,
    })
    return status !== 404
  }

  async #register(signal: AbortSignal): Promise<void> {
    const body = buildGatewayServiceDefinition(this.#options, { routesInstances: true })
    await this.#dependencies.client.expect('PUT', '/v1/agent/service/register', { signal, body })
    this.#registered = true
  }
}
