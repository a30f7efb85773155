/**
 * Test fixture: a real HTTP server with one changeable response, which supports blocking queries like an agent.
 */
import http from 'node:http'
import type { AddressInfo } from 'node:net'
import { HttpClient } from '../http-client.ts'

interface Waiting {
  readonly response: http.ServerResponse
  readonly known: string
}

export class BlockingServer {
  readonly #server: http.Server
  readonly #waiting = new Set<Waiting>()
  #onRequest: () => void = () => {}
  #status = 200
  #headers: http.OutgoingHttpHeaders = {}
  #version = ''
  #body = ''
  /** The path and query string of each request. */
  readonly requests: string[] = []
  readonly client: HttpClient

  private constructor(server: http.Server) {
    this.#server = server
    this.client = new HttpClient({ address: `127.0.0.1:${(server.address() as AddressInfo).port}` })
    server.on('request', (request, response) => {
      const url = new URL(request.url ?? '', 'http://agent')
      this.requests.push(url.pathname + url.search)
      this.#waiting.add({ response, known: url.searchParams.get('index') ?? url.searchParams.get('hash') ?? '' })
      this.#respond()
      this.#onRequest()
    })
  }

  static async start(): Promise<BlockingServer> {
    const server = http.createServer()
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    return new BlockingServer(server)
  }

  /** Changes the response and sends it to all blocked requests that have a different version. */
  set(body: string, headers: Readonly<Record<string, string>>, status = 200): void {
    this.#status = status
    this.#headers = headers
    this.#version = Object.values(headers)[0] ?? ''
    this.#body = body
    this.#respond()
  }

  /** Responds to all blocked requests as if they had timed out. */
  timeOut(): void {
    this.#respond(true)
  }

  /** Resolves once `count` requests have been received. */
  async waitForRequests(count: number): Promise<void> {
    while (this.requests.length < count) {
      await new Promise<void>((resolve) => {
        this.#onRequest = resolve
      })
    }
  }

  async close(): Promise<void> {
    this.client.close()
    this.#server.closeAllConnections()
    await new Promise((resolve) => this.#server.close(resolve))
  }

  #respond(always = false): void {
    for (const waiting of this.#waiting) {
      if (!always && this.#version !== '' && waiting.known === this.#version) continue
      this.#waiting.delete(waiting)
      waiting.response.writeHead(this.#status, this.#headers).end(this.#body)
    }
  }
}
