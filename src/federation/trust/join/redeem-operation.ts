/**
 * The RPC with which a datacenter redeems an invitation, and the TLS identity that the primary presents for it. The
 * caller needs no client certificate.
 */
import { createPublicKey } from 'node:crypto'
import { DAY_MS } from '#base'
import { findActiveFederationMember } from '#ca'
import { RedeemInvitationReply, RedeemInvitationRequest } from '#codec'
import { defineWriteOperation } from '#endpoints'
import type { TlsIdentity } from '#net'
import { isCredentialHash } from '../identity/renewal.ts'
import { generateServerKey, issueServerCertificate, publicKeyFromCsr } from '../identity/server-certificates.ts'
import { readActiveServerCaWithKey } from '../identity/stored-identity.ts'
import { type FederationJoinContext, readState } from './context.ts'
import { joinError } from './errors.ts'
import { authenticateInvitation, redeemInvitation } from './invitations.ts'

export const REDEEM_INVITATION_RPC_METHOD = 'Federation.Redeem'
/** Maximum size of a Federation.Redeem request, which has only a P-256 CSR and a few short strings. */
export const MAX_REDEEM_REQUEST_BYTES = 4096

export function createRedeemInvitationOperation(context: FederationJoinContext) {
  const { core, domain } = context
  return defineWriteOperation({
    name: REDEEM_INVITATION_RPC_METHOD,
    args: RedeemInvitationRequest,
    reply: RedeemInvitationReply,
    scope: 'here',
    onLeader: true,
    publicReason: "the invitation's secret authorizes the call",
    async run({ state, clock, random, log }, args) {
      const datacenter = args.Member.slice(0, 64)
      const refused = (reason: string) => joinError('INVITATION_REFUSED', { datacenter, reason })
      if (!core.isPrimary) throw refused(`datacenter "${core.datacenter}" is no longer the primary`)
      // Verify the secret first, so that an unauthenticated client cannot trigger a signature check or a store write.
      readState(context, (tx) => authenticateInvitation(tx, args))
      if (!isCredentialHash(args.CredentialHash)) throw refused('the request has no valid credential hash')
      const publicKey = publicKeyFromCsr(args.CSR, datacenter)
      const { value: CertPEM } = await state.write((tx) => {
        const signer = readActiveServerCaWithKey(tx)
        if (!signer) throw joinError('SERVER_CERTIFICATE_REFUSED', { datacenter, reason: 'the primary has no CA' })
        const order = { publicKey, wallMs: clock.wallMs(), random, domain }
        return issueServerCertificate(signer, { ...order, member: redeemInvitation(tx, args, order) })
      })
      const SecretGossipKeys = (await core.dependencies.wan?.localKeys()) ?? []
      const Trust = core.requireRecord()
      // Check the membership again. If the datacenter was just evicted, the keyring may hold a new key that it must not
      // get.
      if (!findActiveFederationMember(Trust, datacenter)?.CredentialHashes?.includes(args.CredentialHash)) {
        throw refused('the datacenter was evicted')
      }
      log.info('a datacenter has redeemed its invitation', { datacenter })
      return RedeemInvitationReply.of({ CertPEM, Trust, SecretGossipKeys })
    },
  })
}

/**
 * Returns a getter for the TLS identity with which this server authenticates itself as the primary to a joining
 * datacenter. The certificate is signed by the active server CA, which invitations pin. The CA in the `tls` settings
 * would prove nothing, because the federation secret contains its key.
 */
export function createJoinTlsIdentityGetter(context: FederationJoinContext): () => TlsIdentity | undefined {
  const { core, domain } = context
  const { clock, random } = core.dependencies
  let cached: { readonly caPem: string; readonly untilMs: number; readonly identity?: TlsIdentity } | undefined
  return () => {
    const signer = core.isPrimary ? readState(context, readActiveServerCaWithKey) : undefined
    const member = signer && findActiveFederationMember(core.record(), core.datacenter)
    const local = context.local()
    if (!signer || !member || !local) return undefined
    const wallMs = clock.wallMs()
    if (cached?.caPem === signer.certPem && wallMs < cached.untilMs) return cached.identity
    cached = { caPem: signer.certPem, untilMs: wallMs + DAY_MS }
    try {
      const keyPem = generateServerKey()
      const certPem = issueServerCertificate(signer, {
        member,
        domain,
        publicKey: createPublicKey(keyPem),
        wallMs,
        random,
      })
      cached = { ...cached, identity: { ...local, caPem: '', certPem, keyPem } }
    } catch (error) {
      if (!joinError.is(error, 'SERVER_CERTIFICATE_REFUSED')) throw error
    }
    return cached.identity
  }
}
