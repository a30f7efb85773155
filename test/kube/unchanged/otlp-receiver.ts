/**
 * An OTLP/gRPC receiver that prints the body of each export of spans as a line of hex. Runs in a pod.
 */
import { createServer } from 'node:http2'

createServer(async (request, response) => {
  const body = Buffer.concat(await request.toArray().catch(() => []))
  if (request.url === '/opentelemetry.proto.collector.trace.v1.TraceService/Export') {
    process.stdout.write(`${body.toString('hex')}\n`)
  }
  response.writeHead(200, { 'content-type': 'application/grpc' }).addTrailers({ 'grpc-status': '0' })
  response.end(Buffer.alloc(5))
}).listen(4317)
