/**
 * The applications of the fault test, and the calls that it makes to them. Every call uses a new connection.
 */
import { once } from 'node:events'
import { type ClientRequest, createServer, request } from 'node:http'
import { request as requestOverTls } from 'node:https'
import { text } from 'node:stream/consumers'
import { errorMessageOf } from '#base'

const LOOPBACK = '127.0.0.1'
const TIMEOUT_MS = 3_000

export interface Identity {
  readonly cert: string
  readonly key: string
}

export class Application {
  readonly #server = createServer((_, response) => response.end('ok'))

  /** Starts listening, or moves to another port. */
  async listen(port: number): Promise<void> {
    await this.close()
    await once(this.#server.listen(port, LOOPBACK), 'listening')
  }

  async close(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve))
    this.#server.closeAllConnections()
    await closed
  }
}

async function resultOf(call: ClientRequest): Promise<string> {
  try {
    const [response] = await once(call.on('error', () => undefined).end(), 'response')
    const body = await text(response)
    return response.statusCode === 200 ? body : `${response.statusCode} ${body}`
  } catch (error) {
    return errorMessageOf(error)
  }
}

const bounded = () => ({ agent: false, signal: AbortSignal.timeout(TIMEOUT_MS) })

export function callUpstream(port: number, usesTls: boolean): Promise<string> {
  return resultOf((usesTls ? requestOverTls : request)({ host: LOOPBACK, port, ...bounded() }))
}

/** The sidecar's certificate has only a SPIFFE ID, which Node cannot verify. */
export function callAsGuest(host: string, port: number, identity: Identity): Promise<string> {
  return resultOf(requestOverTls({ host, port, ...identity, rejectUnauthorized: false, ...bounded() }))
}
