/**
 * The HTTP health check: 2xx is passing, 429 is warning, and anything else is critical.
 */
import { isIP } from 'node:net'
import { formatHostPort, parseHostPort } from '#base'
import type { RequestHeaders } from '#client'
import type { AgentCheckType } from '#codec'
import { basicAuthorization, urlAddress } from '#net'
import { DEFAULT_HOST } from './dial.ts'
import { formatRequest } from './http-request.ts'
import { ResponseReader } from './http-response.ts'
import { formatDialError, type Probe, type ProbeDependencies, probeTimeoutMs } from './probe.ts'
import { type Dial, withProxyFallback } from './proxy.ts'
import { criticalResult, effectiveCheckOutputMaxBytes, type ProbeResult } from './results.ts'
import { startTls } from './tls.ts'

const MAX_REDIRECTS = 10
const MAX_SHOWN_URL_CHARACTERS = 4_096
const USER_AGENT = 'Consul Health Check'
/** Any other header in a check definition may contain a secret, and is dropped on a redirect to another host. */
const PUBLIC_HEADERS = new Set(['user-agent', 'accept', 'accept-language', 'content-type', 'x-forwarded-proto'])
const DEFAULT_HEADERS: Readonly<Record<string, string>> = {
  'user-agent': USER_AGENT,
  accept: 'text/plain, text/*, */*',
}
const TIMED_OUT = 'context deadline exceeded'

interface RequestDependencies extends ProbeDependencies {
  readonly dial: Dial
}

