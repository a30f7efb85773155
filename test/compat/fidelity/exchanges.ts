/**
 * All exchanges of the differential suite.
 */
import type { Exchange } from './exchange.ts'
import { GO_EXCHANGES } from './go-exchanges.ts'
import { GRPC_EXCHANGES } from './grpc-calls.ts'
import { MESSAGE_EXCHANGES } from './http1-messages.ts'
import { PROGRAM_EXCHANGES } from './http1-programs.ts'
import { TRANSFER_EXCHANGES } from './http1-streams.ts'
import { FRAME_EXCHANGES } from './http2-frames.ts'
import { STREAM_EXCHANGES } from './http2-streams.ts'
import { TCP_EXCHANGES } from './tcp.ts'
import { WEBSOCKET_EXCHANGES } from './websockets.ts'

export const EXCHANGES: readonly Exchange[] = [
  // HTTP/1.1
  ...TRANSFER_EXCHANGES,
  ...PROGRAM_EXCHANGES,
  ...MESSAGE_EXCHANGES,
  // HTTP/2 and gRPC
  ...STREAM_EXCHANGES,
  ...FRAME_EXCHANGES,
  ...GRPC_EXCHANGES,
  ...GO_EXCHANGES,

  // WebSocket and TCP
  ...WEBSOCKET_EXCHANGES,
  ...TCP_EXCHANGES,
]
