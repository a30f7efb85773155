/**
 * Enforces the compromise cutoff that `hanse federation rotate -compromised` records. Tokens and auth methods that
 * predate the cutoff are called exposed, because an attacker may have read or created them. They must not grant
 * privileged access (see arePrivileged()).
 *
 * federation/trust/tokens/compromised-tokens.ts deletes the privileged exposed tokens, but deletion alone is not enough. The
 * attacker may have planted more tokens than one transaction can delete, or tokens whose policies become privileged
 * only later. The cutoff therefore takes effect as soon as it is committed. It stays in effect until an operator
 * accepts the remaining objects with `hanse federation exposed -keep`.
 */
import { ANONYMOUS_ACCESSOR, builtinPolicies, builtinPolicyById, builtinPolicyTemplates, parsePolicyRules } from '#acl'
import { foldCase } from '#base'
import type { ACLAuthMethod, ACLPolicy, ACLRole, ACLToken, TokenCompromiseEvent } from '#codec'
import { withNormalizedKeys } from '#mesh'
import { type ReadTx, stateError, type WriteTx } from '#state'
import type { StateAccess } from '../acl-preconditions.ts'

/**
 * The key of the cutoff record in the trust secrets table. ACL objects with a lower index than that record predate the
 * compromise response and are treated as exposed.
 */
const CUTOFF = 'token-exposure/cutoff'
const IN_CLUSTER_API = 'https://kubernetes.default.svc'

export interface CompromiseCutoff {
  readonly id: string
  readonly index: number
  /** When the compromise was recorded, by the primary datacenter's clock. */
  readonly at: string
  readonly wasPrimary: boolean
  /**
   * Whether a snapshot has been restored since the cutoff. A restore assigns new indexes to all records, so indexes no
   * longer show which records predate the cutoff.
   */
  readonly isRestored: boolean
}

type Holder = Pick<ACLToken, 'Policies' | 'Roles' | 'TemplatedPolicies'>

interface Links {
  policy(id: string): ACLPolicy | undefined
  role(id: string): ACLRole | undefined
}

/**
 * Whether ACL rules are privileged, meaning that they would let an attacker obtain the rotated secrets. This includes
 * `keyring:read`, which is enough to list the gossip keys.
 */
function arePrivileged(rules: string): boolean {
  try {
    const { scalars } = parsePolicyRules(rules)
    const writes = (['acl', 'operator', 'keyring'] as const).some((resource) => scalars.get(resource) === 'write')
    return writes || scalars.get('keyring') === 'read'
  } catch {
    return false
  }
}

const privilegedPolicies = new WeakMap<ACLPolicy, boolean>()
let privilegedTemplates: readonly string[] | undefined

/**
 * Whether a policy grants `acl:write`, `operator:write` or any keyring access. The result is cached to avoid parsing
 * the rules again.
 */
export function isPrivilegedPolicy(policy: ACLPolicy): boolean {
  const isPrivileged = privilegedPolicies.get(policy) ?? arePrivileged(policy.Rules)
  privilegedPolicies.set(policy, isPrivileged)
  return isPrivileged
}

