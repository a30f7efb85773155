/**
 * Test helper: runs a command line against a real HTTP server that returns canned responses and records the requests.
 */
import http from 'node:http'
import { PassThrough, Readable, Writable } from 'node:stream'
import { setTimerErrorHandler } from '#base'
import { runCommandLine } from '../program.ts'

/** A canned response of the fake agent. */
export interface CannedResponse {
  readonly status?: number
  readonly body?: unknown
  readonly headers?: Readonly<Record<string, string>>
}

/**
 * Responses keyed by "METHOD path?query". If the value is a list, the responses are served in order and the last
 * response repeats.
 */
export type CannedResponses = Readonly<Record<string, CannedResponse | readonly CannedResponse[]>>

/** A request that the fake agent received. */
export interface RecordedCliRequest {
  readonly line: string
  readonly headers: http.IncomingHttpHeaders
  readonly body: string
}

/** A command's exit status, output and recorded requests. */
export interface CliRunResult {
  readonly status: number
  readonly stdout: string
  readonly stderr: string
  /** Standard output and standard error, interleaved as on a terminal. */
  readonly both: string
  readonly asked: readonly RecordedCliRequest[]
}

export interface CliRunOptions {
  readonly answers?: CannedResponses
  readonly stdin?: Readable
  readonly env?: Readonly<Record<string, string | undefined>>
  readonly signal?: AbortSignal
  /** Whether standard output and standard error are terminals. */
  readonly isTerminal?: boolean
}

function send(response: http.ServerResponse, { status = 200, body = '', headers = {} }: CannedResponse): void {
  const text = typeof body === 'string' || Buffer.isBuffer(body) ? body : JSON.stringify(body)
  response.writeHead(status, headers).end(text)
}

function startServer(answers: CannedResponses, asked: RecordedCliRequest[]): Promise<http.Server> {
  const turns = new Map<string, number>()
  const server = http.createServer(async (request, response) => {
    const line = `${request.method} ${request.url}`
    const body = Buffer.concat(await request.toArray()).toString('utf8')
    asked.push({ line, headers: request.headers, body })
    const prepared = answers[line]
    const turn = turns.get(line) ?? 0
    turns.set(line, turn + 1)
    const list: readonly (CannedResponse | undefined)[] = Array.isArray(prepared) ? prepared : [prepared]
    send(response, list[turn] ?? list.at(-1) ?? { status: 500, body: `no canned response for ${line}` })
  })
  return new Promise((resolve) => server.listen(0, '127.0.0.1', () => resolve(server)))
}

/**
 * Returns a stream that records its output in two buffers: `own` for this stream alone, and `both` for standard output
 * and standard error interleaved.
 */
function recordingStream(own: Buffer[], both: Buffer[], isTTY: boolean): Writable {
  const kept = new Writable({
    write(chunk: Buffer, _, done) {
      own.push(Buffer.from(chunk))
      both.push(Buffer.from(chunk))
      done()
    },
  })
  return Object.assign(kept, { isTTY })
}

/**
 * Returns a function that removes the error handlers that are installed from now on. A long-running command handles the
 * errors of its process, which would hide those of later tests.
 */
export function trackErrorHandlers(): () => void {
  const before = process.listeners('uncaughtException')
  return () => {
    setTimerErrorHandler(undefined)
    for (const handler of process.listeners('uncaughtException'))
      if (!before.includes(handler)) process.off('uncaughtException', handler)
  }
}

/** Runs a command in this process, against a fake agent that returns the canned responses. */
export async function runCommand(words: readonly string[], options: CliRunOptions = {}): Promise<CliRunResult> {
  const asked: RecordedCliRequest[] = []
  const server = options.answers ? await startServer(options.answers, asked) : undefined
  const [stdout, stderr, both]: [Buffer[], Buffer[], Buffer[]] = [[], [], []]
  const address = server?.address()
  const port = typeof address === 'object' && address ? address.port : 1
  const removeErrorHandlers = trackErrorHandlers()
  try {
    const status = await runCommandLine(words, {
      env: { CONSUL_HTTP_ADDR: `127.0.0.1:${port}`, ...options.env },
      stdin: options.stdin ?? Readable.from([]),
      stdout: recordingStream(stdout, both, options.isTerminal ?? false),
      stderr: recordingStream(stderr, both, options.isTerminal ?? false),
      signal: options.signal ?? new AbortController().signal,
    })
    const text = (parts: readonly Buffer[]) => Buffer.concat(parts).toString('utf8')
    return { status, stdout: text(stdout), stderr: text(stderr), both: text(both), asked }
  } finally {
    removeErrorHandlers()
    server?.closeAllConnections()
    server?.close()
  }
}

/** A standard input stream that never closes. */
export const neverClosingStdin = (): Readable => new PassThrough()
