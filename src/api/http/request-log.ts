/**
 * Logs the HTTP requests that were denied or failed, and at level DEBUG all others. Of the query, only the datacenter
 * is logged, and no header or request body.
 */
import { type Clock, clientNetworkKey, HIDDEN_TEXT, type LogFields, type Logger, redactSecrets } from '#base'
import { FailureLog } from '#net'
import type { HttpExchange } from './exchange.ts'
import { parseRequestTarget } from './path.ts'
import type { LoggedRequest } from './read-plan.ts'
import { extractRequestToken, parseDatacenterParam } from './request.ts'
import type { ApiResponse } from './response.ts'
import type { RouteTable } from './route.ts'

/** Routes whose paths end in a credential, or in an ID that users confuse with one. */
const SECRET_PATH_ROUTES = /^\/v1\/(?:acl\/token|session\/(?:destroy|renew|info))\/$/
/** The part of an unknown path that cannot be a token, as the rest of `/v1/acl/info/…` is. */
const ROUTE_WORDS = /^(?:\/v1)?(?:\/[a-z.-]{1,24}(?=\/|$)){0,2}/
/** These routes report a service's health in their status codes. */
const HEALTH_ROUTES = '/v1/agent/health/'
const MAX_ERROR_BYTES = 4_096
const FIRST_TXN_ERROR = /"What": ?"((?:[^"\\]|\\.)*)/

export interface RequestLogOptions {
  readonly log: Logger
  readonly clock: Clock
  readonly routes: RouteTable
  readonly defaultToken: () => string
  readonly accessorOf: (token: string) => string | undefined
}

export class HttpRequestLog {
  readonly #options: RequestLogOptions
  readonly #failures: FailureLog

  constructor(options: RequestLogOptions) {
    this.#options = options
    this.#failures = new FailureLog(options.log, options.clock)
  }

  get logsEveryRequest(): boolean {
    return this.#options.log.isEnabled?.('debug') === true
  }

  /** Logs a response. It runs for every request, so a success must cost next to nothing. */
  responded(exchange: HttpExchange, response: ApiResponse, latencyMs: number): void {
    const { status } = response
    // A 404 from a route is an ordinary result, such as a key that does not exist.
    const isFailure =
      status === 404 ? exchange.times === undefined && exchange.target.startsWith('/v1/') : status >= 400
    if (isFailure && (exchange.hasCrashed || !exchange.isGone)) this.#failed(exchange, response)
    if (this.logsEveryRequest) this.finished(this.#identify(exchange), exchange.remoteAddress, status, latencyMs)
  }

  /** Writes the DEBUG line of a request. */
  finished(request: LoggedRequest, from: string, status: number, latencyMs: number): void {
    const { log, accessorOf } = this.#options
    const fields = { ...this.#describe(request).fields(), from: from || 'unix', accessor: accessorOf(request.token) }
    log.debug('request finished', { ...fields, status, latencyMs: Math.round(latencyMs) })
  }

  /** Writes the DEBUG line of a request whose response is a stream, and may never finish. */
  streams(exchange: HttpExchange): void {
    const from = exchange.remoteAddress || 'unix'
    this.#options.log.debug('stream requested', { ...this.#describe(this.#identify(exchange)).fields(), from })
  }

  #identify(exchange: HttpExchange): LoggedRequest {
    const { method, target } = exchange
    return { method, target, token: extractRequestToken(queryOf(target), exchange) || this.#options.defaultToken() }
  }

  #failed(exchange: HttpExchange, response: ApiResponse): void {
    const request = this.#identify(exchange)
    const { route, secrets, fields } = this.#describe(request)
    const { status } = response
    if (route.startsWith(HEALTH_ROUTES) && (status === 429 || status === 503)) return
    const error = errorTextOf(response, route)
    const isDenied = status === 401 || status === 403 || (status === 409 && error.startsWith('Permission denied'))
    // Clients expect conflicts, and retry them.
    const isInvalid = status < 500 && status !== 409
    const from = exchange.remoteAddress
    this.#failures.request({
      source: clientNetworkKey(from) || 'unix',
      accessor: this.#options.accessorOf(request.token),
      subject: `${request.method} ${route} ${status}`,
      outcome: exchange.hasCrashed ? 'crashed' : isDenied ? 'denied' : isInvalid ? 'invalid' : 'failed',
      error,
      secrets,
      fields: () => ({ ...fields(), from: from || 'unix', status }),
    })
  }

  #describe({ method, target, token }: LoggedRequest) {
    const parsed = parseRequestTarget(target)
    const path = parsed.kind === 'path' ? parsed.path : (target.split('?', 1)[0] ?? '')
    const match = parsed.kind === 'path' ? this.#options.routes.match(path) : undefined
    const route = match?.route.pattern ?? ''
    const isSecret = match === undefined || SECRET_PATH_ROUTES.test(route)
    const shown = isSecret ? route || (ROUTE_WORDS.exec(path)?.[0] ?? '') : path
    const hidden = path.slice(shown.length)
    const secrets = [token, hidden.replace(/\/clone$/, '')]
    const fields = (): LogFields => ({
      method,
      path: redactSecrets(hidden === '' ? shown : `${shown.replace(/\/$/, '')}/${HIDDEN_TEXT}`, [token]),
      dc: redactSecrets(parseDatacenterParam(queryOf(target)), [token]) || undefined,
    })
    return { route, secrets, fields }
  }
}

function queryOf(target: string): URLSearchParams {
  const mark = target.indexOf('?')
  return new URLSearchParams(mark < 0 ? '' : target.slice(mark + 1))
}

/** Returns the error message of a response. Other bodies may contain data. */
function errorTextOf({ headers, body }: ApiResponse, route: string): string {
  const text = body.toString('utf8', 0, MAX_ERROR_BYTES).trimEnd()
  if (headers.some((value) => value.startsWith('text/plain'))) return text
  return route === '/v1/txn' ? (FIRST_TXN_ERROR.exec(text)?.[1] ?? '').replaceAll('\\"', '"') : ''
}
