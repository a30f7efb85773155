/**
 * HTTP proxies: which one the environment names for a target, and the CONNECT request. A proxy's URL may contain a
 * password, so only its `host` may be shown.
 *
 * Source: the documentation of Go's package httpproxy; RFC 9110 §9.3.6.
 */
import type { Socket } from 'node:net'
import {
  canonicalHost,
  createCidrMatcher,
  type HostPort,
  isCidr,
  isLoopback,
  type Logger,
  parseHostPort,
  withoutBrackets,
} from '#base'

const MAX_RESPONSE_BYTES = 64 * 1024

/** Returns the proxy that the environment names for a target. */
export function proxyFor(
  target: HostPort,
  scheme: 'http' | 'https',
  env: Readonly<NodeJS.ProcessEnv>,
): URL | undefined {
  const variable = (name: string) => env[name.toUpperCase()] || env[name] || ''
  const text = variable(`${scheme}_proxy`)
  const host = canonicalHost(target.host)
  if (text === '' || isLoopback(host)) return undefined
  const exceptions = variable('no_proxy').split(',')
  if (exceptions.some((entry) => matches(entry.trim(), host, target.port))) return undefined
  return parseProxyUrl(text)
}

/** Logs a warning, without the value, if proxyFor() would ignore HTTPS_PROXY. */
export function warnOfUnusableProxy(env: Readonly<NodeJS.ProcessEnv>, log: Pick<Logger, 'warn'>): void {
  const text = env['HTTPS_PROXY'] || env['https_proxy']
  if (text && !parseProxyUrl(text))
    log.warn('ignoring HTTPS_PROXY: it must be an http:// or https:// URL, with percent-encoded credentials')
}

function parseProxyUrl(text: string): URL | undefined {
  const url = URL.parse(text.includes('://') ? text : `http://${text}`)
  // With an unencoded / ? or # in the password, the credentials would be taken for the host, and shown in errors.
  if (url && `${url.pathname}${url.search}${url.hash}`.includes('@')) return undefined
  return url?.protocol === 'http:' || url?.protocol === 'https:' ? url : undefined
}

function matches(entry: string, host: string, port: number): boolean {
  if (entry === '*') return true
  if (isCidr(entry)) return createCidrMatcher([entry])?.(host) === true
  const pattern = parseHostPort(entry.replace(/^\*\./, '.'), port)
  if (pattern?.port !== port) return false
  const name = canonicalHost(pattern.host)
  return host === name || host.endsWith(name.startsWith('.') ? name : `.${name}`)
}

/** Returns the values of an authorization header for a URL's credentials: one, or none. */
export function basicAuthorization({ username, password }: URL): string[] {
  if (username === '' && password === '') return []
  const bytes = `${username}:${password}`.replace(/%([\da-f]{2})/gi, (_, hex) =>
    String.fromCharCode(Number.parseInt(hex, 16)),
  )
  return [`Basic ${btoa(bytes)}`]
}

/** Returns the host and port to connect to for an HTTP or HTTPS URL. */
export function urlAddress({ hostname, port, protocol }: URL): HostPort {
  return { host: withoutBrackets(hostname), port: Number(port || (protocol === 'https:' ? 443 : 80)) }
}

/**
 * Asks a proxy to connect the socket to a target. To cancel the request, destroy the socket.
 *
 * @param target - as "host:port"
 * @throws without any text from the proxy, which could repeat the credentials
 */
export async function requestProxyConnect(socket: Socket, target: string, proxy: URL): Promise<void> {
  // Another datacenter chooses its gateways' addresses, and must not be able to add a header or a request.
  if (!/^[\w.:%[\]-]+$/.test(target)) throw new Error('invalid address')
  const credentials = basicAuthorization(proxy).map((value) => `Proxy-Authorization: ${value}`)
  socket.write([`CONNECT ${target} HTTP/1.1`, `Host: ${target}`, ...credentials, '', ''].join('\r\n'))
  // The target may already have sent something, such as its HTTP/2 settings.
  socket.unshift(await readConnectResponse(socket))
}

/** @returns the bytes that follow the response */
async function readConnectResponse(socket: Socket): Promise<Buffer> {
  let text = ''
  let receivedBytes = 0
  for await (const chunk of socket.iterator({ destroyOnReturn: false })) {
    text += chunk.toString('latin1')
    receivedBytes += chunk.length
    for (let end = /\n\r?\n/.exec(text); end; end = /\n\r?\n/.exec(text)) {
      const status = /^HTTP\/\d\.\d +(\d{3})\s/.exec(text)?.[1]
      if (status === undefined) throw new Error('the response is not HTTP')
      text = text.slice(end.index + end[0].length)
      if (status.startsWith('2')) return Buffer.from(text, 'latin1')
      if (!status.startsWith('1')) throw new Error(`status ${status}`)
    }
    if (receivedBytes > MAX_RESPONSE_BYTES) throw new Error('the response is too long')
  }
  throw new Error('closed without a response')
}
