/**
 * An in-process RPC server for tests, connected without a socket.
 */
import { type Duplex, duplexPair } from 'node:stream'
import type { Clock } from '#base'
import { type RpcHandler, serveRpcStream } from '../rpc-server.ts'
import { YamuxSession } from '../yamux-session.ts'

/** Returns the client end of a connection whose other end serves calls. */
export function dialledServer(handler: RpcHandler, clock: Clock): Duplex {
  const [here, there] = duplexPair()
  const remote = { address: '', port: 1 }
  new YamuxSession(there, { role: 'server', clock, onStream: (stream) => serveRpcStream(stream, handler, { remote }) })
  return here
}
