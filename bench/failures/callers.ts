/**
 * A client for each protocol of the benchmark `failures`. None retries. A pooled client gives up a connection on which
 * a call has timed out, which is the best that a client without the mesh can do.
 */
import { once } from 'node:events'
import { Agent, type IncomingMessage, request } from 'node:http'
import { type ClientHttp2Session, connect as connectHttp2 } from 'node:http2'
import { connect, type Socket } from 'node:net'
import { buffer, text } from 'node:stream/consumers'
import { grpcFrame, type Kind } from './kinds.ts'

/** Options of an HTTP or gRPC call. */
export interface CallOptions {
  readonly uploadBytes?: number
  readonly downloadBytes?: number
  /** Makes the application respond with the headers that mark a refusal. */
  readonly hasMarks?: boolean
}

/** Makes one call. @returns the name of the application that responded @throws if the call fails */
export type Caller = (id: string, signal: AbortSignal, options?: CallOptions) => Promise<string>

const ignore = () => undefined

const headersOf = (id: string, { downloadBytes, hasMarks }: CallOptions) => ({
  'x-call': id,
  ...(downloadBytes && { 'x-download': downloadBytes }),
  ...(hasMarks && { 'x-marks': 'yes' }),
})

function nameIn(body: string, { downloadBytes = body.length }: CallOptions): string {
  if (body.length !== downloadBytes) throw new Error(`received ${body.length} of ${downloadBytes} bytes`)
  return body.trimEnd()
}

function httpCaller(host: string, { port, protocol, isPooled }: Kind): Caller {
  const agent = isPooled && new Agent({ keepAlive: true })
  return async (id, signal, options = {}) => {
    const sent = request({ host, port, agent, signal, method: protocol.toUpperCase(), headers: headersOf(id, options) })
    sent.on('error', ignore).end(protocol === 'post' ? id.padEnd(options.uploadBytes ?? 0) : undefined)
    const [response] = (await once(sent, 'response')) as [IncomingMessage]
    const body = await text(response)
    if (response.statusCode !== 200) throw new Error(`${response.statusCode} ${body}`)
    return nameIn(body, options)
  }
}

function http2Caller(host: string, { port, protocol, isPooled }: Kind): Caller {
  const isGrpc = protocol === 'grpc'
  const headers = { ':method': 'POST', ':path': '/bench.Failures/Call' }
  const grpc = isGrpc && { 'content-type': 'application/grpc', te: 'trailers' }
  let pooled: ClientHttp2Session | undefined
  return async (id, signal, options = {}) => {
    const session =
      pooled && !pooled.closed && !pooled.destroyed
        ? pooled
        : connectHttp2(`http://${host}:${port}`, { maxSessionMemory: 100 }).on('error', ignore)
    if (isPooled) pooled = session
    const stream = session.request({ ...headers, ...grpc, ...headersOf(id, options) }, { signal })
    const seen: Record<string, unknown> = {}
    for (const event of ['response', 'trailers']) stream.on(event, (more) => Object.assign(seen, more))
    try {
      const message = id.padEnd(options.uploadBytes ?? 0)
      const body = (await buffer(stream.end(isGrpc ? grpcFrame(message) : message))).toString('latin1')
      const [status, success] = isGrpc ? [seen['grpc-status'], '0'] : [seen[':status'], 200]
      if (status !== success) throw new Error(`${status ?? 'reset'} ${seen['grpc-message'] ?? body}`)
      return nameIn(isGrpc ? body.slice(grpcFrame('').length) : body, options)
    } finally {
      if (!isPooled || signal.aborted) session.close()
    }
  }
}

function tcpCaller(host: string, { port, isPooled }: Kind): Caller {
  let idle: Socket[] = []
  return async (id, signal) => {
    idle = idle.filter((each) => each.readyState === 'open')
    const socket = idle.pop() ?? connect(port, host).on('error', ignore)
    const name = await new Promise<string>((resolve, reject) => {
      const fail = () => reject(new Error('closed'))
      signal.addEventListener('abort', () => socket.destroy())
      socket.once('close', fail).once('data', (data) => {
        socket.off('close', fail)
        resolve(String(data))
      })
      socket.write(id)
    })
    if (isPooled) idle.push(socket)
    else socket.end()
    return name
  }
}

/** Returns a client that has a pool of its own, if its kind is pooled. */
export function callerOf(host: string, kind: Kind): Caller {
  if (kind.protocol === 'tcp') return tcpCaller(host, kind)
  return kind.appProtocol === 'http' ? httpCaller(host, kind) : http2Caller(host, kind)
}
