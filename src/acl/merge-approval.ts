/**
 * Signs and verifies an operator's approval for merging an invited datacenter's data into the primary. The datacenter
 * carries the approval, and can do nothing with it but write what the operator has seen.
 */
import { hash } from 'node:crypto'
import { HOUR_MS, tokenLookupHash } from '#base'
import { ConfigEntryRequest, configEntryToJson, decode, MergeApproval, type MergePlan } from '#codec'
import { signWithToken, type VerifiableToken, verifyTokenSignature } from './token-keys.ts'

const ACL_OBJECTS = 'acl'
const subjectOfEntry = (body: string) => hash('sha256', body, 'base64url')

type Scope = Pick<MergePlan, 'Datacenter' | 'ClusterID'>

const signedPart = ({ Datacenter, ClusterID }: Scope, expiresAtMs: number, subject: string) =>
  Buffer.from(JSON.stringify([Datacenter, ClusterID, expiresAtMs, subject]))

/** Returns the key of the signature that covers a write. */
export const mergeSubjectOf = (method: string, body: string): string =>
  method === 'ConfigEntry.Apply' ? subjectOfEntry(body) : ACL_OBJECTS

/** Describes what an approval allows, without private keys. */
export function describeMergePlan({ Datacenter, Entries }: MergePlan): string {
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
    `Its policies, roles and tokens will grant permissions only in ${name}.`,
  ].join('\n')
}

/** Approves a plan for an hour. @param secret - a global token with acl:write and operator:write */
export function approveMerge(secret: string, plan: MergePlan, wallMs: number): MergeApproval {
  const ExpiresAtMs = Math.ceil(wallMs) + HOUR_MS
  const signatures = [ACL_OBJECTS, ...(plan.Entries ?? []).map(subjectOfEntry)].map((subject) => [
    subject,
    signWithToken(secret, 'merge', signedPart(plan, ExpiresAtMs, subject)),
  ])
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
