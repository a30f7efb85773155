/**
 * The HTTP health check: 2xx is passing, 429 is warning, and anything else is critical.
 */
import http from 'node:http'
import https from 'node:https'
import { formatHostPort, withoutBrackets } from '#base'
import { type RequestHeaders, withContentLength } from '#client'
import type { AgentCheckType } from '#codec'
import type { TlsIdentity } from '#net'
import {
  formatDialError,
  type Probe,
  type ProbeDependencies,
  probeTimeoutMs,
  probeTlsOptions,
  withProbeTimeout,
} from './probe.ts'
import { criticalResult, effectiveCheckOutputMaxBytes, type ProbeResult } from './results.ts'

const MAX_REDIRECTS = 10
const USER_AGENT = 'Consul Health Check'
/**
 * Default request headers. Any other header in a check definition may contain a secret, and is therefore dropped on a
 * redirect to another host.
 */
const DEFAULT_HEADERS: Readonly<Record<string, string>> = {
  'user-agent': USER_AGENT,
  accept: 'text/plain, text/*, */*',
}
const TIMED_OUT = 'context deadline exceeded'

interface ProbeRequest {
  readonly method: string
  readonly url: URL
  readonly headers: RequestHeaders
  readonly body: string
}

interface ProbeResponse {
  readonly code: number
  readonly reason: string
  readonly body: string
  readonly location: string | undefined
}

/** Requests the check's URL and evaluates the status code. Follows redirects unless the check disables them. */
export const probeHttp: Probe = (type, dependencies) =>
  withProbeTimeout(dependencies, probeTimeoutMs(type), (limit) => requestWithRedirects(type, dependencies, limit))

async function requestWithRedirects(
  type: AgentCheckType,
  dependencies: ProbeDependencies,
  limit: AbortSignal,
): Promise<ProbeResult> {
  const method = type.Method.toUpperCase() || 'GET'
  const maxBytes = effectiveCheckOutputMaxBytes(type, dependencies.maxOutputBytes)
  const verb = method.charAt(0) + method.slice(1).toLowerCase()
  const failed = (url: string, reason: string) => criticalResult(`${verb} ${JSON.stringify(url)}: ${reason}`)
  if (!URL.canParse(type.HTTP)) return criticalResult(`parse ${JSON.stringify(type.HTTP)}: invalid URL`)
  let question: ProbeRequest = { method, url: new URL(type.HTTP), headers: headersOf(type), body: type.Body }
  for (let redirects = 0; ; redirects++) {
    const { url } = question
    const shown = redirects === 0 && url.password === '' ? type.HTTP : withoutPassword(url)
    if (url.protocol !== 'http:' && url.protocol !== 'https:') {
      return failed(shown, `unsupported protocol scheme "${url.protocol.slice(0, -1)}"`)
    }
    try {
      const answer = await request(question, { type, identity: dependencies.identity, maxBytes, signal: limit })
      if (answer.location !== undefined && !type.DisableRedirects) {
        if (redirects >= MAX_REDIRECTS) return failed(shown, `stopped after ${MAX_REDIRECTS} redirects`)
        if (!URL.canParse(answer.location, url.href)) return failed(shown, 'failed to parse Location header')
        question = redirected(question, answer.code, new URL(answer.location, url))
        continue
      }
      const status = answer.code >= 200 && answer.code < 300 ? 'passing' : answer.code === 429 ? 'warning' : 'critical'
      return { status, output: `HTTP ${method} ${shown}: ${answer.code} ${answer.reason} Output: ${answer.body}` }
    } catch (error) {
      const port = Number(url.port) || (url.protocol === 'https:' ? 443 : 80)
      const address = formatHostPort(withoutBrackets(url.hostname), port)
      return failed(shown, limit.aborted ? TIMED_OUT : formatDialError(address, error))
    }
  }
}

/** Redacts the password in a URL, because check output is widely readable. */
function withoutPassword(url: URL): string {
  const shown = new URL(url)
  if (shown.password !== '') shown.password = 'xxxxx'
  return shown.href
}

function headersOf(type: AgentCheckType): Record<string, string | string[]> {
  const headers: Record<string, string | string[]> = { ...DEFAULT_HEADERS }
  for (const [name, values] of Object.entries(type.Header ?? {})) {
    const [first, ...others] = values ?? []
    if (first !== undefined) headers[name.toLowerCase()] = others.length === 0 ? first : [first, ...others]
  }
  return headers
}

/**
 * Builds the request that follows a redirect, as browsers and Go do: after status 301 to 303, the request becomes a GET
 * without a body. The check's headers are dropped if the redirect goes to another host or downgrades to plaintext.
 */
function redirected({ method, url, headers, body }: ProbeRequest, code: number, next: URL): ProbeRequest {
  const keep = code === 307 || code === 308
  const isAsSafe = next.host === url.host && !(url.protocol === 'https:' && next.protocol === 'http:')
  return {
    method: keep || method === 'HEAD' ? method : 'GET',
    url: next,
    headers: isAsSafe ? headers : DEFAULT_HEADERS,
    body: keep ? body : '',
  }
}

interface ProbeRequestOptions {
  readonly type: AgentCheckType
  readonly identity: TlsIdentity | undefined
  readonly maxBytes: number
  readonly signal: AbortSignal
}

function request(
  { method, url, headers, body }: ProbeRequest,
  { type, identity, maxBytes, signal }: ProbeRequestOptions,
): Promise<ProbeResponse> {
  const secure = url.protocol === 'https:'
  return new Promise((resolve, reject) => {
    const outgoing = (secure ? https : http).request(url, {
      method,
      headers: withContentLength(headers, body),
      signal,
      agent: false,
      ...(secure ? probeTlsOptions(type, withoutBrackets(url.hostname), identity) : {}),
    })
    outgoing.on('socket', (socket) => socket.unref())
    outgoing.on('error', reject)
    outgoing.on('response', (response) => {
      const chunks: Buffer[] = []
      let length = 0
      const finish = () => {
        const code = response.statusCode ?? 0
        resolve({
          code,
          reason: response.statusMessage ?? '',
          body: Buffer.concat(chunks).subarray(0, maxBytes).toString('utf8'),
          location: code >= 300 && code < 400 ? response.headers.location : undefined,
        })
        outgoing.destroy()
      }
      response.on('data', (chunk: Buffer) => {
        if (length < maxBytes) chunks.push(chunk)
        length += chunk.length
        if (length >= maxBytes) finish()
      })
      response.on('end', finish)
      response.on('error', reject)
    })
    outgoing.end(body === '' ? undefined : body)
  })
}
