/**
 * Signs and verifies an operator's approval for merging an invited datacenter's data into the primary. The datacenter
 * carries the approval, and can do nothing with it but write what the operator has seen.
 */
import { hash } from 'node:crypto'
import { escapeControlCharacters, HOUR_MS, tokenLookupHash } from '#base'
import {
  ACLPolicySetRequest,
  ACLRoleSetRequest,
  ConfigEntryRequest,
  configEntryToJson,
  decode,
  MergeApproval,
  type MergePlan,
} from '#codec'
import { signWithToken, type VerifiableToken, verifyTokenSignature } from './token-keys.ts'

const ACL_OBJECTS = 'acl'
const subjectOfEntry = (body: string) => hash('sha256', body, 'base64url')
const subjectOfName = (name: string) => `name ${name}`

type Scope = Pick<MergePlan, 'Datacenter' | 'ClusterID'>

const signedPart = ({ Datacenter, ClusterID }: Scope, expiresAtMs: number, subject: string) =>
  Buffer.from(JSON.stringify([Datacenter, ClusterID, expiresAtMs, subject]))

/** Returns the key of the signature that covers a write. */
export function mergeSubjectOf(member: string, method: string, body: string): string {
  if (method === 'ConfigEntry.Apply') return subjectOfEntry(body)
  if (method !== 'ACL.PolicySet' && method !== 'ACL.RoleSet') return ACL_OBJECTS
  const bytes = Buffer.from(body, 'base64')
  const { Name } =
    method === 'ACL.RoleSet' ? decode(ACLRoleSetRequest, bytes).Role : decode(ACLPolicySetRequest, bytes).Policy
  const hasSuffix = [Name, Name.replace(/-\d+$/, '')].some((each) => each.endsWith(`-${member}`))
  return hasSuffix ? ACL_OBJECTS : subjectOfName(Name)
}

/** Identifies a plan, so that a datacenter cannot present one for review and another for signing. */
export const mergePlanDigest = ({ Datacenter, ClusterID, Entries, Names }: MergePlan): string =>
  hash('sha256', JSON.stringify([Datacenter, ClusterID, Entries ?? [], Names ?? []]))

/** Describes what an approval allows, without private keys. */
export function describeMergePlan(plan: MergePlan): string {
  const { Datacenter, Entries, Names } = plan
  const omitted = ['PrivateKey', 'CreateIndex', 'ModifyIndex', 'Hash']
  const lines = (Entries ?? []).map((body) => {
    const { Entry } = decode(ConfigEntryRequest, Buffer.from(body, 'base64'))
    const fields = Object.entries(Object(Entry && configEntryToJson(Entry)))
    return `  ${JSON.stringify(Object.fromEntries(fields.filter(([name]) => !omitted.includes(name))))}`
  })
  const name = JSON.stringify(Datacenter)
  return [
    `Config entries of ${name} that will apply in all datacenters, unless the primary has one of the same name: ${lines.length}`,
    ...lines,
    `Its policies, roles and tokens will grant permissions only in ${name}. Policies and roles: ${JSON.stringify(Names ?? [])}`,
    `Plan digest: ${mergePlanDigest(plan)}`,
  ]
    .map((line) => escapeControlCharacters(line))
    .join('\n')
}

/** Approves a plan for an hour. @param secret - a global token with acl:write and operator:write */
export function approveMerge(secret: string, plan: MergePlan, wallMs: number): MergeApproval {
  const ExpiresAtMs = Math.ceil(wallMs) + HOUR_MS
  const signatures = [
    ACL_OBJECTS,
    ...(plan.Entries ?? []).map(subjectOfEntry),
    ...(plan.Names ?? []).map(subjectOfName),
  ].map((subject) => [subject, signWithToken(secret, 'merge', signedPart(plan, ExpiresAtMs, subject))])
  return MergeApproval.of({ Signer: tokenLookupHash(secret), ExpiresAtMs, Signatures: Object.fromEntries(signatures) })
}

/** Whether a token has signed the approval of one subject. The caller checks the expiry and the token's permissions. */
export function isMergeSignedBy(
  token: VerifiableToken,
  approval: MergeApproval,
  scope: Scope,
  subject: string,
): boolean {
  const signature = approval.Signatures?.[subject] ?? ''
  return verifyTokenSignature(token, 'merge', signedPart(scope, approval.ExpiresAtMs, subject), signature)
}
