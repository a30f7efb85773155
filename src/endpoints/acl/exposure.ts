/**
 * Keeps the tokens and auth methods from before `hanse federation rotate -compromised` from granting privileges.
 *
 * The thief may have planted more tokens than one transaction can delete, or tokens whose policies become privileged
 * only later. So the cutoff takes effect with the transaction that records it, and lasts until an operator keeps what
 * is left. federation/trust/tokens/exposure.ts deletes the tokens.
 */
import { ANONYMOUS_ACCESSOR, builtinPolicies, builtinPolicyById, parseRules, templatedPolicies } from '#acl'
import { foldCase } from '#base'
import type { ACLAuthMethod, ACLPolicy, ACLRole, ACLToken, TokenExposure } from '#codec'
import { type ReadTx, stateError, type WriteTx } from '#state'
import type { CallState } from '../acl-preconditions.ts'

/** The trust secret whose index separates this datacenter's exposed objects from the later ones. */
const CUTOFF = 'token-exposure/cutoff'
const IN_CLUSTER_API = 'https://kubernetes.default.svc'

export interface ExposureCutoff {
  readonly id: string
  readonly index: number
  /** The primary's time of the exposure. */
  readonly at: string
  readonly wasPrimary: boolean
  /** Whether a snapshot has been restored since. A restore gives every record new indexes, in no useful order. */
  readonly isRestored: boolean
}

type Holder = Pick<ACLToken, 'Policies' | 'Roles' | 'TemplatedPolicies'>

interface Links {
  policy(id: string): ACLPolicy | undefined
  role(id: string): ACLRole | undefined
}

/** Whether rules let their holder fetch new secrets. Listing the gossip keys takes only `keyring:read`. */
function arePrivileged(rules: string): boolean {
  try {
    const { scalars } = parseRules(rules)
    const writes = (['acl', 'operator', 'keyring'] as const).some((resource) => scalars.get(resource) === 'write')
    return writes || scalars.get('keyring') === 'read'
  } catch {
    return false
  }
}

const privilegedPolicies = new WeakMap<ACLPolicy, boolean>()
let privilegedTemplates: readonly string[] | undefined

/** Whether a policy's rules are privileged. The result is cached, because it takes parsing the rules. */
export function isPrivilegedPolicy(policy: ACLPolicy): boolean {
  const isPrivileged = privilegedPolicies.get(policy) ?? arePrivileged(policy.Rules)
  privilegedPolicies.set(policy, isPrivileged)
  return isPrivileged
}

function isPrivilegedTemplate(name: string): boolean {
  privilegedTemplates ??= Object.values(templatedPolicies())
    .filter(({ Template }) => arePrivileged(Template))
    .map(({ TemplateName }) => TemplateName)
  return privilegedTemplates.includes(name)
}

function hasPrivileges(holder: Holder, links: Links): boolean {
  const roles = (holder.Roles ?? []).flatMap(({ ID }) => links.role(ID) ?? [])
  return [holder, ...roles].some(
    ({ Policies, TemplatedPolicies }) =>
      (Policies ?? []).flatMap(({ ID }) => links.policy(ID) ?? []).some(isPrivilegedPolicy) ||
      (TemplatedPolicies ?? []).some(({ TemplateName }) => isPrivilegedTemplate(TemplateName)),
  )
}

/** Whether a token is privileged in any datacenter, regardless of deny rules. Reads only the token's own links. */
export function isPrivilegedToken(tx: ReadTx, token: Holder): boolean {
  return hasPrivileges(token, {
    policy: (id) => tx.aclPolicies.get(id) ?? builtinPolicyById(id),
    role: (id) => tx.aclRoles.get(id),
  })
}

/** Returns isPrivilegedToken() for many tokens. In a write, their links do not become conditions of the commit. */
export function privilegeTest(tx: ReadTx): (holder: Holder) => boolean {
  const byId = <T extends { readonly ID: string }>(records: readonly T[]) => {
    const all = new Map(records.map((record) => [foldCase(record.ID), record]))
    return (id: string) => all.get(foldCase(id))
  }
  const links = { policy: byId([...builtinPolicies, ...tx.aclPolicies.all()]), role: byId(tx.aclRoles.all()) }
  return (holder) => hasPrivileges(holder, links)
}

/** Returns a value that only a restore changes, because the anonymous token is never deleted. */
const restoreMarker = (tx: ReadTx): string => String(tx.aclTokens.get(ANONYMOUS_ACCESSOR)?.CreateIndex)

