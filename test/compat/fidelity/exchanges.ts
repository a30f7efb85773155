/**
 * All exchanges of the differential suite.
 */
import type { Exchange } from './exchange.ts'
import { MESSAGE_EXCHANGES } from './http1-messages.ts'

export const EXCHANGES: readonly Exchange[] = [
  // HTTP/1.1
  ...MESSAGE_EXCHANGES,
  // HTTP/2 and gRPC

  // WebSocket and TCP
]
