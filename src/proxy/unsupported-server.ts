/**
 * Detects a server that does not support the built-in proxies, such as a Consul server. A proxy that kept retrying
 * would never get a configuration, so it fails with a clear error instead.
 */
import { clientError } from '#client'
import { proxyError } from './errors.ts'

/** The response body that servers send for an unknown path. */
const UNKNOWN_ENDPOINT = /not a recognized HTTP API endpoint|^404 page not found/

/** Whether a response says that the server does not have the requested path. */
export const isUnknownPathResponse = (status: unknown, body: string): boolean =>
  status === 404 && UNKNOWN_ENDPOINT.test(body)

/**
 * Checks whether a failed config request was sent to an unsupported server.
 * @throws SERVER_WITHOUT_PROXIES if `error` shows that the server does not have the proxy config endpoint
 */
export function throwIfUnsupportedServer(error: unknown): void {
  // Rethrow the error if an earlier call of this function has already converted it.
  if (proxyError.is(error, 'SERVER_WITHOUT_PROXIES')) throw error
  if (!clientError.is(error, 'API_STATUS')) return
  const { statusCode, body } = error.facts
  if (isUnknownPathResponse(statusCode, String(body))) throw proxyError('SERVER_WITHOUT_PROXIES', {}, error)
}