function isPrivilegedTemplate(name: string): boolean {
  privilegedTemplates ??= Object.values(builtinPolicyTemplates())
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

/**
 * Whether any of a token's policies is privileged (see isPrivilegedPolicy()), ignoring datacenter restrictions and deny
 * rules. Reads only the policies and roles that are linked to the token.
 */
export function isPrivilegedToken(tx: ReadTx, token: Holder): boolean {
  return hasPrivileges(token, {
    policy: (id) => tx.aclPolicies.get(id) ?? builtinPolicyById(id),
    role: (id) => tx.aclRoles.get(id),
  })
}

/**
 * Returns a predicate like isPrivilegedToken(), for checking many tokens. It lists all policies and roles once instead
 * of reading each by ID, so in a write transaction they do not become commit preconditions.
 */
export function createPrivilegedTokenChecker(tx: ReadTx): (holder: Holder) => boolean {
  const byId = <T extends { readonly ID: string }>(records: readonly T[]) => {
    const all = new Map(records.map((record) => [foldCase(record.ID), record]))
    return (id: string) => all.get(foldCase(id))
  }
  const links = { policy: byId([...builtinPolicies, ...tx.aclPolicies.all()]), role: byId(tx.aclRoles.all()) }
  return (holder) => hasPrivileges(holder, links)
}

/**
 * Returns the anonymous token's CreateIndex, to detect snapshot restores. That token is never deleted, so only a
 * restore changes the index.
 */
const restoreMarker = (tx: ReadTx): string => String(tx.aclTokens.get(ANONYMOUS_ACCESSOR)?.CreateIndex)

/**
 * Records the compromise cutoff: all ACL objects that predate this transaction are treated as exposed to the attacker.
 */
export function recordCompromiseCutoff(
  tx: WriteTx,
  { ID, At }: TokenCompromiseEvent,
  { inPrimary }: { inPrimary: boolean },
): void {
  if (readCompromiseCutoff(tx)?.id === ID) return
  tx.putTrustSecret(CUTOFF, [ID, At, inPrimary ? 'primary' : 'secondary', restoreMarker(tx)].join(' '))
}

/** Deletes this datacenter's compromise cutoff, so that no ACL object is treated as exposed any more. */
export function clearCompromiseCutoff(tx: WriteTx): void {
  tx.deleteTrustSecret(CUTOFF)
}

/** Returns this datacenter's compromise cutoff, or undefined if no compromise is recorded. */
export function readCompromiseCutoff(tx: ReadTx): CompromiseCutoff | undefined {
  // Read by key before the prefix scan. This makes the cutoff a commit precondition in a write transaction. It also
  // skips the scan if there is no cutoff, so the caller then watches only one key.
  const [stored] = tx.trustSecrets.get(CUTOFF) === undefined ? [] : tx.trustSecrets.withPrefix(CUTOFF)
  if (stored === undefined) return undefined
  const [id = '', at = '', role, marker] = stored.SecretValue.split(' ')
  return { id, at, index: stored.ModifyIndex, wasPrimary: role === 'primary', isRestored: marker !== restoreMarker(tx) }
}

/** Whether a token existed before the compromise cutoff, in which case the attacker may have read or created it. */
export function tokenPredatesCompromiseCutoff(
  token: ACLToken,
  { index, at, wasPrimary, isRestored }: CompromiseCutoff,
): boolean {
  // Compare timestamps for a restored or replicated token, because its index shows when it was stored in this
  // datacenter, not when it was created.
  if (isRestored || !(token.Local || wasPrimary)) return Date.parse(token.CreateTime) < Date.parse(at)
  // Check ModifyIndex as well, because an attacker can forge a token's CreateIndex by restoring a snapshot.
  return Math.min(token.CreateIndex, token.ModifyIndex) < index
}

/**
 * Whether an auth method or any of its binding rules predates the compromise cutoff. The auth method is trusted again
 * once it and all of its binding rules have been updated. After a snapshot restore, only later updates count.
 */
export function authMethodPredatesCompromiseCutoff(
  tx: ReadTx,
  method: ACLAuthMethod,
  { index }: CompromiseCutoff,
): boolean {
  return [method, ...tx.aclBindingRules.ofAuthMethod(method.Name)].some(({ ModifyIndex }) => ModifyIndex <= index)
}

/** Whether a stored token is invalid because it is privileged and predates the compromise cutoff. */
export function isRevokedAfterCompromise(tx: ReadTx, token: ACLToken): boolean {
  const cutoff = readCompromiseCutoff(tx)
  if (cutoff === undefined || !tokenPredatesCompromiseCutoff(token, cutoff)) return false
  // Trust the anonymous token again once an operator has updated it after the cutoff, because it cannot be replaced and
  // has no secret to steal.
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
 * Whether a login must be denied because an auth method that predates the compromise cutoff would issue a privileged
 * token.
 *
 * The Kubernetes controller needs such a login to replace its revoked token, so the ServiceAccounts of the servers' own
 * cluster are exempt. The ServiceAccount that the auth method uses for TokenReviews is not exempt, because the attacker
 * could have read its JWT.
 */
export function isLoginDeniedAfterCompromise(
  tx: ReadTx,
  method: ACLAuthMethod,
  bearerToken: string,
  token: Holder,
): boolean {
  const cutoff = readCompromiseCutoff(tx)
  if (cutoff === undefined || !authMethodPredatesCompromiseCutoff(tx, method, cutoff) || !isPrivilegedToken(tx, token))
    return false
  const config = withNormalizedKeys(method.Config)
  const isInCluster = method.Type === 'kubernetes' && config['host'] === IN_CLUSTER_API
  const [caller, reviewer] = [bearerToken, config['serviceaccountjwt']].map(subjectOf)
  return !isInCluster || typeof caller !== 'string' || caller === reviewer
}

/**
 * Returns a state wrapper that fails writes if a new compromise cutoff is recorded after this call. Call it before
 * authorizing an ACL write. Without it, an attacker's in-flight request could commit just after the cutoff, and the
 * object that it creates would be trusted.
 */
export function createCompromiseCutoffGuard(state: Pick<StateAccess, 'read'>): (state: StateAccess) => StateAccess {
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
