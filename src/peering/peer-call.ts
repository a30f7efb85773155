/**
 * What both roles do with an authenticated `StreamResources` call.
 */
import type { Duplex } from 'node:stream'
import { type Clock, type Logger, type Metrics, type Random, sleep } from '#base'
import { peeringServerAddresses } from '#endpoints'
import { frameGrpcMessage } from '#net'
import type { State } from '#state'
import { type PeerStreamOptions, runPeerStream } from './stream/run-stream.ts'

/** How long the last messages of a call may take to leave. */
export const CLOSE_TIMEOUT_MS = 1_000

/** What the transport needs of a server. */
export interface PeeringDependencies extends Pick<PeerStreamOptions, 'refusingPeers'> {
  readonly state: State
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly metrics: Metrics
}

/** Resolves when the call can take another message, or has closed. Its reader reports why it closed. */
export async function sendMessage(stream: Duplex, message: Buffer): Promise<void> {
  if (!stream.writable || stream.write(frameGrpcMessage(message))) return
  await new Promise<void>((resolve) => {
    const settle = () => {
      stream.off('drain', settle).off('close', settle)
      resolve()
    }
    stream.on('drain', settle).on('close', settle)
  })
}

interface PeerCall extends Pick<PeerStreamOptions, 'peeringId' | 'role' | 'signal'> {
  readonly stream: Duplex
  readonly incoming: AsyncIterable<Buffer>
}

/** Runs the stream until it ends. */
export async function runPeerCall(
  { stream, incoming, ...call }: PeerCall,
  { state, clock, log, refusingPeers }: PeeringDependencies,
): Promise<void> {
  const connection = { incoming, send: (message: Buffer) => sendMessage(stream, message) }
  await runPeerStream({
    ...call,
    connection,
    serverAddresses: peeringServerAddresses,
    refusingPeers,
    state,
    clock,
    logger: log,
  })
  // The message that tells the peer of a deletion is still on its way.
  const isDeleted = state.readUntracked((tx) => !tx.peerings.all().some(({ ID }) => ID === call.peeringId))
  if (isDeleted) await sleep(clock, CLOSE_TIMEOUT_MS)
}
