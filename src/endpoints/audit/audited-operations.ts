/**
 * Defines which operations the audit log records, and which of their fields it may show.
 */
import type { AnyOperation } from '../operation.ts'

/** The identifiers of the object that a request acts on, such as a policy's name. */
export type AuditTarget = Readonly<Record<string, string | boolean | readonly string[]>>

const AUDITED =
  /^(ACL|ConfigEntry|Intention|ConnectCA|AutoEncrypt|Federation)\.|^(Internal\.KeyringOperation|Hanse\.(FollowPrimary|ACLPreview|IntentionBlockApply|LocalEntryApply|LocalIntentionsApply|NamespacePolicyApply|Peering(GenerateToken|Establish|Delete)))$/

/**
 * Operations that are not audited, because they run for every proxy, request or visitor and return only public or
 * derived data.
 */
const ROUTINE: ReadonlySet<string> = new Set([
  'ACL.Authorize',
  'ACL.OIDCAuthMethodList',
  'ACL.OIDCAuthURL',
  'ACL.ReplicationStatus',
  'ConfigEntry.ResolveServiceConfig',
  'ConnectCA.Roots',
  'Intention.Check',
])

/**
 * The audit category of each `Federation.*` operation. `routine` operations are not recorded: servers, the controller
 * and progress displays repeat them all the time, and they return no secret.
 */
export const FEDERATION_AUDIT_CATEGORIES: Readonly<Record<string, 'write' | 'read' | 'routine'>> = {
  'Federation.DecideExposed': 'write',
  'Federation.Declare': 'write',
  'Federation.DeclaredInvitations': 'routine',
  'Federation.Evict': 'write',
  'Federation.ExchangePromotion': 'routine',
  'Federation.ExportServerCA': 'read',
  'Federation.Exposed': 'read',
  'Federation.Grant': 'write',
  'Federation.Handover': 'write',
  'Federation.Invite': 'write',
  'Federation.Join': 'write',
  'Federation.Leave': 'write',
  'Federation.Members': 'routine',
  'Federation.PreparePromotion': 'write',
  'Federation.Promote': 'write',
  'Federation.PromoteSigned': 'write',
  'Federation.PushState': 'routine',
  'Federation.MergeWrite': 'write',
  'Federation.Redeem': 'write',
  'Federation.RenewCertificate': 'write',
  'Federation.ReplicaState': 'routine',
  'Federation.ReplicationToken': 'read',
  'Federation.Report': 'routine',
  'Federation.ReportChanged': 'routine',
  'Federation.Rotate': 'write',
  'Federation.Rotation': 'routine',
  'Federation.SecretsCheck': 'write',
  'Federation.SecretsStatus': 'routine',
  'Federation.ServerReport': 'routine',
  'Federation.SetReplicationToken': 'write',
  'Federation.TrustRecord': 'routine',
  'Federation.TrustSummary': 'routine',
}

/**
 * Allowlist of non-secret request fields: maps each audit log key to the paths where its value may be found. No other
 * field is logged.
 */
const REQUEST_FIELDS: Readonly<Record<string, readonly string[]>> = {
  op: ['Op', 'Operation'],
  kind: ['Entry.Kind', 'Kind'],
  id: ['PolicyID', 'RoleID', 'BindingRuleID', 'IntentionID', 'Intention.ID', 'ClusterID'],
  name: ['Entry.Name', 'Name', 'PolicyName', 'Policy.Name', 'RoleName', 'Role.Name', 'Policy.Namespace'],
  peer: ['PeerName'],
  authMethod: ['AuthMethodName', 'AuthMethod.Name', 'Auth.AuthMethod', 'BindingRule.AuthMethod'],
  source: ['Intention.SourceName', 'Exact.SourceName', 'Block.SourceName'],
  sourcePeer: ['Intention.SourcePeer', 'Exact.SourcePeer'],
  sourceDatacenter: ['Block.SourceDatacenter'],
  destination: ['Intention.DestinationName', 'Exact.DestinationName', 'Block.DestinationName'],
  local: ['Block.Local'],
  action: ['Intention.Action'],
  policies: ['ACLToken.Policies', 'Role.Policies'],
  roles: ['ACLToken.Roles'],
}

const FEDERATION_FIELDS: Readonly<Record<string, readonly string[]>> = {
  member: ['Member'],
  promote: ['Candidate', 'Notice.Primary'],
  signedBy: ['Notice.Promotion.AccessorID'],
  primaryLost: ['PrimaryLost'],
  force: ['Force'],
  rotate: ['Target'],
  compromised: ['Compromised'],
  configWrite: ['ConfigWritePrefixes'],
  removed: ['Removed'],
  deleteTokens: ['DeleteTokens'],
  deleteAuthMethods: ['DeleteAuthMethods'],
  keep: ['Keep'],
  forget: ['Forget'],
}

