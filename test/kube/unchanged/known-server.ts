/**
 * Serves known-load.ts. Runs in a pod. Ports 8080 to 8082 respond with the delay and the status in the query, and port
 * 9000 sends back each byte twice.
 */
import { createServer as createHttpServer } from 'node:http'
import { createServer } from 'node:net'

for (const port of [8080, 8081, 8082]) {
  createHttpServer({ keepAliveTimeout: 0 }, ({ url = '', headers }, response) => {
    const query = new URL(url, 'http://server').searchParams
    const body = query.has('trace') ? headers['traceparent'] : 'ok'
    setTimeout(() => response.writeHead(Number(query.get('status') ?? 200)).end(body), Number(query.get('delay')))
  }).listen(port)
}

createServer((socket) => {
  socket.on('error', () => undefined).on('data', (data: Buffer) => socket.write(Buffer.concat([data, data])))
}).listen(9000)
