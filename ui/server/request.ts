/**
 * The UI's HTTP API client. The user's token is sent in a header, stored for this tab only, and never put in a URL.
 */
import { signal } from '@preact/signals'

const TOKEN_STORAGE_KEY = 'hanse-token'
export const currentAclToken = signal(sessionStorage.getItem(TOKEN_STORAGE_KEY) ?? '')

/** Logs in with a token's SecretID, or logs out if `secret` is empty. */
export function setAclToken(secret: string): void {
  if (secret === '') sessionStorage.removeItem(TOKEN_STORAGE_KEY)
  else sessionStorage.setItem(TOKEN_STORAGE_KEY, secret)
  currentAclToken.value = secret
}

/** Incremented after every write from this UI, so that views refresh. */
export const writeCounter = signal(0)

/**
 * The `X-Hanse-Degraded` header of the last response, e.g. "primary "dc1" unreachable since …"; empty while healthy.
 */
export const degradedReason = signal('')

/** An HTTP error response or a network failure. */
export class RequestError extends Error {
  /** The HTTP status; 0 for a network failure. */
  readonly status: number

  constructor(status: number, message: string) {
    super(message)
    this.status = status
  }
}

/** Request options. The default is a GET with the user's token. */
export interface ApiRequestOptions {
  readonly method?: 'GET' | 'PUT' | 'POST' | 'DELETE'
  readonly body?: string
  readonly signal?: AbortSignal
  /** Overrides the user's token. */
  readonly secret?: string
}

/**
 * Sends an API request.
 * @throws RequestError; AbortError if `signal` aborts
 */
export async function apiRequest(path: string, options: ApiRequestOptions = {}): Promise<Response> {
  const { secret = currentAclToken.value, ...init } = options
  let response: Response
  try {
    const headers: HeadersInit = secret === '' ? {} : { 'X-Consul-Token': secret }
    // Responses contain tokens and KV values, which must not end up in the browser's disk cache.
    response = await fetch(path, { ...init, headers, cache: 'no-store' })
  } catch (thrown) {
    if (options.signal?.aborted) throw thrown
    throw new RequestError(0, 'The server is not responding')
  }
  degradedReason.value = response.headers.get('X-Hanse-Degraded') ?? ''
  if (response.ok) {
    if ((init.method ?? 'GET') !== 'GET') writeCounter.value++
    return response
  }
  throw new RequestError(
    response.status,
    (await response.text()).trim() || `The server returned status ${response.status}`,
  )
}

/** Whether an object exists at a path. Used so that a create does not overwrite anything. */
export async function apiObjectExists(path: string): Promise<boolean> {
  try {
    await apiRequest(path)
    return true
  } catch (thrown) {
    if (thrown instanceof RequestError && thrown.status === 404) return false
    throw thrown
  }
}

/** Appends query parameters to a path, skipping undefined ones. */
export function withQueryParams(path: string, query: Readonly<Record<string, string | number | undefined>>): string {
  const given = Object.entries(query).filter(([, value]) => value !== undefined)
  if (given.length === 0) return path
  const text = new URLSearchParams(given.map(([name, value]): [string, string] => [name, String(value)])).toString()
  return `${path}${path.includes('?') ? '&' : '?'}${text}`
}

/** Builds an API path from a base path and names, for a given datacenter. */
export function apiPath(datacenter: string, path: string, ...names: readonly string[]): string {
  return withQueryParams([path, ...names.map(encodeURIComponent)].join('/'), { dc: datacenter })
}
