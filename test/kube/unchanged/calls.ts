/**
 * Clients for the test applications' protocols. Runs in pods, and opens a new connection for each call.
 */
import { get } from 'node:http'
import { connect as connectHttp2 } from 'node:http2'
import { connect } from 'node:net'

const TIMEOUT_MS = 10_000
/** A PostgreSQL 3.0 startup message for the user `postgres`. */
const POSTGRES_STARTUP = Buffer.from('\0\0\0\x17\0\x03\0\0user\0postgres\0\0', 'latin1')
/** PostgreSQL's AuthenticationOk message. */
const POSTGRES_OK = 'R\0\0\0\x08\0\0\0\0'

type Client = (url: URL, resolve: (result: string) => void, reject: (error: Error) => void) => void

const http: Client = (url, resolve, reject) => {
  get(url, { agent: false }, async (response) => {
    const text = await response.toArray().then((chunks) => chunks.join(''), reject)
    if (response.statusCode === 200) resolve(String(text))
    else reject(new Error(`${response.statusCode} ${text}`))
  }).on('error', reject)
}

const grpc: Client = (url, resolve, reject) => {
  const session = connectHttp2(`http://${url.host}`).on('error', reject)
  const headers = {
    ':method': 'POST',
    ':path': '/shop.Checkout/Pay',
    'content-type': 'application/grpc',
    te: 'trailers',
  }
  session
    .request(headers)
    .on('trailers', (trailers) => resolve(`grpc-status ${trailers['grpc-status']}`))
    .on('error', reject)
    .on('close', () => session.close(() => reject(new Error('no gRPC trailers'))))
    .end(Buffer.alloc(5))
    .resume()
}

const tcp =
  (request: (url: URL) => Buffer | string, parse: (response: string) => string): Client =>
  (url, resolve, reject) => {
    const socket = connect(Number(url.port), url.hostname, () => socket.write(request(url)))
    socket.on('error', reject).on('close', () => reject(new Error('closed without a response')))
    socket.once('data', (data) => {
      resolve(parse(data.toString('latin1')))
      socket.end()
    })
  }

const CLIENTS: Readonly<Record<string, Client>> = {
  'http:': http,
  'grpc:': grpc,
  // The path is the command, such as /GET/key.
  'redis:': tcp(
    ({ pathname }) => `${pathname.replaceAll('/', ' ').trim()}\r\n`,
    (response) => response.replace(/^\$\d+\r\n/, '').trim(),
  ),
  'postgres:': tcp(
    () => POSTGRES_STARTUP,
    (response) => (response.startsWith(POSTGRES_OK) ? 'authenticated' : `failed: ${JSON.stringify(response)}`),
  ),
}

/** Makes one call, and returns the response or `failed: REASON`. */
export const call = (address: string): Promise<string> =>
  new Promise<string>((resolve, reject) => {
    const url = new URL(address)
    setTimeout(() => reject(new Error('timeout')), TIMEOUT_MS).unref()
    CLIENTS[url.protocol]?.(url, resolve, reject)
  }).catch((error: Error) => `failed: ${error.message}`)
