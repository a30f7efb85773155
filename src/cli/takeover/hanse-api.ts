/**
 * Requests from `hanse takeover` to a Hanse server.
 *
 * An import replaces all tokens. The operator's token for Hanse survives only if it is in the servers' configuration, so
 * a request that is denied is repeated with the token for Consul.
 */
import { Readable } from 'node:stream'
import { errorMessageOf, HanseError, HOUR_MS } from '#base'
import { type ApiResource, clientError, HttpClient, type RequestOptions } from '#client'
import { TakeoverApplyRequest, TakeoverStatus, TakeoverStatusRequest } from '#codec'
import { httpClientOptionsFromFlags } from '../api-flags.ts'
import type { CommandContext } from '../command.ts'
import { cliError } from '../errors.ts'

const STATUS_RESOURCE = { path: '/v1/operator/takeover/status', kind: TakeoverStatus }
const IMPORT_TIMEOUT_MS = HOUR_MS
const DENIED_HINT =
  'use a management token of the Hanse servers: acl.tokens.initial_management in a primary, acl.tokens.local_management in a secondary'

const isDenied = (error: unknown) => clientError.is(error, 'API_STATUS') && error.facts.statusCode === 403

export class HanseApi {
  readonly #client: HttpClient
  readonly #signal: AbortSignal
  /** The token that worked last comes first. */
  #tokens: readonly string[]

  constructor(context: CommandContext, consulToken: string) {
    const options = httpClientOptionsFromFlags(context)
    this.#client = new HttpClient(options)
    this.#signal = context.signal
    this.#tokens = [...new Set([options.token ?? '', consulToken])]
  }

  close(): void {
    this.#client.close()
  }

  status(request: Partial<TakeoverStatusRequest> = {}): Promise<TakeoverStatus> {
    const body = TakeoverStatusRequest.toJson(TakeoverStatusRequest.of(request))
    return this.#call('Error reading the status of the Hanse servers', (options) =>
      this.#client.send('POST', STATUS_RESOURCE, { ...options, body }),
    )
  }

  apply(request: Partial<TakeoverApplyRequest>): Promise<void> {
    const body = TakeoverApplyRequest.toJson(TakeoverApplyRequest.of(request))
    return this.put('Error recording the takeover', '/v1/operator/takeover', { body })
  }

  get<T>(doing: string, resource: ApiResource<T>, query: RequestOptions['query'] = {}): Promise<T> {
    return this.#call(doing, (options) => this.#client.get(resource, { ...options, query }))
  }

  async put(doing: string, path: string, request: RequestOptions = {}): Promise<void> {
    await this.#call(doing, (options) => this.#client.expect('PUT', path, { ...options, ...request }))
  }

  /** Streams a snapshot to the server, so that its secrets never reach this machine's disk. */
  async import(open: () => Promise<AsyncIterable<Buffer>>, query: RequestOptions['query']): Promise<void> {
    await this.#call('Error importing the snapshot', async (options) => {
      const body = Readable.from(await open())
      try {
        const path = '/v1/snapshot/restore'
        return await this.#client.expect('PUT', path, {
          ...options,
          ...(query && { query }),
          body,
          timeoutMs: IMPORT_TIMEOUT_MS,
        })
      } finally {
        body.destroy()
      }
    })
  }

  /** @throws REQUEST_FAILED */
  async #call<T>(doing: string, request: (options: RequestOptions) => Promise<T>): Promise<T> {
    let failure: unknown
    for (const token of this.#tokens) {
      try {
        const response = await request({ token, signal: this.#signal })
        this.#tokens = [...new Set([token, ...this.#tokens])]
        return response
      } catch (error) {
        failure = error
        if (!isDenied(error)) break
      }
    }
    this.#signal.throwIfAborted()
    const hint = isDenied(failure) ? DENIED_HINT : failure instanceof HanseError ? (failure.hint ?? '') : ''
    throw cliError('REQUEST_FAILED', { doing, reason: errorMessageOf(failure), hint }, failure)
  }
}
