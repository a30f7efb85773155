/**
 * A TCP server that responds to all data with `$NAMESPACE`, and never closes a connection. Runs in a pod.
 */
import { createServer } from 'node:net'

createServer((socket) =>
  socket.on('error', () => {}).on('data', () => socket.write(`${process.env.NAMESPACE}\n`)),
).listen(8080)
process.on('SIGTERM', () => process.exit())
