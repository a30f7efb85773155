/**
 * Carries HTTP connections to the servers through the user's kubectl: with `port-forward`, or over the streams of `exec`.
 */
import type { ChildProcessWithoutNullStreams } from 'node:child_process'
import { once } from 'node:events'
import { connect } from 'node:net'
import { createInterface } from 'node:readline'
import { Duplex } from 'node:stream'
import { errorCodeOf, errorMessageOf, SECOND_MS } from '#base'
import { kubernetesError } from '#kubernetes'
import { spawnTool, type ToolSpawner } from './shared-credential.ts'
import { superviseProcess } from './tool-process.ts'

const START_TIMEOUT_MS = 60 * SECOND_MS
const MAX_ERROR_CHARACTERS = 2_000

/** With `exec`, the container's environment says where the servers are. */
export type TunnelTarget =
  | { readonly kind: 'port-forward'; readonly pod: string; readonly port: number; readonly isTls: boolean }
  | { readonly kind: 'exec'; readonly pod: string; readonly container: string }

export interface PodTunnel {
  /** False once kubectl has exited. */
  readonly isOpen: boolean
  /** Opens a connection for plain HTTP. @throws TUNNEL_FAILED */
  connect(): Promise<Duplex>
  close(): void
}

interface Kubectl {
  readonly child: ChildProcessWithoutNullStreams
  /** Awaits a step, which fails with kubectl's error if kubectl exits first. */
  step<T>(promise: Promise<T>): Promise<T>
}

type KubectlStarter = (args: readonly string[]) => Kubectl

function startKubectl(spawner: ToolSpawner, args: readonly string[], pod: string): Kubectl {
  const child = spawner('kubectl', args)
  superviseProcess(child)
  // kubectl would otherwise outlive a command that crashes or is interrupted twice.
  const kill = () => child.kill()
  process.once('exit', kill)
  child.on('close', () => process.off('exit', kill))
  let errors = ''
  let exit: Error | undefined
  const waiting = new Set<(error: Error) => void>()
  const end = (error: Error) => {
    exit ??= error
    for (const reject of waiting) reject(exit)
  }
  const failed = (reason: string) => kubernetesError('TUNNEL_FAILED', { pod, reason })
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    errors = (errors + text).slice(-MAX_ERROR_CHARACTERS)
  })
  child.stdin.on('error', () => {
    // kubectl has exited, and its error output says why.
  })
  child.on('error', (error) => {
    const isMissing = errorCodeOf(error) === 'ENOENT'
    end(isMissing ? kubernetesError('TOOL_MISSING', { program: 'kubectl' }, error) : failed(error.message))
  })
  child.on('close', (code, signal) => end(failed(errors.trim() || `kubectl exited with ${code ?? signal}`)))
  return {
    child,
    async step<T>(promise: Promise<T>) {
      const { promise: ended, reject } = Promise.withResolvers<never>()
      const timer = setTimeout(() => {
        end(failed(`kubectl did not respond within ${START_TIMEOUT_MS / SECOND_MS} s${errors && `: ${errors.trim()}`}`))
        child.kill()
      }, START_TIMEOUT_MS)
      if (exit) reject(exit)
      waiting.add(reject)
      try {
        return await Promise.race([ended, promise])
      } catch (error) {
        throw exit ?? failed(errorMessageOf(error))
      } finally {
        clearTimeout(timer)
        waiting.delete(reject)
      }
    },
  }
}

const isRunning = ({ child }: Kubectl): boolean => child.exitCode === null && child.signalCode === null && !child.killed

async function forwardPort(start: KubectlStarter, pod: string, port: number, isTls: boolean): Promise<PodTunnel> {
  const kubectl = start(['port-forward', '--address', '127.0.0.1', `pod/${pod}`, `:${port}`])
  const listening = Promise.withResolvers<number>()
  const accepted: (() => void)[] = []
  createInterface({ input: kubectl.child.stdout }).on('line', (line) => {
    const localPort = /^Forwarding from 127\.0\.0\.1:(\d+)/.exec(line)?.[1]
    if (localPort !== undefined) listening.resolve(Number(localPort))
    else if (line.startsWith('Handling connection')) accepted.shift()?.()
  })
  const localPort = await kubectl.step(listening.promise)
  return {
    get isOpen() {
      return isRunning(kubectl)
    },
    async connect() {
      const socket = connect({ host: '127.0.0.1', port: localPort, noDelay: true })
      // Once kubectl has exited, another local user can listen on its port. So no token is sent before kubectl has
      // confirmed the connection.
      const confirmed = new Promise<void>((resolve) => accepted.push(resolve))
      const failed = once(socket, 'error').then(([error]) => Promise.reject(error))
      await kubectl.step(Promise.race([confirmed, failed])).catch((error: unknown) => {
        socket.destroy()
        kubectl.child.kill()
        throw error
      })
      if (socket.destroyed || socket.readableEnded)
        throw kubernetesError('TUNNEL_FAILED', { pod, reason: 'the pod closed the connection' })
      if (!isTls) return socket
      // Kubernetes has authenticated the pod, as it does for `kubectl exec`. The CA is in a Secret that the user need not read.
      const secure = process.getBuiltinModule('node:tls').connect({ socket, rejectUnauthorized: false })
      // Node's HTTP client discards a connection with unread bytes, even if they belong to the handshake.
      await kubectl.step(once(secure, 'secureConnect'))
      return secure
    },
    close: () => void kubectl.child.kill(),
  }
}

