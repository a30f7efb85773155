/**
 * A gRPC server that responds to every method with the health status SERVING. Runs in a pod.
 */
import { createServer, type ServerHttp2Stream } from 'node:http2'

const SERVING = Buffer.from([0, 0, 0, 0, 2, 8, 1])

createServer()
  .on('stream', (stream: ServerHttp2Stream) => {
    stream.on('error', () => {}).resume()
    stream.respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true })
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }))
    stream.end(SERVING)
  })
  .listen(8080)
process.on('SIGTERM', () => process.exit())
