/**
 * A reader: a thread that shares the ports of HTTP and DNS with the main one, and gives the answers that it was lent.
 */
import { once } from 'node:events'
import type { Server } from 'node:net'
import { parentPort, workerData } from 'node:worker_threads'
import { messageOf, outliveFailures, systemClock } from '#base'
import { DnsReader } from './dns-reader.ts'
import { HttpReader } from './http-reader.ts'
import { Marks } from './marks.ts'
import type { FromReader, ReaderOptions, ToReader } from './messages.ts'

/** Most connections that wait to be taken, as when thousands of clients come back at once. */
const BACKLOG = 1024

async function run(options: ReaderOptions, post: (message: FromReader) => void): Promise<(message: ToReader) => void> {
  const marks = new Marks(options.marks)
  const http = new HttpReader(options, marks, systemClock)
  const dns = new DnsReader(marks, systemClock, post)
  const open: { readonly close: () => unknown }[] = []
  for (const address of options.http) {
    const { host, port } = address
    const server: Server = http.server(address)
    server.listen({ host, port, backlog: BACKLOG, reusePort: true })
    await once(server, 'listening')
    open.push(server)
  }
  for (const { host, port } of options.dns) {
    const socket = dns.socket(host)
    socket.bind(port, host)
    await once(socket, 'listening')
    socket.on('error', () => {})
    open.push(socket)
  }
  return (message) => {
    if (message.kind === 'answered') http.answered(message)
    else if (message.kind === 'datagram') dns.answered(message)
    else if (message.kind === 'finish') void http.finish().then(() => post({ kind: 'done' }))
    else {
      if (message.kind === 'tls') http.renewTls(message.http)
      else for (const each of open) each.close()
      post({ kind: 'done' })
    }
  }
}

const port = parentPort
if (port !== null) {
  const post = (message: FromReader) => port.postMessage(message)
  outliveFailures((what, thrown) => post({ kind: 'failed', reason: `${what}: ${messageOf(thrown)}` }), {
    holdsData: false,
  })
  run(workerData, post).then(
    (receive) => {
      port.on('message', receive)
      post({ kind: 'listening' })
    },
    (thrown) => {
      post({ kind: 'failed', reason: messageOf(thrown) })
      port.close()
    },
  )
}
