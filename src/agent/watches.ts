/**
 * Runs the configured watches like `hanse watch`, through the agent's own HTTP API, so that ACLs apply to each watch's
 * token. A reload stops removed watches, starts added watches, and leaves unchanged watches running.
 */
import {
  type Clock,
  environment,
  formatHostPort,
  type Logger,
  parseHostPort,
  type Random,
  TruncatingOutputBuffer,
} from '#base'
import { type ClientTls, HttpClient, type SendQuery } from '#client'
import type { TlsIdentity } from '#net'
import { buildWatchQuery, callHttpWatchHandler, runScriptWatchHandler, runWatch, watchError } from '#watch'
import { UNIX_SOCKET_PREFIX } from './config/addresses.ts'
import type { WatchConfig } from './config/watches.ts'

/** Maximum logged output of one handler run. The rest is dropped. */
const MAX_OUTPUT_BYTES = 4_096

/** The address and TLS settings with which the agent calls its own HTTP API. */
export interface LocalApiConnection {
  readonly address: string
  readonly isTlsSocket?: boolean
  readonly tls?: ClientTls
}

/**
 * Returns the address and TLS settings with which the agent connects to its own HTTP API.
 *
 * @param http - the bound addresses, as "host:port" or "unix:///path"; likewise `https`
 * @returns undefined if neither port is open
 */
export function buildLocalApiConnection(
  { http, https }: { readonly http: readonly string[]; readonly https: readonly string[] },
  identity: TlsIdentity | undefined,
): LocalApiConnection | undefined {
  if (http[0]?.startsWith(UNIX_SOCKET_PREFIX)) return { address: http[0] }
  if (http[0] !== undefined) return { address: `http://${reachable(http[0])}` }
  // Skip TLS certificate verification. The connection goes to a port that this process has bound, and the certificate
  // may not cover that address.
  if (https[0] === undefined) return undefined
  const own = identity ? { certPem: identity.certPem, keyPem: identity.keyPem } : {}
  const tls = { ...own, verify: false }
  if (https[0].startsWith(UNIX_SOCKET_PREFIX)) return { address: https[0], isTlsSocket: true, tls }
  return { address: `https://${reachable(https[0])}`, tls }
}

/** Replaces a wildcard bind address with loopback. */
function reachable(open: string): string {
  const at = parseHostPort(open, 0)
  if (!at) return open
  return formatHostPort(at.host === '0.0.0.0' ? '127.0.0.1' : at.host === '::' ? '::1' : at.host, at.port)
}

interface Running {
  /** The watch's serialized configuration, which a reload uses to detect changes. */
  readonly key: string
  stop(): Promise<void>
}

interface Dependencies {
  readonly access: () => LocalApiConnection | undefined
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
}

export class ConfiguredWatchRunner {
  readonly #dependencies: Dependencies
  #running: readonly Running[] = []
  /** Resolves when the most recent update of the set of watches has finished. Updates run one at a time. */
  #changed: Promise<void> = Promise.resolve()
  #stopped = false

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies
  }

  /** Replaces the set of running watches. */
  replace(configs: readonly WatchConfig[]): Promise<void> {
    this.#changed = this.#changed.then(() => this.#replace(this.#stopped ? [] : configs))
    return this.#changed
  }

  /** Stops all watches permanently. */
  stop(): Promise<void> {
    this.#stopped = true
    return this.replace([])
  }

  async #replace(configs: readonly WatchConfig[]): Promise<void> {
    const access = this.#dependencies.access()
    const left = [...this.#running]
    const kept: Running[] = []
    const begins: (() => Running)[] = []
    for (const config of configs) {
      if (access === undefined) break
      const key = JSON.stringify([access, config])
      const at = left.findIndex((each) => each.key === key)
      if (at === -1) begins.push(() => this.#begin(access, config, key))
      else kept.push(...left.splice(at, 1))
    }
    if (access === undefined && configs.length > 0) {
      this.#dependencies.log.error('cannot run watches: neither the HTTP nor the HTTPS port is open')
    }
    await Promise.all(left.map((each) => each.stop()))
    this.#running = [...kept, ...begins.map((begin) => begin())]
  }

  #begin(access: LocalApiConnection, config: WatchConfig, key: string): Running {
    const { log } = this.#dependencies
    const { type = '', ...rest } = config.parameters
    const watch = [type, rest.key ?? rest.prefix ?? rest.name ?? rest.service ?? rest.serviceId ?? ''].join(' ').trim()
    const client = new HttpClient({
      ...access,
      ...(config.token === '' ? {} : { token: config.token }),
      ...(config.datacenter === '' ? {} : { datacenter: config.datacenter }),
    })
    const end = new AbortController()
    const { signal } = end
    const ask: SendQuery = (path, query) => client.getAllowingNotFound(path, { query, signal })
    const warn = (line: string) => log.warn('watch failed', { watch, error: line })
    const handle = async (text: string, index: string) => {
      const reason = await this.#handle(config, { text, index }, { signal, watch })
      if (reason !== undefined) warn(watchError('WATCH_HANDLER_FAILED', { reason }).message)
    }
    const onRecovery = () => log.info('watch recovered', { watch })
    const ended = runWatch(buildWatchQuery(config.parameters), {
      ...this.#dependencies,
      ask,
      signal,
      handle,
      warn,
      onRecovery,
    })
    const stop = async () => {
      end.abort()
      await ended
      client.close()
    }
    return { key, stop }
  }

  async #handle(
    { script, http }: WatchConfig,
    answer: { readonly text: string; readonly index: string },
    { signal, watch }: { readonly signal: AbortSignal; readonly watch: string },
  ): Promise<string | undefined> {
    if (http !== undefined) return callHttpWatchHandler(http, answer, signal)
    if (script === undefined) return undefined
    const output = new TruncatingOutputBuffer(MAX_OUTPUT_BYTES)
    const reason = await runScriptWatchHandler(script, answer, {
      env: environment(),
      stdout: output,
      stderr: output,
      signal,
    })
    if (output.text !== '') this.#dependencies.log.info('watch handler', { watch, output: output.text })
    return reason
  }
}
