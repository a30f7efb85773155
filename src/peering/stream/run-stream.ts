/**
 * Runs one authenticated stream with a peer.
 */
import { type Clock, type Logger, waitForAbort } from '#base'
import type { ReadTx, State } from '#state'

/** The messages of one `StreamResources` call. `send` resolves when the transport can take another message. */
export interface PeerConnection {
  readonly incoming: AsyncIterable<Buffer>
  send(message: Buffer): Promise<void>
}

/** What a stream needs. The `Open` message has been sent or authenticated. */
export interface PeerStreamOptions {
  readonly peeringId: string
  readonly role: 'acceptor' | 'dialer'
  readonly connection: PeerConnection
  readonly serverAddresses: (tx: ReadTx) => readonly string[]
  readonly state: State
  readonly clock: Clock
  readonly logger: Logger
  readonly signal: AbortSignal
}

/** Resolves when the stream has ended or failed. The caller then closes the connection. */
export async function runPeerStream({ signal }: PeerStreamOptions): Promise<void> {
  await waitForAbort(signal)
}
