/**
 * Entry point of a worker thread, which shares the HTTP and DNS ports with the main thread and serves cached responses.
 */
import { type EventEmitter, once } from 'node:events'
import type { Server } from 'node:net'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { parentPort, workerData } from 'node:worker_threads'
import { currentThreadHeap, errorMessageOf, surviveUncaughtErrors, systemClock } from '#base'
import { CacheGenerationCounters } from '#cache'
import { DnsWorker } from './dns-worker.ts'
import { HttpWorker } from './http-worker.ts'
import { MainThreadConnector } from './main-link.ts'
import {
  type MessageFromWorker,
  type MessageToWorker,
  WORKER_DNS_CACHE_TOTAL_BYTES,
  WORKER_HTTP_CACHE_TOTAL_BYTES,
  type WorkerThreadOptions,
} from './messages.ts'

/** The listen backlog, sized for thousands of clients reconnecting at once. */
const BACKLOG = 1024
/** Maximum event-loop ticks that a draining worker waits for a port's queue to empty. */
const MAX_QUIET_TICKS = 4 * BACKLOG

/** A TCP server or a UDP socket. */
type Port = EventEmitter & { close(): unknown }

async function run(
  options: WorkerThreadOptions,
  post: (message: MessageFromWorker) => void,
): Promise<(message: MessageToWorker) => void> {
  const generations = new CacheGenerationCounters(options.generations)
  const link = new MainThreadConnector(options.socket, systemClock, post)
  const http = new HttpWorker(options, generations, link, systemClock)
  const dns = new DnsWorker(generations, systemClock, post)
  const open = new Set<Port>()
  for (const address of options.http) {
    const { host, port } = address
    const server: Server = http.server(address)
    server.listen({ host, port, backlog: BACKLOG, reusePort: true })
    await once(server, 'listening')
    open.add(server)
  }
  for (const { host, port } of options.dns) {
    const socket = dns.socket(host)
    socket.bind(port, host)
    await once(socket, 'listening')
    socket.on('error', () => {})
    open.add(socket)
  }
  // A TCP server emits 'close' after its last connection has closed.
  const closed = [...open].map((port) => new Promise((resolve) => port.once('close', resolve)))
  // Force a garbage collection. Startup leaves 3 MiB of garbage, and the heap is too small to trigger one.
  currentThreadHeap()?.collect()
  const share = (part: number) => {
    http.limit(WORKER_HTTP_CACHE_TOTAL_BYTES * part)
    dns.limit(WORKER_DNS_CACHE_TOTAL_BYTES * part)
  }
  const close = (port: Port) => {
    if (open.delete(port)) port.close()
  }
  const drain = async () => {
    share(0)
    for (const port of open) void whenQuiet(port).then(() => close(port))
    await Promise.all(closed)
    post({ kind: 'drained' })
  }
  return (message) => {
    if (message.kind === 'answered') http.onResponded(message)
    else if (message.kind === 'datagram') dns.onResponded(message)
    else if (message.kind === 'share') share(1 / message.workers)
    else if (message.kind === 'socket') link.socket = message.socket
    else if (message.kind === 'drain') void drain()
    else if (message.kind === 'finish') void http.finish().then(() => post({ kind: 'done' }))
    else {
      if (message.kind === 'tls') http.renewTls(message.http)
      else for (const port of open) close(port)
      post({ kind: 'done' })
    }
  }
}

/**
 * Resolves right after an event-loop poll finds no connections or datagrams queued on the port. The port can then be
 * closed safely; Linux discards whatever is queued on a closed socket.
 */
async function whenQuiet(port: Port): Promise<void> {
  let isQuiet = false
  const onArrival = () => {
    isQuiet = false
  }
  port.on('connection', onArrival).on('message', onArrival)
  await nextTurn()
  for (let ticks = 0; !isQuiet && ticks < MAX_QUIET_TICKS; ticks++) {
    isQuiet = true
    await nextTurn()
  }
}

const port = parentPort
if (port !== null) {
  const post = (message: MessageFromWorker) => port.postMessage(message)
  surviveUncaughtErrors((what, thrown) => post({ kind: 'failed', reason: `${what}: ${errorMessageOf(thrown)}` }), {
    holdsData: false,
  })
  run(workerData, post).then(
    (receive) => {
      port.on('message', receive)
      post({ kind: 'listening' })
    },
    (thrown) => {
      post({ kind: 'failed', reason: errorMessageOf(thrown) })
      port.close()
    },
  )
}