interface ProbeRequest {
  readonly method: string
  readonly url: URL
  /** The zone of an IPv6 host, such as "%eth0", which a URL object cannot hold. */
  readonly zone: string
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
  withProxyFallback(dependencies, probeTimeoutMs(type), (dial, limit) =>
    requestWithRedirects(type, { ...dependencies, dial }, limit),
  )

async function requestWithRedirects(
  type: AgentCheckType,
  dependencies: RequestDependencies,
  limit: AbortSignal,
): Promise<ProbeResult> {
  const method = type.Method.toUpperCase() || 'GET'
  const verb = method.charAt(0) + method.slice(1).toLowerCase()
  const failed = (url: string, reason: string) => criticalResult(`${verb} ${JSON.stringify(url)}: ${reason}`)
  const parsed = parseCheckUrl(type.HTTP)
  if (!parsed)
    return criticalResult(`parse ${JSON.stringify(type.HTTP.replace(/^([^/]*\/\/)?.*@/s, '$1xxxxx@'))}: invalid URL`)
  let question: ProbeRequest = { method, ...parsed, headers: headersOf(type), body: type.Body }
  for (let redirects = 0; ; redirects++) {
    const { url } = question
    const shown =
      redirects === 0 && url.password === '' ? type.HTTP : withoutPassword(url).slice(0, MAX_SHOWN_URL_CHARACTERS)
    if (url.protocol !== 'http:' && url.protocol !== 'https:') {
      return failed(shown, `unsupported protocol scheme "${url.protocol.slice(0, -1)}"`)
    }
    try {
      const answer = await request(question, type, dependencies, limit)
      if (answer.location !== undefined) {
        if (redirects >= MAX_REDIRECTS) return failed(shown, `stopped after ${MAX_REDIRECTS} redirects`)
        if (!URL.canParse(answer.location, url.href)) return failed(shown, 'failed to parse Location header')
        question = redirected(question, answer.code, new URL(answer.location, url))
        continue
      }
      const status = answer.code >= 200 && answer.code < 300 ? 'passing' : answer.code === 429 ? 'warning' : 'critical'
      return { status, output: `HTTP ${method} ${shown}: ${answer.code} ${answer.reason} Output: ${answer.body}` }
    } catch (error) {
      const { host, port } = urlAddress(url)
      const address = formatHostPort(host, port)
      return failed(shown, limit.aborted ? TIMED_OUT : formatDialError(address, error))
    }
  }
}

/** Also accepts a URL without a host, or with an IPv6 zone. */
function parseCheckUrl(text: string): Pick<ProbeRequest, 'url' | 'zone'> | undefined {
  const [, start = '', host = '', rest = text] = /^(https?:\/\/(?:[^/?#]*@)?)([^/?#]*)(.*)$/is.exec(text) ?? []
  const [, ip, zone, port] = /^(\[[^%]+)%25([\w.-]+)(\].*)$/.exec(host) ?? []
  const url = URL.parse(start + (zone ? `${ip}${port}` : host.replace(/^:/, `${DEFAULT_HOST}:`)) + rest)
  return url ? { url, zone: zone ? `%${zone}` : '' } : undefined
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
    const key = name.toLowerCase()
    const [first] = values ?? []
    if (!values || first === undefined) continue
    if (first === '' && (key === 'host' || key === 'authorization' || Object.hasOwn(DEFAULT_HEADERS, key))) continue
    if (key === 'host') headers[key] = first
    else headers[key] = key === 'cookie' ? values.join('; ') : [...values]
  }
  return headers
}

/**
 * Builds the request that follows a redirect, as browsers and Go do: after status 301 to 303, the request becomes a GET
 * without a body. The check's headers are dropped if the redirect goes to another host, downgrades to plaintext,
 * or changes the port other than to upgrade to HTTPS.
 */
function redirected({ method, url, zone, headers, body }: ProbeRequest, code: number, next: URL): ProbeRequest {
  const keep = code === 307 || code === 308
  const isAsSafe = next.host === url.host && !(url.protocol === 'https:' && next.protocol === 'http:')
  const isUpgrade = next.hostname === url.hostname && url.protocol === 'http:' && next.protocol === 'https:'
  const isKept = (name: string) => isAsSafe || PUBLIC_HEADERS.has(name) || (isUpgrade && name !== 'host')
  return {
    method: keep || method === 'HEAD' ? method : 'GET',
    url: next,
    zone: next.hostname === url.hostname ? zone : '',
    headers: Object.fromEntries(Object.entries(headers).filter(([name]) => isKept(name))),
    body: keep ? body : '',
  }
}

async function request(
  { method, url, zone, headers, body }: ProbeRequest,
  type: AgentCheckType,
  dependencies: RequestDependencies,
  limit: AbortSignal,
): Promise<ProbeResponse> {
  const { host, port } = urlAddress(url)
  const scheme = url.protocol === 'https:' ? 'https' : 'http'
  const { socket: plain, proxy } = await dependencies.dial({ host: host + zone, port }, scheme)
  const all = {
    host: url.host,
    authorization: basicAuthorization(url),
    'proxy-authorization': proxy ? basicAuthorization(proxy) : [],
    connection: 'close',
    ...headers,
  }
  // For an IP address, Consul verifies that address, and earlier Hanse releases verified the Host header.
  const hosts = isIP(host) === 0 ? [host] : [host, parseHostPort(all.host, port)?.host ?? host]
  const socket =
    scheme === 'https' ? await startTls(plain, { type, hosts, identity: dependencies.identity }, limit) : plain
  const path = url.pathname.replace(/[|^]/g, encodeURIComponent) + url.search
  socket.write(formatRequest(method, proxy ? url.origin + path : path, all, body, Object.keys(type.Header ?? {})))
  const reader = new ResponseReader(socket[Symbol.asyncIterator]())
  const head = await reader.head()
  const location = head.code >= 300 && head.code < 400 && !type.DisableRedirects ? head.location : undefined
  const maxBytes = effectiveCheckOutputMaxBytes(type, dependencies.maxOutputBytes)
  const text = method === 'HEAD' || location !== undefined ? '' : await reader.body(head, maxBytes)
  // A server that handles one connection at a time could not serve the redirect otherwise.
  socket.destroy()
  return { code: head.code, reason: head.reason, body: text, location }
}
