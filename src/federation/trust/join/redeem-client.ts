/**
 * Sends a joining datacenter's request through a mesh gateway of the primary. The secret is sent only after the server
 * has presented a certificate from the CA that the invitation pins.
 */
import type { TLSSocket } from 'node:tls'
import { type Clock, environment, errorMessageOf, parseHostPort } from '#base'
import { decode, encode, RedeemInvitationReply, RedeemInvitationRequest } from '#codec'
import { dialPinnedTls, FEDERATION_JOIN_ALPN, netError, proxyFor, RpcStreamClient } from '#net'
import { computeCaId, isSignedBy } from '../identity/server-certificates.ts'
import { getPeerCertificateChain } from '../identity/wan-identity.ts'
import { joinError } from './errors.ts'
import type { Invitation } from './invitation.ts'
import { REDEEM_INVITATION_RPC_METHOD } from './redeem-operation.ts'

const GATEWAY_TIMEOUT_MS = 5_000
const MAX_REPLY_BYTES = 4 * 1024 * 1024
const REFUSAL = /the primary refuses the invitation for datacenter "[^"]*", because (.{1,300})/

/**
 * Redeems an invitation, trying each of the primary's gateways in turn.
 * @throws INVITATION_REFUSED, INVITATION_PIN_MISMATCH, JOIN_UNREACHABLE
 */
export async function sendRedeemInvitationRequest(
  invitation: Invitation,
  request: RedeemInvitationRequest,
  {
    clock,
    signal,
    outboundOnly,
  }: { readonly outboundOnly?: boolean; readonly clock: Clock; readonly signal: AbortSignal },
): Promise<RedeemInvitationReply> {
  const { primary, datacenter, domain, gateways } = invitation
  const servername = `server.${primary}.${domain}`
  const failures: unknown[] = []
  for (const address of gateways) {
    const at = parseHostPort(address)
    if (!at) continue
    const verify = (socket: TLSSocket) => {
      if (!isPinned(socket, invitation.caId, servername, clock.wallMs())) {
        throw joinError('INVITATION_PIN_MISMATCH', { address, primary })
      }
    }
    let socket: TLSSocket | undefined
    try {
      socket = await dialPinnedTls({
        ...at,
        proxy: outboundOnly ? proxyFor(at, 'https', environment()) : undefined,
        servername,
        alpn: FEDERATION_JOIN_ALPN,
        verify,
        timeoutMs: GATEWAY_TIMEOUT_MS,
        signal,
      })
      const caller = new RpcStreamClient(socket, { target: servername, maxBodyBytes: MAX_REPLY_BYTES })
      const limit = AbortSignal.any([signal, AbortSignal.timeout(2 * GATEWAY_TIMEOUT_MS)])
      return decode(
        RedeemInvitationReply,
        await caller.call(1, REDEEM_INVITATION_RPC_METHOD, encode(RedeemInvitationRequest, request), limit),
      )
    } catch (error) {
      signal.throwIfAborted()
      const reason = netError.is(error, 'RPC_REMOTE') ? REFUSAL.exec(error.message)?.[1] : undefined
      if (reason !== undefined) throw joinError('INVITATION_REFUSED', { datacenter, reason }, error)
      failures.push(error)
    } finally {
      socket?.destroy()
    }
  }
  const mismatch = failures.find((error) => joinError.is(error, 'INVITATION_PIN_MISMATCH'))
  throw mismatch ?? joinError('JOIN_UNREACHABLE', { primary, reason: errorMessageOf(failures[0]) }, failures[0])
}

function isPinned(socket: TLSSocket, caId: string, servername: string, wallMs: number): boolean {
  const [leaf, ca] = getPeerCertificateChain(socket)
  if (!leaf || !ca || computeCaId(ca) !== caId || !isSignedBy(leaf, ca)) return false
  // The same CA signs the certificates of all members, so also check that the name is the primary's.
  const isPrimary = leaf.checkHost(servername, { subject: 'never', wildcards: false }) !== undefined
  return isPrimary && wallMs < leaf.validToDate.getTime()
}