/**
 * Runs in the pod, and connects each HTTP/2 stream on its standard streams to the servers. It is a script, not a command of
 * `hanse`, so that it does not depend on the version of the servers' image.
 */
const RELAY_SCRIPT = `
const { env, stdin, stdout, exit } = require('process'), { protocol, hostname, port } = new URL(env.CONSUL_HTTP_ADDR)
const file = (path) => (path ? require('fs').readFileSync(path) : undefined), isTls = protocol === 'https:'
const name = env.CONSUL_TLS_SERVER_NAME, identity = require('net').isIP(name) ? { checkServerIdentity: (_, cert) => require('tls').checkServerIdentity(name, cert) } : { servername: name }
require('http2').createServer().on('stream', (stream) => {
  const tls = isTls && { ca: file(env.CONSUL_CACERT), cert: file(env.CONSUL_CLIENT_CERT), key: file(env.CONSUL_CLIENT_KEY), ...identity }
  const socket = require(isTls ? 'tls' : 'net').connect({ host: hostname, port: port || (isTls ? 443 : 80), timeout: 10000, ...tls }, () => {
    if (stream.destroyed) return
    stream.respond({ ':status': 200 })
    stream.pipe(socket.setTimeout(0)).pipe(stream)
  })
  socket.on('timeout', () => socket.destroy(new Error('connection timed out'))).on('error', ({ message, code }) => {
    if (stream.destroyed || stream.headersSent) stream.destroy()
    else stream.respond({ ':status': 502, reason: encodeURIComponent(message || code) }, { endStream: true })
  })
  stream.on('error', () => {}).on('close', () => socket.destroy())
}).emit('connection', require('stream').Duplex.from({ readable: stdin.on('end', exit), writable: stdout }))
`
/** The relay shares the container's memory limit. */
const RELAY_COMMAND = ['node', '--max-semi-space-size=1', '--use-system-ca', '--eval', RELAY_SCRIPT]

async function relayOverExec(start: KubectlStarter, pod: string, container: string): Promise<PodTunnel> {
  const kubectl = start(['exec', '--stdin', pod, '--container', container, '--', ...RELAY_COMMAND])
  const { stdin, stdout } = kubectl.child
  // It passes on neither an error nor the end of the output, because Node.js fails an assertion if a session writes after
  // those. HTTP/2's flow control limits what it buffers.
  const streams = new Duplex({ read() {}, write: (chunk, _, done) => void stdin.write(chunk, () => done()) })
  stdout.on('data', (chunk) => streams.push(chunk))
  const session = process.getBuiltinModule('node:http2').connect('http://relay', { createConnection: () => streams })
  const close = () => {
    streams.destroy()
    kubectl.child.kill()
  }
  session.on('error', () => stdin.end())
  kubectl.child.on('close', close)
  await kubectl.step(new Promise((resolve) => session.once('remoteSettings', resolve)))
  return {
    get isOpen() {
      return isRunning(kubectl) && !session.destroyed
    },
    async connect() {
      const stream = session.request({ ':method': 'CONNECT', ':authority': 'servers' })
      stream.on('error', () => {
        // The HTTP client reports an error of a connection in use.
      })
      const [headers] = await kubectl.step(once(stream, 'response'))
      // An HTTP agent calls these methods of a socket when it keeps a connection for the next request.
      if (headers[':status'] === 200) return Object.assign(stream, { setKeepAlive() {}, ref() {}, unref() {} })
      stream.destroy()
      throw kubernetesError('TUNNEL_FAILED', { pod, reason: decodeURIComponent(String(headers.reason)) })
    },
    close,
  }
}

/**
 * @param flags - select the cluster and namespace
 * @throws TUNNEL_FAILED, TOOL_MISSING
 */
export function openPodTunnel(flags: readonly string[], target: TunnelTarget, spawner = spawnTool): Promise<PodTunnel> {
  const start: KubectlStarter = (args) => startKubectl(spawner, [...flags, ...args], target.pod)
  return target.kind === 'exec'
    ? relayOverExec(start, target.pod, target.container)
    : forwardPort(start, target.pod, target.port, target.isTls)
}
