/**
 * The operation that redeems a peering token, and so makes this datacenter a dialer. A failure leaves no new peering,
 * and does not disturb an open stream.
 */
import { errorMessageOf, sleep, uuid } from '#base'
import {
  EXCHANGE_SECRET_PATH,
  ExchangeSecretRequest,
  ExchangeSecretResponse,
  Peering,
  PeeringSecrets,
  PeeringWriteReply,
  PeeringWriteRequest,
} from '#codec'
import {
  type CallContext,
  defineWriteOperation,
  findPeerTrustDomainProblem,
  peeringExitAddresses,
  readIgnoredGatewayModes,
} from '#endpoints'
import { PEER_RELAY_KEY, relaysToPeer } from '#mesh'
import { frameGrpcMessage, GRPC_STATUS, type GrpcClientConnection, GrpcError, readGrpcResponses } from '#net'
import type { WriteTx } from '#state'
import { dialAcceptor } from './dial.ts'
import { peeringError } from './errors.ts'
import {
  checkRequest,
  continuedPeering,
  inheritanceWarnings,
  notPossible,
  requirePeeringWrite,
} from './preconditions.ts'
import { type PeeringToken, parsePeeringToken, parseServerName } from './token.ts'

/** The gateways on both sides may not have the new route yet. */
const DIAL = { retryForMs: 10_000, pauseMs: 250, timeoutMs: 20_000 }
const EXCHANGE_TIMEOUT_MS = 10_000
const MAX_REPLY_BYTES = 1024

async function dialWithRetries(context: CallContext, peering: Peering): Promise<GrpcClientConnection> {
  const { state, clock, random } = context
  const startedMs = clock.nowMs()
  const timeout = new AbortController()
  const timer = clock.after(DIAL.timeoutMs, () => timeout.abort())
  const signal = AbortSignal.any([timeout.signal, context.signal() ?? timeout.signal])
  try {
    for (;;) {
      try {
        const { value: exits } = state.read((tx) => peeringExitAddresses(tx, peering))
        return await dialAcceptor(peering, exits, { clock, random, signal })
      } catch (error) {
        if (signal.aborted || clock.nowMs() - startedMs >= DIAL.retryForMs) throw error
        await sleep(clock, DIAL.pauseMs)
      }
    }
  } finally {
    timer.cancel()
  }
}

/** Sends the token's secret once. @returns the stream secret */
async function exchange(context: CallContext, peering: Peering, token: PeeringToken): Promise<string> {
  const connection = await dialWithRetries(context, peering)
  const timer = context.clock.after(EXCHANGE_TIMEOUT_MS, () => connection.close())
  try {
    const call = connection.call(EXCHANGE_SECRET_PATH, {})
    call.stream.end(frameGrpcMessage(ExchangeSecretRequest.encode(token)))
    const reply = await readGrpcResponses(call, MAX_REPLY_BYTES).next()
    const secret = reply.done ? '' : ExchangeSecretResponse.decode(reply.value).StreamSecret
    if (secret === '') throw new Error('the reply has no secret')
    return secret
  } catch (error) {
    if (error instanceof GrpcError && error.status === GRPC_STATUS.permissionDenied)
      throw peeringError('PEERING_TOKEN_REJECTED', {})
    throw peeringError('PEERING_EXCHANGE_FAILED', { name: peering.Name, reason: errorMessageOf(error).slice(0, 256) })
  } finally {
    timer.cancel()
    connection.close()
  }
}

const routeOf = (token: PeeringToken) => ({
  PeerServerName: token.ServerName,
  PeerServerAddresses: token.ServerAddresses,
  ManualServerAddresses: token.ManualServerAddresses,
})

/** Pins the trust domain, and gives the local mesh gateways their route. The peer's roots are not trusted yet. */
function prepare(tx: WriteTx, { PeerName: Name, Meta }: PeeringWriteRequest, ID: string, token: PeeringToken): Peering {
  const { trustDomain: PeerTrustDomain } = parseServerName(token.ServerName)
  const known = continuedPeering(tx, Name, 'dialer')
  const relay = relaysToPeer({ Meta }) ? { [PEER_RELAY_KEY]: 'true' } : null
  // Other metadata waits for the exchange, because the controller takes it for proof of that.
  const peering = known ?? Peering.of({ ID, Name, Meta: relay, PeerID: token.PeerID })
  const problem = findPeerTrustDomainProblem(tx, peering, PeerTrustDomain)
  if (problem !== undefined) throw notPossible(Name, `the trust domain "${PeerTrustDomain}" ${problem}`)
  if (!tx.peerings.streamOf(peering.ID)?.IsOpen) tx.putPeering({ ...peering, ...routeOf(token), PeerTrustDomain })
  return peering
}

/** Exchanges the token for a stream secret. The leader then opens the stream. */
export const establishPeering = defineWriteOperation({
  name: 'Hanse.PeeringEstablish',
  args: PeeringWriteRequest,
  reply: PeeringWriteReply,
  scope: 'datacenter',
  hasExternalEffects: true,
  authorize: (_, permissions) => requirePeeringWrite(permissions),
  async run(context, request) {
    const { state, random } = context
    const { PeerName: name, Meta } = request
    const ownTrustDomain = checkRequest(context, request)
    const token = parsePeeringToken(request.PeeringToken)
    const { trustDomain, datacenter: PeerDatacenter } = parseServerName(token.ServerName)
    if (trustDomain === ownTrustDomain) {
      const text = `cannot create a peering within the same cluster "${token.ServerName}". Federated datacenters need no peering`
      throw peeringError('PEERING_INVALID', { text })
    }
    const newId = uuid(random)
    const { value: prepared } = await state.write((tx) => prepare(tx, request, newId, token))
    const { ID } = prepared
    const established = { ...routeOf(token), PeerID: token.PeerID, PeerCAPems: token.CA, PeerDatacenter, Meta }
    const StreamSecret = await exchange(context, { ...prepared, ...established }, token).catch(
      async (error: unknown) => {
        await state.write((tx) => {
          const current = tx.peerings.get(name)
          if (current?.ID !== ID) return
          // An old token may have addresses that the acceptor has since left.
          const { PeerServerName, PeerServerAddresses, ManualServerAddresses } = prepared
          if (ID === newId && !tx.peerings.secretsOf(ID)) tx.deletePeering(prepared)
          else if (ID !== newId && !tx.peerings.streamOf(ID)?.IsOpen)
            tx.putPeering({ ...current, PeerServerName, PeerServerAddresses, ManualServerAddresses })
        })
        throw error
      },
    )
    const { value: Warnings } = await state.write((tx) => {
      const current = tx.peerings.get(name)
      if (current?.ID !== ID) throw notPossible(name, 'the peering was deleted meanwhile. Generate a new token')
      const peering = { ...current, ...established, IsTerminated: false }
      tx.putPeering(peering)
      tx.putPeeringSecrets(PeeringSecrets.of({ PeeringID: ID, StreamSecret }))
      return [...(ID === newId ? inheritanceWarnings(tx, name) : []), ...readIgnoredGatewayModes(tx, peering)]
    })
    return PeeringWriteReply.of({ Warnings })
  },
})