/** Records that everything which exists before this transaction is exposed. */
export function markExposure(tx: WriteTx, { ID, At }: TokenExposure, { inPrimary }: { inPrimary: boolean }): void {
  if (exposureCutoff(tx)?.id === ID) return
  tx.putTrustSecret(CUTOFF, [ID, At, inPrimary ? 'primary' : 'secondary', restoreMarker(tx)].join(' '))
}

/** Deletes this datacenter's cutoff, after which nothing counts as exposed. */
export function clearExposure(tx: WriteTx): void {
  tx.deleteTrustSecret(CUTOFF)
}

/** Returns this datacenter's cutoff; undefined if no compromise is recorded. */
export function exposureCutoff(tx: ReadTx): ExposureCutoff | undefined {
  // The read by key makes the cutoff a condition of a commit. Without a cutoff, the caller watches only that key.
  const [stored] = tx.trustSecrets.get(CUTOFF) === undefined ? [] : tx.trustSecrets.withPrefix(CUTOFF)
  if (stored === undefined) return undefined
  const [id = '', at = '', role, marker] = stored.SecretValue.split(' ')
  return { id, at, index: stored.ModifyIndex, wasPrimary: role === 'primary', isRestored: marker !== restoreMarker(tx) }
}

/** Whether a token existed before the cutoff, so that the thief may have read or created it. */
export function isExposedToken(token: ACLToken, { index, at, wasPrimary, isRestored }: ExposureCutoff): boolean {
  // The index of a replica says only when the replica arrived.
  if (isRestored || !(token.Local || wasPrimary)) return Date.parse(token.CreateTime) < Date.parse(at)
  // A snapshot that the thief has restored can give a token any CreateIndex.
  return Math.min(token.CreateIndex, token.ModifyIndex) < index
}

/** An auth method counts as replaced once it and all of its binding rules have been updated since the cutoff or a restore. */
export function isExposedMethod(tx: ReadTx, method: ACLAuthMethod, { index }: ExposureCutoff): boolean {
  return [method, ...tx.aclBindingRules.ofAuthMethod(method.Name)].some(({ ModifyIndex }) => ModifyIndex <= index)
}

/** Whether a stored token is invalid because it is both exposed and privileged. */
export function isRevokedByExposure(tx: ReadTx, token: ACLToken): boolean {
  const cutoff = exposureCutoff(tx)
  if (cutoff === undefined || !isExposedToken(token, cutoff)) return false
  // The anonymous token cannot be replaced, and has no secret to steal. So an operator's update ends its exposure.
  if (token.AccessorID === ANONYMOUS_ACCESSOR && token.ModifyIndex > cutoff.index) return false
  return isPrivilegedToken(tx, token)
}

function subjectOf(jwt: unknown): unknown {
  try {
    return JSON.parse(Buffer.from(String(jwt).split('.')[1] ?? '', 'base64url').toString('utf8')).sub
  } catch {
    return undefined
  }
}

/**
 * Whether a login must be refused because an exposed auth method would issue a privileged token.
 *
 * The Kubernetes controller needs such a login to replace its revoked token, so the ServiceAccounts of the servers' own
 * cluster are exempt. The auth method's own ServiceAccount is not, because the thief could read its JWT.
 */
export function isExposedLogin(tx: ReadTx, method: ACLAuthMethod, bearerToken: string, token: Holder): boolean {
  const cutoff = exposureCutoff(tx)
  if (cutoff === undefined || !isExposedMethod(tx, method, cutoff) || !isPrivilegedToken(tx, token)) return false
  const isInCluster = method.Type === 'kubernetes' && method.Config?.Host === IN_CLUSTER_API
  const [caller, reviewer] = [bearerToken, method.Config?.ServiceAccountJWT].map(subjectOf)
  return !isInCluster || typeof caller !== 'string' || caller === reviewer
}

/**
 * Returns a wrapper whose writes fail if a cutoff is recorded from now on. Call it before authorizing an ACL write:
 * otherwise a request of the thief that is in flight would create an object that does not count as exposed.
 */
export function exposureGuard(state: Pick<CallState, 'read'>): (state: CallState) => CallState {
  const read = (tx: ReadTx) => tx.trustSecrets.get(CUTOFF)
  const before = state.read(read).value
  return (inner) => ({
    read: (query) => inner.read(query),
    write: (work, options) =>
      inner.write((tx) => {
        if (![undefined, before].includes(read(tx))) throw stateError('STATE_GROUNDS_CHANGED', {})
        return work(tx)
      }, options),
    consistent: () => inner.consistent(),
    get index() {
      return inner.index
    },
  })
}