/**
 * The fields to log from `Federation.*` replies. For `join` and `promote`, the datacenter may appear only in the reply.
 */
const FEDERATION_REPLY_FIELDS: Readonly<Record<string, readonly string[]>> = {
  member: ['Datacenter'],
  primary: ['Primary', 'Result.Primary'],
  formerPrimary: ['From', 'Result.From'],
  id: ['Rotation.ID'],
}

const REPLY_FIELDS: Readonly<Record<string, readonly string[]>> = {
  token: ['AccessorID', 'Token.AccessorID'],
  subject: ['LoginUser.Subject'],
  user: ['LoginUser.Name'],
  id: ['ID'],
  policies: ['Policies'],
  roles: ['Roles'],
  certificate: ['ServiceURI', 'AgentURI', 'ServerURI', 'KindURI'],
  serial: ['SerialNumber'],
}

const MAX_TEXT_CHARACTERS = 256
const MAX_LIST_ITEMS = 32

/** Whether the audit log records the operation with this RPC method name. */
export function isAuditedOperation(name: string): boolean {
  return AUDITED.test(name) && !ROUTINE.has(name) && FEDERATION_AUDIT_CATEGORIES[name] !== 'routine'
}

/** Whether an operation is authorized by something other than a token, such as an invitation or a signature. */
export const isTokenlessOperation = (name: string, args: object): boolean => isFederation(name) && !('Token' in args)

const isFederation = (name: string): boolean => name.startsWith('Federation.')

/** Whether a call changes or issues something, as opposed to reading. */
export function isMutatingCall(operation: AnyOperation, args: object): boolean {
  const listed = FEDERATION_AUDIT_CATEGORIES[operation.name]
  if (listed !== undefined) return listed === 'write'
  if (operation.access !== 'call') return operation.access === 'write'
  return operation.hasExternalEffects === true && valueAt(args, 'Operation') !== 'list'
}

/**
 * Extracts the identifiers to log from a request.
 *
 * @param isAccessor - whether a token with this accessor ID exists. An ID that matches no token is not logged, because
 *   it could be a secret that the client has put in the wrong place.
 */
export function auditTargetFromRequest(
  operation: string,
  args: object,
  isAccessor: (id: string) => boolean,
): AuditTarget {
  const token = valueAt(args, 'TokenID')
  const fields = isFederation(operation) ? FEDERATION_FIELDS : REQUEST_FIELDS
  return { ...(typeof token === 'string' && isAccessor(token) && { token }), ...pick(args, fields) }
}

/** Extracts the identifiers to log from a reply. Links to policies and roles are shown only for a write. */
export function auditTargetFromReply(operation: string, reply: unknown, isWrite: boolean): AuditTarget {
  if (isFederation(operation)) return pick(reply, FEDERATION_REPLY_FIELDS)
  return pick(reply, isWrite ? REPLY_FIELDS : { token: REPLY_FIELDS.token ?? [] })
}

/** Limits the size of a target, and omits its empty fields. */
export function truncateAuditTarget(target: AuditTarget): AuditTarget {
  return pick(target, Object.fromEntries(Object.keys(target).map((name) => [name, [name]])))
}

function pick(from: unknown, fields: Readonly<Record<string, readonly string[]>>): AuditTarget {
  const entries = Object.entries(fields).flatMap(([name, paths]) => {
    const shown = paths.map((path) => show(valueAt(from, path))).find((value) => value !== undefined)
    return shown === undefined ? [] : [[name, shown] as const]
  })
  return Object.fromEntries(entries)
}

function valueAt(from: unknown, path: string): unknown {
  const child = (parent: unknown, key: string) =>
    typeof parent === 'object' && parent !== null ? Reflect.get(parent, key) : undefined
  return path.split('.').reduce(child, from)
}

function show(value: unknown): AuditTarget[string] | undefined {
  if (value === true) return true
  if (typeof value === 'string') return value === '' ? undefined : value.slice(0, MAX_TEXT_CHARACTERS)
  if (!Array.isArray(value) || value.length === 0) return undefined
  const nameOf = (item: unknown) => (typeof item === 'string' ? item : valueAt(item, 'Name') || valueAt(item, 'ID'))
  return value.slice(0, MAX_LIST_ITEMS).map((item) => String(nameOf(item)).slice(0, MAX_TEXT_CHARACTERS))
}
