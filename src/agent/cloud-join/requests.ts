/**
 * The HTTP requests of the providers. They follow no redirects, and their errors quote only an error's name and
 * description, because the rest of a response or a file could contain a credential.
 * The lookup's timeout bounds their time and number.
 */
import { Agent as HttpAgent, request as httpRequest, type IncomingMessage } from 'node:http'
import { Agent as HttpsAgent, request as httpsRequest, type RequestOptions } from 'node:https'
import { environment, errorMessageOf, SECOND_MS } from '#base'
import { proxyFor, urlAddress } from '#net'

const MAX_RESPONSE_MIB = 32
const METADATA_TIMEOUT_MS = 5 * SECOND_MS
/** The name of an error, in the formats of the four APIs and of OAuth. */
const ERROR_NAME = /(?:<Code>|"(?:__type|code|reason|error)":\s*")([A-Za-z._#]{1,80})[<"]/
/** Its description. lookup.ts shortens it, and hides secrets. */
const ERROR_TEXT = /<Message>([^<]{1,2000})<|"(?:error_description|[Mm]essage)":\s*"((?:[^"\\]|\\.){1,2000})"/

/** The address of the metadata service in all three clouds. */
export const METADATA_HOST = '169.254.169.254'

/** Returns an agent for a URL. It reads the proxy variables by Go's rules, as Consul does, which differ from Node's. */
export function agentFor(url: URL): HttpAgent {
  const scheme = url.protocol === 'http:' ? 'http' : 'https'
  const proxy = proxyFor(urlAddress(url), scheme, environment())
  const options = proxy ? { proxyEnv: { [`${scheme}_proxy`]: proxy.href } } : {}
  return scheme === 'http' ? new HttpAgent(options) : new HttpsAgent(options)
}

/** Returns the body of a successful response. */
export async function send(address: string | URL, options: RequestOptions = {}, body?: string): Promise<string> {
  const url = new URL(address)
  const request = url.protocol === 'http:' ? httpRequest : httpsRequest
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request(url, { agent: agentFor(url), ...options }, resolve)
      .on('error', reject)
      .end(body)
  })
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of response) {
    bytes += chunk.length
    if (bytes > MAX_RESPONSE_MIB << 20) throw new Error(`${url.host} sent more than ${MAX_RESPONSE_MIB} MiB`)
    chunks.push(chunk)
  }
  const text = Buffer.concat(chunks).toString()
  if (response.statusCode === 200) return text
  const [, inXml, inJson] = ERROR_TEXT.exec(text) ?? []
  const reason = [ERROR_NAME.exec(text)?.[1], inXml ?? inJson].filter(Boolean).join(': ')
  throw new Error(`${url.host} responded with status ${response.statusCode} ${reason.replaceAll(/[\p{C}\s]+/gu, ' ')}`)
}

/** Like JSON.parse(), whose errors quote the text. */
export function parseJson<T>(text: string, what = 'a response'): T {
  try {
    return JSON.parse(text)
  } catch {
    throw new Error(`${what} is not valid JSON`)
  }
}

/** Asks the instance's metadata service, never through a proxy. @param missing - what the settings lack */
export async function readMetadata(missing: string, url: string, options: RequestOptions = {}): Promise<string> {
  const failure = (reason: string) => new Error(`found no ${missing}, and instance metadata ${reason}`)
  if (environment()['HANSE_INSTANCE_METADATA'] === 'off') throw failure('is switched off')
  try {
    return await send(url, { signal: AbortSignal.timeout(METADATA_TIMEOUT_MS), ...options, agent: new HttpAgent() })
  } catch (error) {
    throw failure(`is unavailable: ${errorMessageOf(error)}`)
  }
}

/** Returns the access token in an OAuth 2.0 token response. */
export function accessTokenIn(response: string): string {
  return parseJson<{ access_token: string }>(response).access_token
}

/** Exchanges an OAuth 2.0 grant for an access token. */
export async function requestAccessToken(url: string, grant: Record<string, string>): Promise<string> {
  const headers = { 'content-type': 'application/x-www-form-urlencoded' }
  return accessTokenIn(await send(url, { method: 'POST', headers }, String(new URLSearchParams(grant))))
}

/** Collects a paged list. @param read - gets '' for the first page, and returns no `next` for the last */
export async function allPages(
  read: (page: string) => Promise<{ found: readonly string[]; next: string | undefined }>,
): Promise<string[]> {
  const all: string[] = []
  let page: string | undefined = ''
  do {
    const { found, next } = await read(page)
    all.push(...found)
    page = next
  } while (page)
  return all
}
