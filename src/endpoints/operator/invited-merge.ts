/**
 * `follow-primary -keep` in a datacenter that joined by invitation, and so must not see a token of the primary.
 *
 * The datacenter reads with its member credential, and sends each write with the operator's signature
 * (merge-writes.ts). Its global tokens become local, so the primary accepts no secret that it chose.
 */
import { ANONYMOUS_ACCESSOR, mergeSubjectOf, policiesForDatacenter, tokenHash } from '#acl'
import { tokenLookupHash } from '#base'
import {
  type ACLToken,
  ACLTokenBatchGetRequest,
  ACLTokenListRequest,
  ConfigEntryRequest,
  DCSpecificRequest,
  decode,
  encode,
  type FollowedPrimary,
  type MergeApproval,
  MergePlan,
  MergeWriteRequest,
  string,
} from '#codec'
import type { ReadTx } from '#state'
import { readByIdInBatches } from '../acl/batch-reads.ts'
import { tokenBatchRead, tokenList } from '../acl/tokens.ts'
import { MEMBER_CREDENTIAL_SECRET_NAME } from '../members/member-secrets.ts'
import { type CallContext, defineCallOperation } from '../operation.ts'
import { readLocallyCreatedData } from './local-data.ts'
import {
  type CallPrimary,
  createPrimaryRpcClient,
  creationRequestOf,
  migrateLocalDataToPrimary,
} from './migrate-local-data.ts'

/** The primary's RPC for one write of a merge. The reply is that of the write, in base64. */
export const MERGE_WRITE = { name: 'Federation.MergeWrite', args: MergeWriteRequest, reply: string }
const WRITES = ['ConfigEntry.Apply', 'ACL.PolicySet', 'ACL.RoleSet', 'ACL.TokenSet']
/** The primary into which the data was merged. After a conflict, the run without `-keep` must still keep the tokens. */
const MERGED_INTO = 'merged-into'
const offerOf = ({ Offered, OfferedDataOrigin }: FollowedPrimary) => `${Offered} ${OfferedDataOrigin}`

/** Returns what the operator must approve. */
export const mergePlan = defineCallOperation({
  name: 'Hanse.MergePlan',
  args: DCSpecificRequest,
  reply: MergePlan,
  scope: 'datacenter',
  authorize: (_, permissions) => permissions.need(permissions.allows.operatorWrite(), 'operator:write'),
  async run({ state, datacenter }) {
    await state.consistent()
    return state.read((tx) => {
      const ClusterID = tx.followedPrimary()?.Offered ?? ''
      const { entries = [], policies = [], roles = [] } = ClusterID === '' ? {} : readLocallyCreatedData(tx)
      const Names = [...new Set([...policies, ...roles].map(({ Name }) => Name))].sort()
      const Entries = entries.map((each) => encode(ConfigEntryRequest, creationRequestOf(each)).toString('base64'))
      const Invited = tx.trustSecrets.get(MEMBER_CREDENTIAL_SECRET_NAME) !== undefined
      return MergePlan.of({ Datacenter: datacenter, Invited, ClusterID, Entries, Names })
    }).value
  },
})

/** Like migrateLocalDataToPrimary(), with an approval in place of a token. */
export async function mergeWithApproval(context: CallContext, approval: MergeApproval, offer: FollowedPrimary) {
  const { state, datacenter, acl } = context
  const asMember = createPrimaryRpcClient(context, acl.replicationToken())
  const callPrimary: CallPrimary = async (wire, args) => {
    if (!WRITES.includes(wire.name)) return asMember(wire, args)
    const Body = encode(wire.args, args).toString('base64')
    const subject = mergeSubjectOf(datacenter, wire.name, Body)
    const Approval = { ...approval, Signatures: { [subject]: approval.Signatures?.[subject] ?? '' } }
    const request = MergeWriteRequest.of({ Member: datacenter, Approval, Method: wire.name, Body })
    return decode(wire.reply, Buffer.from(await asMember(MERGE_WRITE, request), 'base64'))
  }
  const own = state.read(readLocallyCreatedData).value
  const policies = own.policies.filter((each) => policiesForDatacenter([each], datacenter).length > 0)
  const tokens = own.tokens.filter(({ AccessorID }) => AccessorID === ANONYMOUS_ACCESSOR)
  const result = await migrateLocalDataToPrimary(context, { ...own, policies, tokens }, callPrimary)
  await state.write((tx) => tx.putTrustSecret(MERGED_INTO, offerOf(offer)))
  return result
}

const lookupHashOf = ({ SecretID, Verifier }: ACLToken) => Verifier?.LookupHash ?? tokenLookupHash(SecretID)

/**
 * After a merge with an approval, turns the global tokens that the primary lacks into local ones. Replication would
 * delete them, and with them the configuration of the proxies that use them.
 *
 * @param offered - returns the primary that the operator chose, and throws if it has changed
 */
export async function localizeOwnTokens(context: CallContext, offered: (tx: ReadTx) => FollowedPrimary): Promise<void> {
  const { state, acl } = context
  if (!acl.enabled || !state.read((tx) => tx.trustSecrets.get(MERGED_INTO) === offerOf(offered(tx))).value) return
  const callPrimary = createPrimaryRpcClient(context, acl.replicationToken())
  const { Tokens } = await callPrimary(tokenList, ACLTokenListRequest.of({ IncludeGlobal: true }))
  const theirs = await readByIdInBatches(
    (Tokens ?? []).map(({ AccessorID }) => AccessorID),
    async (AccessorIDs) => (await callPrimary(tokenBatchRead, ACLTokenBatchGetRequest.of({ AccessorIDs }))).Tokens,
  )
  const taken = new Set([ANONYMOUS_ACCESSOR, ...theirs.flatMap((token) => [token.AccessorID, lookupHashOf(token)])])
  const isOwn = (token: ACLToken) => !token.Local && !taken.has(token.AccessorID) && !taken.has(lookupHashOf(token))
  for (const { AccessorID } of state.read((tx) => tx.aclTokens.all().filter(isOwn)).value) {
    await state.write((tx) => {
      offered(tx)
      const token = tx.aclTokens.get(AccessorID)
      const local = token && { ...token, Local: true }
      if (local) tx.putAclToken({ ...local, Hash: tokenHash(local) })
    })
  }
}
