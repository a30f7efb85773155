/**
 * A parsed HTTP request as handlers see it: the path after the route, the query parameters and the token.
 */
import { apiError } from '../errors.ts'
import type { HttpExchange } from './exchange.ts'
import { type ApiRequest, parseDatacenterParam } from './request.ts'
import type { Route } from './route.ts'

const ENTERPRISE_PARAMETERS = [
  { parameter: 'ns', header: 'X-Consul-Namespace', feature: 'Namespaces' },
  { parameter: 'partition', header: 'X-Consul-Partition', feature: 'Partitions' },
].map((each) => ({ ...each, asRead: each.header.toLowerCase() }))

/** Rejects namespace and partition parameters. @throws HanseError ENTERPRISE_PARAMETER */
export function rejectEnterpriseParams(route: Route, query: URLSearchParams, exchange: HttpExchange): void {
  if (route.rejectsParams === 'nothing') return
  for (const { parameter, header, asRead: lowerCaseHeader, feature } of ENTERPRISE_PARAMETERS) {
    if (route.rejectsParams === 'partition' && parameter === 'ns') continue
    const isRead = route.readsNamespace && parameter === 'ns'
    if (!isRead && query.size > 0 && query.get(parameter)) {
      throw apiError('ENTERPRISE_PARAMETER', { where: 'query parameter', name: parameter, feature })
    }
    if (exchange.header(lowerCaseHeader)) {
      throw apiError('ENTERPRISE_PARAMETER', { where: 'header', name: header, feature })
    }
  }
}

export class ParsedRequest implements ApiRequest {
  readonly rest: string
  readonly query: URLSearchParams
  readonly datacenter: string
  readonly pretty: boolean
  readonly token: string
  readonly bringsToken: boolean
  readonly #exchange: HttpExchange
  readonly #allowLargeBody: (token: string) => Promise<void>

  /**
   * Wraps an HTTP exchange for a route handler.
   * @param allowLargeBody - the ACL check for large request bodies; throws if the token may not send one
   */
  constructor(
    exchange: HttpExchange,
    about: Pick<ApiRequest, 'rest' | 'query' | 'pretty' | 'token' | 'bringsToken'>,
    allowLargeBody: (token: string) => Promise<void>,
  ) {
    this.#exchange = exchange
    this.#allowLargeBody = allowLargeBody
    this.rest = about.rest
    this.query = about.query
    this.datacenter = about.query.size === 0 ? '' : parseDatacenterParam(about.query)
    this.pretty = about.pretty
    this.token = about.token
    this.bringsToken = about.bringsToken
  }

  get method(): string {
    return this.#exchange.method
  }

  get remoteAddress(): string {
    return this.#exchange.remoteAddress
  }

  get signal(): AbortSignal {
    return this.#exchange.signal
  }

  header(name: string): string | undefined {
    return this.#exchange.header(name.toLowerCase())
  }

  stream(): AsyncIterable<Uint8Array> {
    return this.#exchange.stream()
  }

  body(limitBytes: number, tooLarge = (_: number) => apiError('BODY_TOO_LARGE', { limit: limitBytes })) {
    return this.#exchange.body(limitBytes, tooLarge, () => this.#allowLargeBody(this.token))
  }
}
