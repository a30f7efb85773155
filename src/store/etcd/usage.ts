/**
 * Measures etcd's size against its quota. The size is that of the member that responds; an alarm is cluster-wide.
 *
 * Before 3.6, etcd reveals its quota only in its Prometheus metrics, which it also serves on the client port.
 */
import { once } from 'node:events'
import { get as getHttp, type IncomingMessage } from 'node:http'
import { get as getHttps } from 'node:https'
import { type Clock, errorMessageOf, type Logger, MINUTE_MS, tlsServerName, trustSystemCas } from '#base'
import type { StoreUsage } from '../engine.ts'
import type { EtcdClient, EtcdTlsCredentials } from './client.ts'
import { ETCD_BACKEND_QUOTA_BYTES } from './member-config.ts'
import { statusRpc } from './methods.ts'

const TIMEOUT_MS = 3_000
/** The quota changes only when etcd restarts. */
const QUOTA_TTL_MS = MINUTE_MS
const MAX_METRICS_CHARACTERS = 4_194_304
const QUOTA_METRIC = /^etcd_server_quota_backend_bytes (\S+)$/m

interface Options {
  readonly endpoints: readonly string[]
  readonly identity: () => EtcdTlsCredentials | undefined
  readonly isManaged?: boolean
  readonly clock: Clock
  readonly log: Logger
}

export class EtcdUsage {
  readonly #client: EtcdClient
  readonly #options: Options
  #quotaBytes: number | undefined
  #askedMs = -Infinity

  constructor(client: EtcdClient, options: Options) {
    this.#client = client
    this.#options = options
  }

  /** @throws the errors of EtcdClient.call() */
  async measure(): Promise<StoreUsage> {
    const { dbBytes, dbBytesInUse, errors } = await this.#client.call(statusRpc, {}, { timeoutMs: TIMEOUT_MS })
    const isFull = (errors ?? []).some((each) => each.includes('NOSPACE'))
    // The whole file counts against the quota, but the servers defragment a managed etcd before its free pages matter.
    if (this.#options.isManaged) return { usedBytes: dbBytesInUse, limitBytes: ETCD_BACKEND_QUOTA_BYTES, isFull }
    await this.#refreshQuota()
    return { usedBytes: dbBytes, limitBytes: this.#quotaBytes, isFull }
  }

  async #refreshQuota(): Promise<void> {
    const { endpoints, identity, clock, log } = this.#options
    if (clock.nowMs() - this.#askedMs < QUOTA_TTL_MS) return
    this.#askedMs = clock.nowMs()
    for (const endpoint of endpoints) {
      try {
        const quota = Number(QUOTA_METRIC.exec(await fetchMetrics(endpoint, identity()))?.[1])
        if (Number.isNaN(quota)) continue
        // A negative quota turns the limit off.
        this.#quotaBytes = quota > 0 ? quota : undefined
        return
      } catch (error) {
        log.debug("failed to read etcd's quota", { endpoint, error: errorMessageOf(error) })
      }
    }
  }
}

async function fetchMetrics(endpoint: string, { serverName, ...tls }: EtcdTlsCredentials = {}): Promise<string> {
  const url = new URL('/metrics', endpoint)
  const options = { agent: false, signal: AbortSignal.timeout(TIMEOUT_MS) }
  if (url.protocol === 'https:' && !tls.ca) trustSystemCas()
  const request =
    url.protocol === 'https:'
      ? getHttps(url, { ...options, ...tls, ...tlsServerName(serverName) })
      : getHttp(url, options)
  // After the response has begun, an error also ends the loop below.
  request.on('error', () => {})
  const [response]: IncomingMessage[] = await once(request, 'response')
  let text = ''
  for await (const chunk of response ?? []) {
    text += String(chunk)
    if (text.length > MAX_METRICS_CHARACTERS) break
  }
  return text
}
