/**
 * A connection that a test keeps open, to an HTTP application or to an application that echoes its input.
 */
import { createServer, type Server, type Socket } from 'node:net'

export const GREETING = 'hello\n'
const REQUEST = 'GET / HTTP/1.1\r\nHost: test\r\n\r\n'
const TIMEOUT_MS = 5_000

/** Serves a connection with a server-first protocol: sends a greeting, and then echoes. */
export function greetAndEcho(socket: Socket): void {
  socket.on('error', () => socket.destroy())
  socket.write(GREETING)
  socket.pipe(socket)
}

export const echoApplication = (): Server => createServer(greetAndEcho)

export class HeldConnection {
  /** Everything that the peer has sent. */
  received = ''
  readonly socket: Socket
  readonly #isHttp: boolean
  #wake = () => {}

  constructor(socket: Socket, protocol: string) {
    this.socket = socket
    this.#isHttp = protocol === 'http'
    socket.on('error', () => socket.destroy())
    socket.on('close', () => this.#wake())
    socket.on('data', (chunk) => {
      this.received += chunk
      this.#wake()
    })
  }

  get isClosed(): boolean {
    return this.socket.closed
  }

  /** Whether a request reaches the application. @throws if the peer neither responds nor closes the connection */
  async works(): Promise<boolean> {
    const from = this.received.length
    this.socket.write(this.#isHttp ? REQUEST : 'ping')
    const response = await this.#until(this.#isHttp ? /HTTP\/1\.1 \d{3}/ : /ping/, from)
    return response === 'ping' || response === 'HTTP/1.1 200'
  }

  /** Whether the application's greeting arrives although the client sends nothing. */
  async isGreeted(): Promise<boolean> {
    return (await this.#until(/hello/, 0)) !== undefined
  }

  async #until(pattern: RegExp, from: number): Promise<string | undefined> {
    const timeout = AbortSignal.timeout(TIMEOUT_MS)
    timeout.addEventListener('abort', () => this.#wake())
    for (;;) {
      const [found] = pattern.exec(this.received.slice(from)) ?? []
      if (found !== undefined || this.isClosed) return found
      timeout.throwIfAborted()
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
  }
}

/** Whether one request on a new connection reaches the application. */
export async function worksOnce(connection: HeldConnection): Promise<boolean> {
  try {
    return await connection.works()
  } finally {
    connection.socket.destroy()
  }
}
