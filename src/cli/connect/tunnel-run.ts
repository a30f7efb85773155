/**
 * Implements `hanse connect tunnel`: connects a tunnel agent to the HTTP API, and serves its readiness and metrics.
 */
import { createServer, type Server } from 'node:http'
import {
  formatHostPort,
  formatPrometheusMetrics,
  type HostPort,
  type Logger,
  Metrics,
  SECOND_MS,
  systemClock,
  systemRandom,
  waitForAbort,
} from '#base'
import { AutoLoginHttpClient, type HttpClient } from '#client'
import { TUNNEL_AGENT_PORT } from '#mesh'
import { listenOn, proxyFor, warnOfUnusableProxy } from '#net'
import { reportTunnels, TunnelAgent, watchTunnelConfig } from '#tunnel'
import { createLongRunningApiClient } from '../api-flags.ts'
import type { CommandContext } from '../command.ts'
import { cliError } from '../errors.ts'
import { advertisedAddresses, parseAddressFlag } from './addresses.ts'
import { LOGOUT_TIMEOUT_MS, proxyLogger } from './proxy-run.ts'

/** The default address of /ready and /metrics. */
export const TUNNEL_READY_ADDRESS: HostPort = { host: '::', port: TUNNEL_AGENT_PORT + 1 }
/** Just below the termination grace period of a gateway pod. */
const DRAIN_TIMEOUT_MS = 58 * SECOND_MS
const MAX_READY_CONNECTIONS = 1_024
const READY_IDLE_MS = 10 * SECOND_MS

/** The tunnel agent of the gateway that -service and -address name. It keeps working after the stop signal. */
export class TunnelRunner {
  readonly agent: TunnelAgent
  readonly log: Logger
  readonly #gateway: { readonly service: string; readonly address: HostPort }
  readonly #metrics = new Metrics()
  readonly #closed = new AbortController()
  #server: Server | undefined

  constructor(context: CommandContext) {
    const { flags, env } = context
    this.#gateway = { service: flags.string('service') ?? 'mesh-gateway', address: advertisedAddresses(flags).lan }
    this.log = proxyLogger(context, 'tunnel')
    warnOfUnusableProxy(env, this.log)
    this.agent = new TunnelAgent({
      clock: systemClock,
      random: systemRandom,
      log: this.log,
      metrics: this.#metrics,
      wanDialOptions: (to) => ({ proxy: proxyFor(to, 'https', env) }),
    })
  }

  /**
   * Serves /ready and /metrics. Readiness does not depend on a tunnel, because a lost link must not block a rollout.
   * @throws LISTEN_IN_USE, LISTEN_FAILED
   */
  async serveStatus(at: HostPort, setting: string): Promise<void> {
    this.#server = createServer(({ url = '' }, response) => {
      const [path] = url.split('?', 1)
      response.setHeader('Content-Type', 'text/plain; version=0.0.4; charset=utf-8')
      if (path === '/metrics') response.end(formatPrometheusMetrics(this.#metrics))
      else if (path !== '/ready') response.writeHead(404).end()
      else if (this.agent.config) response.end('ready\n')
      else response.writeHead(503).end('waiting for the configuration\n')
    })
    this.#server.maxConnections = MAX_READY_CONNECTIONS
    await listenOn(this.#server.setTimeout(READY_IDLE_MS), { ...at, setting })
  }

  /** Keeps the agent configured and reports its tunnels, until close(). Rejects if it can never get a config. */
  async watch(client: HttpClient): Promise<void> {
    const dependencies = { clock: systemClock, random: systemRandom, log: this.log, signal: this.#closed.signal }
    const { service, address } = this.#gateway
    await Promise.all([
      watchTunnelConfig(
        this.agent,
        client,
        { service, address: formatHostPort(address.host, address.port) },
        dependencies,
      ),
      reportTunnels(this.agent, client, this.#gateway, { ...dependencies, metrics: this.#metrics }),
    ])
  }

  close(): void {
    this.#closed.abort()
    this.#server?.close()
    this.agent.close()
  }
}

/** Runs the agent until it is stopped and has drained. @returns the exit status */
export async function runTunnel(context: CommandContext): Promise<number> {
  const { flags, signal } = context
  const port = flags.number('port') ?? TUNNEL_AGENT_PORT
  if (!Number.isInteger(port) || port < 1 || port > 65_535)
    throw cliError('FLAG_VALUE', { flag: 'port', value: String(port), wanted: 'a port from 1 to 65535' })
  const ready = parseAddressFlag(flags, 'ready-bind', TUNNEL_READY_ADDRESS)
  const drainMs = flags.durationMs('drain-timeout') ?? DRAIN_TIMEOUT_MS
  const waitMs = flags.durationMs('wait-timeout')
  const client = createLongRunningApiClient(context)
  const runner = new TunnelRunner(context)
  try {
    await runner.agent.listen(port)
    await runner.serveStatus(ready, '-ready-bind')
    runner.log.info('tunnel agent listening', { port })
    await Promise.race([runner.watch(client), waitForAbort(signal)])
    runner.log.info('stopping')
    await runner.agent.drain(drainMs, waitMs)
    return 0
  } finally {
    runner.close()
    if (client instanceof AutoLoginHttpClient) await client.logout(LOGOUT_TIMEOUT_MS)
    client.close()
  }
}
