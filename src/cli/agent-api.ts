/**
 * HTTP API requests from a CLI command to its agent. Ctrl-C cancels the requests, and each error message gets a prefix
 * that the command supplies.
 *
 * The prefix ("Error listing services") matches Consul's CLI, because users and scripts rely on that wording. The rest
 * of the message comes from the HTTP client.
 */
import { errorMessageOf, HanseError } from '#base'
import type { ApiResource, ClientResponse, HttpClient, QueryParams, RequestOptions } from '#client'
import { createApiClient } from './api-flags.ts'
import type { CommandContext } from './command.ts'
import { cliError } from './errors.ts'

const MAX_REPEATED_KEY_CHARACTERS = 100

export class AgentApi {
  readonly #client: HttpClient
  readonly #signal: AbortSignal
  readonly #warn: CommandContext['warn'] | undefined
  #writeParams: QueryParams | undefined

  constructor(client: HttpClient, signal: AbortSignal, warn?: CommandContext['warn']) {
    this.#warn = warn
    this.#client = client
    this.#signal = signal
  }

  /**
   * Warns of the keys that lost a value when the command parsed its input. Later writes name the first one to the agent,
   * which rejects them. Consul's agent accepts them.
   */
  reportRepeatedKeys(paths: readonly string[]): void {
    if (paths[0] === undefined) return
    this.#warnOfRepeatedKeys(paths.join(', '))
    this.#writeParams = { 'repeated-key': paths[0].slice(0, MAX_REPEATED_KEY_CHARACTERS).toWellFormed() }
  }

  #warnOfRepeatedKeys(paths: string): void {
    this.#warn?.(`WARNING: these repeated keys lose a value: ${paths}`)
  }

  /**
   * Sends a GET request and decodes the response.
   *
   * @param errorPrefix - error prefix, such as "Error retrieving members"
   * @throws REQUEST_FAILED
   */
  get<T>(errorPrefix: string, resource: ApiResource<T>, query: QueryParams = {}): Promise<T> {
    return this.#withErrorPrefix(errorPrefix, () => this.#client.get(resource, { query, signal: this.#signal }))
  }

  /** Like `get()`, but also returns whether the results were filtered by ACLs. @throws REQUEST_FAILED */
  getFiltered<T>(
    errorPrefix: string,
    resource: ApiResource<T>,
    query: QueryParams = {},
  ): Promise<{ readonly value: T; readonly isFiltered: boolean }> {
    return this.#withErrorPrefix(errorPrefix, async () => {
      const response = await this.#client.expect('GET', resource.path, { query, signal: this.#signal })
      const isFiltered = response.headers['x-consul-results-filtered-by-acls'] === 'true'
      return { value: this.#client.decode(resource, response), isFiltered }
    })
  }

  /** Like `get()`, but returns undefined if the object does not exist. @throws REQUEST_FAILED */
  find<T>(errorPrefix: string, resource: ApiResource<T>, query: QueryParams = {}): Promise<T | undefined> {
    return this.#withErrorPrefix(errorPrefix, () => this.#client.find(resource, { query, signal: this.#signal }))
  }

  /** Runs one of the client's readers. @throws REQUEST_FAILED */
  read<T>(
    errorPrefix: string,
    reader: (client: HttpClient, options: RequestOptions) => Promise<T>,
    query: QueryParams = {},
  ): Promise<T> {
    return this.#withErrorPrefix(errorPrefix, () => reader(this.#client, { query, signal: this.#signal }))
  }

  /** Sends a write request and returns the object as written. @throws REQUEST_FAILED */
  write<T>(
    errorPrefix: string,
    method: string,
    resource: ApiResource<T>,
    body: unknown,
    query: QueryParams = {},
  ): Promise<T> {
    return this.#withErrorPrefix(errorPrefix, async () => {
      const response = await this.#expect(method, resource.path, { query, body })
      return this.#client.decode(resource, response, method)
    })
  }

  /** Sends a request and fails unless the status is 200. @throws REQUEST_FAILED */
  send(errorPrefix: string, method: string, path: string, options: RequestOptions = {}): Promise<ClientResponse> {
    return this.#withErrorPrefix(errorPrefix, () => this.#expect(method, path, options))
  }

  async #expect(method: string, path: string, options: RequestOptions): Promise<ClientResponse> {
    const query = { ...options.query, ...(options.body !== undefined && this.#writeParams) }
    const response = await this.#client.expect(method, path, { ...options, query, signal: this.#signal })
    const {
      'x-hanse-ignored-fields': ignored,
      'x-hanse-repeated-keys': repeated,
      'x-hanse-warnings': warnings,
    } = response.headers
    if (ignored) this.#warn?.(`WARNING: the agent ignored these unknown fields: ${ignored}`)
    if (warnings) for (const each of String(warnings).split(' | ')) this.#warn?.(`Warning: ${each}`)
    if (repeated && !this.#writeParams) this.#warnOfRepeatedKeys(String(repeated))
    return response
  }

  /** Sends a GET request and returns the raw response for status 200 or 404. @throws REQUEST_FAILED */
  getRaw(errorPrefix: string, path: string, query: QueryParams): Promise<ClientResponse> {
    return this.#withErrorPrefix(errorPrefix, () =>
      this.#client.getAllowingNotFound(path, { query, signal: this.#signal }),
    )
  }

  /**
   * Sends a GET request for a large response, and returns its X-Consul-Index and its body as a stream. @throws
   * REQUEST_FAILED
   */
  async open(
    errorPrefix: string,
    path: string,
  ): Promise<{ readonly index: number; readonly body: AsyncIterable<Buffer> }> {
    return this.#withErrorPrefix(errorPrefix, () => this.#client.open('GET', path, { signal: this.#signal }))
  }

  /** Yields the chunks of an unbounded streaming response. @throws REQUEST_FAILED */
  async *stream(errorPrefix: string, path: string, query: QueryParams): AsyncGenerator<Buffer> {
    try {
      yield* this.#client.stream('GET', path, { query, signal: this.#signal })
    } catch (error) {
      throw this.#failure(errorPrefix, error)
    }
  }

  async #withErrorPrefix<T>(errorPrefix: string, request: () => Promise<T>): Promise<T> {
    try {
      return await request()
    } catch (error) {
      throw this.#failure(errorPrefix, error)
    }
  }

  #failure(errorPrefix: string, error: unknown): HanseError {
    const hint = error instanceof HanseError ? (error.hint ?? '') : ''
    return cliError('REQUEST_FAILED', { doing: errorPrefix, reason: errorMessageOf(error), hint }, error)
  }
}

/**
 * Calls `run` with a client for the agent that the flags and environment select. @throws FILE_UNREADABLE,
 * ADDRESS_INVALID
 */
export async function withAgentApi(
  context: CommandContext,
  run: (agent: AgentApi, client: HttpClient) => Promise<number>,
): Promise<number> {
  const client = createApiClient(context)
  try {
    return await run(new AgentApi(client, context.signal, context.warn), client)
  } finally {
    client.close()
  }
}
