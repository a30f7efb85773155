/**
 * Keeps the stream of one dialed peering open. It runs on the leader.
 */
import { errorMessageOf, RetryLoop, type RetryPolicy } from '#base'
import { encodePeerStreamMessage, MAX_PEER_MESSAGE_BYTES, PeeringStream, STREAM_RESOURCES_PATH } from '#codec'
import { peeringExitAddresses } from '#endpoints'
import { GRPC_STATUS, GrpcError, readGrpcResponses } from '#net'
import type { ReadTx } from '#state'
import { dialAcceptor } from './dial.ts'
import { type PeeringDependencies, runPeerCall, sendMessage } from './peer-call.ts'

const RETRY: RetryPolicy = { name: 'peering', minMs: 250, maxMs: 10_000 }
/** Behind a gateway, only another connection can reach the leader. With five servers, 20 miss it once in 87 times. */
const MAX_FOLLOWERS = 20
const FIRST_MESSAGE_TIMEOUT_MS = 10_000
/** A stream that ends sooner does not reset the backoff. */
const STABLE_STREAM_MS = 10_000
const MAX_ERROR_CHARACTERS = 1024

const findLive = (tx: ReadTx, id: string) =>
  tx.peerings.all().find(({ ID, IsTerminated }) => ID === id && !IsTerminated)
const hasStatus = (error: unknown, status: number) => error instanceof GrpcError && error.status === status

async function* withFirst(first: Buffer, rest: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  yield first
  yield* rest
}

/** @throws unless the acceptor has admitted the stream, which its first message shows */
async function runOneStream(peeringId: string, signal: AbortSignal, dependencies: PeeringDependencies): Promise<void> {
  const { state, clock, random } = dependencies
  const [peering, secrets] = state.readUntracked(
    (tx) => [findLive(tx, peeringId), tx.peerings.secretsOf(peeringId)] as const,
  )
  if (!peering || !secrets) return
  const exits = state.readUntracked((tx) => peeringExitAddresses(tx, peering))
  const connection = await dialAcceptor(peering, exits, { clock, random, signal })
  const close = () => connection.close()
  const timer = clock.after(FIRST_MESSAGE_TIMEOUT_MS, close)
  try {
    const call = connection.call(STREAM_RESOURCES_PATH, {})
    const Open = {
      PeerID: peering.PeerID,
      StreamSecret: secrets.StreamSecret,
      Remote: { Datacenter: state.datacenter },
    }
    await sendMessage(call.stream, encodePeerStreamMessage({ Open }))
    const responses = readGrpcResponses(call, MAX_PEER_MESSAGE_BYTES)
    signal.addEventListener('abort', close)
    const first = await responses.next().finally(() => signal.removeEventListener('abort', close))
    timer.cancel()
    if (first.done) throw new Error('the peer ended the stream without a message')
    const incoming = withFirst(first.value, responses)
    await runPeerCall({ peeringId, role: 'dialer', stream: call.stream, incoming, signal }, dependencies)
  } finally {
    timer.cancel()
    close()
  }
}

async function runOnLeader(peeringId: string, signal: AbortSignal, dependencies: PeeringDependencies): Promise<void> {
  for (let followers = 1; ; followers++) {
    try {
      return await runOneStream(peeringId, signal, dependencies)
    } catch (error) {
      if (!hasStatus(error, GRPC_STATUS.failedPrecondition) || followers === MAX_FOLLOWERS) throw error
    }
  }
}

async function recordFailure(PeeringID: string, error: unknown, { state }: PeeringDependencies): Promise<void> {
  const LastError = hasStatus(error, GRPC_STATUS.permissionDenied)
    ? 'The peer rejects the stream secret: generate a new token there, and establish the peering again'
    : errorMessageOf(error).slice(0, MAX_ERROR_CHARACTERS)
  await state.write((tx) => {
    const stream = tx.peerings.streamOf(PeeringID) ?? PeeringStream.of({ PeeringID })
    if (findLive(tx, PeeringID)) tx.putPeeringStream({ ...stream, IsOpen: false, LastError })
  })
}

/** Dials again after every end or failure of the stream, until the signal aborts. */
export function keepStreamOpen(
  peeringId: string,
  signal: AbortSignal,
  dependencies: PeeringDependencies,
): Promise<void> {
  const { clock, log } = dependencies
  const attempt = async () => {
    const startedMs = clock.nowMs()
    await runOnLeader(peeringId, signal, dependencies).catch(async (error: unknown) => {
      if (!signal.aborted) await recordFailure(peeringId, error, dependencies)
      throw error
    })
    if (clock.nowMs() - startedMs < STABLE_STREAM_MS) throw new Error('the stream ended soon after its start')
    return RETRY.minMs
  }
  return new RetryLoop(RETRY, dependencies).run(signal, attempt, ({ level, reason }) =>
    log[level]('the peering stream is down', { peering: peeringId, error: reason }),
  )
}
