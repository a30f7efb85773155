/**
 * Errors of the HTTP client. The API_STATUS text is the one that Consul's tools print and match on.
 */
import { errorTable } from '#base'

export const clientError = errorTable({
  API_STATUS: {
    status: 500,
    message: ({ statusCode, body }: { statusCode: number; body: string; method: string; path: string }) =>
      `Unexpected response code: ${statusCode} (${body})`,
  },
  API_UNREACHABLE: {
    status: 500,
    message: ({ method, url, reason }: { method: string; url: string; reason: string; isTunnel?: boolean }) =>
      `${method} "${url}": ${reason}`,
    hint: ({ isTunnel }: { isTunnel?: boolean }) =>
      isTunnel
        ? 'the connection through kubectl has ended, as it does when the pod restarts'
        : 'is the agent running there? Set its address with -http-addr or CONSUL_HTTP_ADDR',
  },
  API_TIMEOUT: {
    status: 500,
    message: ({ method, url, timeoutMs }: { method: string; url: string; timeoutMs: number }) =>
      `${method} "${url}": no response within ${timeoutMs} ms`,
  },
  API_NOT_JSON: {
    status: 500,
    message: ({ method, url }: { method: string; url: string }) => `${method} "${url}": the response is not JSON`,
    hint: () => 'the server at this address may not be an agent: check the address',
  },
  API_ANSWER_SHAPE: {
    status: 500,
    message: ({ method, url, reason }: { method: string; url: string; reason: string }) =>
      `${method} "${url}": unexpected response: ${reason}`,
    hint: () => 'the server at this address may not be an agent, or may run a different version: check the address',
  },
  API_NO_INDEX: {
    status: 500,
    message: ({ path }: { path: string }) => `Cannot watch "${path}": the response has no index`,
    hint: () => 'the server at this address may not be an agent: check the address',
  },
  API_TOO_LARGE: {
    status: 500,
    message: ({ method, url, limitBytes }: { method: string; url: string; limitBytes: number }) =>
      `${method} "${url}": the response is larger than ${limitBytes} bytes`,
  },
  ADDRESS_INVALID: {
    status: 400,
    message: ({ address }: { address: string }) =>
      `Invalid HTTP address "${address}": expected host:port, http://…, https://… or unix://…`,
  },
  LOGIN_FAILED: {
    status: 403,
    message: ({ method, reason }: { method: string; reason: string }) =>
      `Login with auth method "${method}" failed: ${reason}`,
  },
})
