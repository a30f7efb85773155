/**
 * Reads HTTP/1.x from a socket byte for byte, and a server whose responses each exchange scripts.
 */
import { randomUUID } from 'node:crypto'
import { connect, createServer, type Socket } from 'node:net'
import { inProcess, LOOPBACK, type Observation } from './exchange.ts'

/** A start line and its header lines, as they were sent. */
export interface Head {
  readonly line: string
  readonly fields: readonly string[]
}

/** A message's body. It is complete if it ended as its framing says. */
export interface Body {
  readonly text: string
  readonly trailers: string
  readonly isComplete: boolean
}

/** Returns the value of a header's first line. */
export const fieldOf = ({ fields }: Head, name: string): string | undefined =>
  fields
    .find((field) => field.toLowerCase().startsWith(`${name}:`))
    ?.slice(name.length + 1)
    .trim()

/** One end of a connection. It reads only on demand, so that a test decides how slow a reader is. */
export class Wire {
  readonly socket: Socket
  /** How the peer has ended the connection. */
  ending: 'close' | 'reset' | undefined
  #unread = ''

  constructor(socket: Socket) {
    this.socket = socket.setEncoding('latin1').setNoDelay()
    socket.on('end', () => (this.ending ??= 'close')).on('error', () => (this.ending ??= 'reset'))
  }

  /** Resolves when the kernel has the text, or the write has failed. */
  send(text: string | Buffer): Promise<boolean> {
    return new Promise((resolve) => this.socket.write(text, 'latin1', (error) => resolve(!error)))
  }

  /** Returns the text before `delimiter`, or undefined if the connection ends first. */
  async upTo(delimiter: string): Promise<string | undefined> {
    while (!this.#unread.includes(delimiter)) if (!(await this.#fill())) return undefined
    return this.#take(this.#unread.indexOf(delimiter) + delimiter.length).slice(0, -delimiter.length)
  }

  /** Returns that many bytes, or fewer if the connection ends first. */
  async bytes(count: number): Promise<string> {
    while (this.#unread.length < count && (await this.#fill()));
    return this.#take(count)
  }

  /** Returns the next head. Its line is empty if the connection ends first. */
  async head(): Promise<Head> {
    const [line = '', ...fields] = ((await this.upTo('\r\n\r\n')) ?? '').split('\r\n')
    return { line, fields }
  }

  /** Reads the body that follows a head, except that of a response to HEAD. */
  async body(head: Head): Promise<Body> {
    const length = fieldOf(head, 'content-length')
    if (/^HTTP\S+ (1..|204|304)/.test(head.line)) return { text: '', trailers: '', isComplete: true }
    if (/chunked$/i.test(fieldOf(head, 'transfer-encoding') ?? '')) return this.#chunks()
    const isDelimitedByClose = length === undefined && head.line.startsWith('HTTP/')
    const text = await this.bytes(isDelimitedByClose ? Number.POSITIVE_INFINITY : Number(length ?? 0))
    const isComplete = isDelimitedByClose ? this.ending === 'close' : text.length === Number(length ?? 0)
    return { text, trailers: '', isComplete }
  }

  async #chunks(): Promise<Body> {
    let text = ''
    for (;;) {
      const size = Number.parseInt((await this.upTo('\r\n')) ?? '', 16)
      if (Number.isNaN(size)) return { text, trailers: '', isComplete: false }
      if (size === 0) break
      text += await this.bytes(size)
      await this.bytes(2)
    }
    const trailers: string[] = []
    for (;;) {
      const line = await this.upTo('\r\n')
      if (!line) return { text, trailers: trailers.join('\n'), isComplete: line === '' }
      trailers.push(line)
    }
  }

  #take(count: number): string {
    const taken = this.#unread.slice(0, count)
    this.#unread = this.#unread.slice(taken.length)
    return taken
  }

  async #fill(): Promise<boolean> {
    const { socket } = this
    for (;;) {
      const chunk: string | null = socket.read()
      if (chunk !== null) {
        this.#unread += chunk
        return true
      }
      if (this.ending || socket.destroyed) return false
      await new Promise<void>((resolve) => {
        const wake = () => {
          socket.off('readable', wake).off('end', wake).off('close', wake)
          resolve()
        }
        socket.on('readable', wake).on('end', wake).on('close', wake)
      })
    }
  }
}

/** The header that tells the scripted application which exchange a request belongs to. */
export const MARK = 'Exchange'

/** The application's part of an exchange. It runs for each request, after the head has arrived. */
export type Script = (wire: Wire, head: Head) => Promise<Observation | undefined>
const scripts = new Map<string | undefined, (wire: Wire, head: Head) => Promise<unknown>>()

/** Runs the script that each head on a connection names. */
export async function serve(socket: Socket): Promise<void> {
  const wire = new Wire(socket)
  for (;;) {
    const head = await wire.head()
    const script = scripts.get(fieldOf(head, MARK.toLowerCase()))
    if (!script) return void socket.end()
    await script(wire, head)
  }
}

export const SCRIPTED = inProcess('scripted', 'http', createServer({ allowHalfOpen: true }, serve))

/** What the client's part of an exchange needs. */
export interface Caller {
  readonly port: number
  /** The header line that each request must have. */
  readonly mark: string
  /** Opens a connection, which closes with the exchange. */
  open(): Wire
  /** Returns a request's head with a host and the mark. */
  head(line: string, ...fields: readonly string[]): string
}

/** Returns the `run` of an exchange with {@link SCRIPTED}. The application's fields get the prefix `app`. */
export const scripted =
  (client: (caller: Caller) => Promise<Observation>, script: Script) =>
  async (port: number): Promise<Observation> => {
    const id = randomUUID()
    const served: Promise<Observation | undefined>[] = []
    scripts.set(id, (wire, head) => served[served.push(script(wire, head)) - 1]!)
    const sockets: Socket[] = []
    const mark = `${MARK}: ${id}`
    const open = () => new Wire(sockets[sockets.push(connect({ port, host: LOOPBACK, allowHalfOpen: true })) - 1]!)
    const head: Caller['head'] = (line, ...fields) => [line, 'Host: app', mark, ...fields, '', ''].join('\r\n')
    try {
      const seen = await client({ port, mark, open, head })
      const last = Object.entries((await served.at(-1)) ?? {}).map(([key, value]) => [`app ${key}`, value])
      return { ...seen, 'app requests': served.length, ...Object.fromEntries(last) }
    } finally {
      scripts.delete(id)
      for (const socket of sockets) socket.destroy()
    }
  }
