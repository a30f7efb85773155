/**
 * Logs one message when the store stops accepting writes and one message when it recovers, regardless of the engine and
 * the number of failed writes.
 */
import { type ErrorCode, errorCodeOf, errorMessageOf, type Logger } from '#base'
import type { storeError } from '#store'

/** Log descriptions for the error codes that indicate a store outage rather than a problem with one write. */
const OUTAGE_DESCRIPTIONS: Readonly<Record<string, string>> = {
  STORE_FULL: 'no space is left',
  STORE_FAILED: 'the disk or etcd is failing',
  STORE_CORRUPT: 'the store is damaged',
  STORE_UNREACHABLE: 'etcd is not responding',
  STORE_REFUSED: 'etcd is rejecting requests',
  STORE_OTHER_ETCD: 'a different etcd cluster is responding',
  STORE_WRITER_CLASH: 'another process is writing with the identity of this server',
} satisfies Partial<Record<ErrorCode<typeof storeError>, string>>

/** Whether an error indicates a store outage, so that the next write would probably fail too. */
export function isStoreOutage(error: unknown): boolean {
  return Object.hasOwn(OUTAGE_DESCRIPTIONS, errorCodeOf(error) ?? '')
}

/** Remembers the last logged outage, so that only changes are logged. */
export class WriteOutageLogger {
  readonly #log: Logger
  #current: string | undefined

  constructor(log: Logger) {
    this.#log = log
  }

  failed(error: unknown): void {
    const outage = isStoreOutage(error) ? OUTAGE_DESCRIPTIONS[errorCodeOf(error) ?? ''] : undefined
    if (outage === undefined || outage === this.#current) return
    this.#current = outage
    this.#log.error(`writes are failing (reads continue): ${outage}`, { error: errorMessageOf(error) })
  }

  succeeded(): void {
    if (this.#current === undefined) return
    this.#log.info('writes are accepted again', { after: this.#current })
    this.#current = undefined
  }
}
