/**
 * `hanse federation promote -key-file`: signs a promotion on the operator's machine, so that the candidate gets no secret.
 */
import { systemClock } from '#base'
import { PromoteDatacenterReply, PromotionNotice, SignedPromotionReply, SignedPromotionRequest } from '#codec'
import { AgentApi } from '../agent-api.ts'
import { createApiClient, readTextFile } from '../api-flags.ts'
import type { CommandContext } from '../command.ts'
import { ManagementTokenFile } from './management-token-file.ts'

/** Timeout of a promote request. It is long because the server waits for other datacenters at several steps. */
export const PROMOTE_TIMEOUT_MS = 60_000
/** The prefix of the command's errors. */
export const PROMOTE_FAILED = 'Error promoting the datacenter'

/** Sends a request to the agent. It omits the token of the environment, which may be global. @returns JSON */
export async function sendSignedRequest(context: CommandContext, body: string): Promise<string> {
  const client = createApiClient(context, '')
  try {
    const options = { body, timeoutMs: PROMOTE_TIMEOUT_MS }
    const agent = new AgentApi(client, context.signal)
    return (await agent.send(PROMOTE_FAILED, 'PUT', '/v1/federation/promote/signed', options)).body.toString()
  } finally {
    client.close()
  }
}

async function send(context: CommandContext, request: SignedPromotionRequest): Promise<SignedPromotionReply> {
  const body = JSON.stringify(SignedPromotionRequest.toJson(request))
  return SignedPromotionReply.fromJson(JSON.parse(await sendSignedRequest(context, body)), '', { unknownKeys: 'skip' })
}

/** Promotes a datacenter in place of a lost primary. @throws REQUEST_FAILED, FILE_UNREADABLE, FILE_EXISTS */
export async function promoteWithKeyFile(context: CommandContext, Candidate: string): Promise<PromoteDatacenterReply> {
  const { promotionMessage, promotionOptionsMessage, signWithToken, verifierOfSecret } = await import('#acl')
  const { flags } = context
  const key = readTextFile(flags.string('key-file') ?? '').trim()
  const path = flags.string('new-token-file')
  const file = path ? new ManagementTokenFile(path) : undefined
  const SignerHash = verifierOfSecret(key).LookupHash
  const unsigned = SignedPromotionRequest.of({ Candidate, SignerHash, Force: flags.bool('force') })
  const { Draft, ClusterID } = await send(context, unsigned)
  const { Epoch, Promotion } = Draft ?? PromotionNotice.of()
  // The candidate must not choose who is promoted, or a time that would keep the signature valid for later.
  const At = new Date(systemClock.wallMs()).toISOString()
  const notice = { Primary: Candidate, Epoch, Promotion: { ...Promotion, At, PrimaryLost: true } }
  const request = { ...unsigned, At, NewToken: file ? verifierOfSecret(file.prepare()) : null }
  const { Result } = await send(context, {
    ...request,
    Signature: signWithToken(key, 'promotion', promotionMessage(ClusterID, notice)),
    OptionsSignature: signWithToken(key, 'promotion', promotionOptionsMessage(ClusterID, notice, request)),
  })
  file?.markFinished()
  return Result ?? PromoteDatacenterReply.of()
}
