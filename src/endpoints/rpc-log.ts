/**
 * Logs the RPCs from other agents that were denied or failed, and at level TRACE all that arrive.
 */
import { type Clock, errorMessageOf, HanseError, type Logger, redactSecrets } from '#base'
import { FailureLog } from '#net'
import { isTokenLookupBySecret, tokenFromArgs } from './addressing.ts'
import type { RpcCallerContext } from './endpoints-options.ts'

export class RpcLog {
  readonly #log: Logger
  readonly #failures: FailureLog
  readonly #accessorOf: (token: string) => string | undefined

  constructor(log: Logger, clock: Clock, accessorOf: (token: string) => string | undefined) {
    this.#log = log
    this.#failures = new FailureLog(log, clock)
    this.#accessorOf = accessorOf
  }

  received(method: string, { remote }: RpcCallerContext): void {
    if (this.#log.isEnabled?.('trace')) this.#log.trace('RPC received', { method, from: remote })
  }

  /** @param args - undefined if they could not be decoded */
  failed(method: string, args: object | undefined, context: RpcCallerContext, thrown: unknown): void {
    const { remote: from, client, signal } = context
    const token = args && (isTokenLookupBySecret(args) ? args.TokenID : tokenFromArgs(args))
    const secrets = args ? [token ?? '', tokenFromArgs(args)] : []
    const error = errorMessageOf(thrown)
    const status = thrown instanceof HanseError ? thrown.status : 500
    if (signal?.aborted || status === 404) {
      if (this.#log.isEnabled?.('debug'))
        this.#log.debug('RPC call failed', { method, from, error: redactSecrets(error, secrets) })
      return
    }
    this.#failures.request({
      source: client ?? from,
      accessor: token === undefined ? undefined : this.#accessorOf(token),
      subject: method,
      outcome: status === 401 || status === 403 ? 'denied' : 'failed',
      error,
      secrets,
      fields: () => ({ protocol: 'rpc', method, from }),
    })
  }
}
