/**
 * The baseline of whole-servers.ts: plain node:http, which holds blocking queries, and otherwise sends the body that was
 * last put. It runs as a process of its own, on the port in its argument.
 */
import { createServer, type ServerResponse } from 'node:http'
import { text } from 'node:stream/consumers'

const BACKLOG = 1024
const blocked = new Set<ServerResponse>()
let body = ''

createServer({ keepAliveTimeout: 120_000 }, (request, response) => {
  if (request.method === 'PUT') {
    void text(request).then((put) => {
      body = put
      response.end()
    })
  } else if (request.url?.includes('index=')) {
    blocked.add(response)
    response.once('close', () => blocked.delete(response))
  } else response.writeHead(200, ['Content-Type', 'application/json']).end(body)
}).listen({ host: '127.0.0.1', port: Number(process.argv[2]), backlog: BACKLOG })

process.stdin.once('end', () => process.exit()).resume()
