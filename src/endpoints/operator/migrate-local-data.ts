/**
 * Implements `follow-primary -keep`: before a datacenter starts to replicate from a new primary, its locally created
 * config entries and ACL objects are copied to that primary with the operator's token.
 *
 * The primary's existing objects are not overwritten. Permissions stay scoped to this datacenter: a policy that applied
 * everywhere in a single-datacenter federation must not start to apply in all the other datacenters.
 */
import {
  ANONYMOUS_ACCESSOR,
  aclError,
  type BindType,
  builtinPolicies,
  builtinPolicyById,
  isTokenExpired,
  policyHash,
  roleHash,
  tokenHash,
} from '#acl'
import { errorMessageOf, foldCase, intentionWildcardRank } from '#base'
import {
  type ACLPolicy,
  ACLPolicyListRequest,
  ACLPolicySetRequest,
  type ACLRole,
  ACLRoleListRequest,
  ACLRoleSetRequest,
  type ACLToken,
  ACLTokenBatchGetRequest,
  ACLTokenListRequest,
  ACLTokenSetRequest,
  type AclIdMapping,
  type ConfigEntry,
  ConfigEntryQuery,
  ConfigEntryRequest,
  configEntryName,
} from '#codec'
import { entryHash } from '#mesh'
import { policyList, policySet } from '../acl/policies.ts'
import { roleList, roleSet } from '../acl/roles.ts'
import { tokenBatchRead, tokenList, tokenSet } from '../acl/tokens.ts'
import { apply, get } from '../config/config-entry.ts'
import { endpointError } from '../errors.ts'
import type { CallContext, RpcMethodSchema } from '../operation.ts'
import { type AclObjectIndex, findOrCreateInPrimary, indexAclObjects, type NamedAclObject } from './copy-to-primary.ts'
import type { LocallyCreatedData } from './local-data.ts'

const RPC_TIMEOUT_MS = 10_000
/** Tokens that expire sooner are not copied, because the primary rejects tokens that live for less than a minute. */
const MIN_REMAINING_TTL_MS = 120_000
/** Maximum check-and-set attempts for a token that is being changed concurrently. */
const MAX_ATTEMPTS = 8

/** Makes an RPC call to the primary. */
export type CallPrimary = <A extends object, R>(wire: RpcMethodSchema<A, R>, args: A) => Promise<R>

/** Maps local policy or role IDs to their IDs in the primary. */
type Ids = ReadonlyMap<string, string>

interface Links {
  readonly policies: Ids
  readonly roles: Ids
}

export interface LocalDataMigrationResult {
  readonly copies: AclIdMapping
  /** The objects that conflict with a same-named object in the primary, or that the primary rejected. */
  readonly conflicts: readonly string[]
}

/**
 * Copies local config entries and ACL objects to the primary, unless the primary already has them. Idempotent.
 *
 * @throws if the primary rejects the whole request; some objects may have been written by then
 */
export async function migrateLocalDataToPrimary(
  context: CallContext,
  own: LocallyCreatedData,
  callPrimary: CallPrimary,
): Promise<LocalDataMigrationResult> {
  const { datacenter } = context
  const conflicts = await migrateEntries(callPrimary, own.entries)
  const links = { policies: new Map<string, string>(), roles: new Map<string, string>() }
  const rules = context.state.read((tx) => tx.aclBindingRules.all()).value
  const isBound = (type: BindType, name: string) =>
    rules.some(({ BindType, BindName }) => BindType === type && canExpandTo(BindName, name))
  const isNeeded = (type: BindType, objects: readonly NamedAclObject[]) =>
    objects.length > 0 || rules.some(({ BindType }) => BindType === type)
  // If a binding rule grants a role, the tokens issued by logins also get the primary's version of that role's
  // policies.
  const ofBoundRoles = new Set(
    own.roles.flatMap(({ Name, Policies }) => (isBound('role', Name) ? (Policies ?? []).map(({ ID }) => ID) : [])),
  )

  const living = own.tokens.filter((token) => !isTokenExpired(token, context.wallMs() + MIN_REMAINING_TTL_MS))
  const tokens =
    living.length === 0
      ? []
      : ((await callPrimary(tokenList, ACLTokenListRequest.of({ IncludeGlobal: true }))).Tokens ?? [])
  const known = new Map(tokens.map((token) => [token.AccessorID, token]))
  // Compare secrets too: a deployment may preset the accessor ID but let each datacenter generate its own secret.
  const isSame = (token: ACLToken) => {
    const there = known.get(token.AccessorID)
    return there?.SecretID === token.SecretID && there.Hash?.equals(tokenHash(token)) === true
  }
  const joining = living.filter((token) => !isSame(token))
  const idsOf = (links: readonly ACLToken['Policies'][]) =>
    new Set(links.flatMap((some) => some ?? []).map(({ ID }) => ID))
  const joiningPolicies = idsOf([...joining, ...own.roles].map(({ Policies }) => Policies))
  const joiningRoles = idsOf(joining.map(({ Roles }) => Roles))

  const ownPolicies = [...own.policies, ...scopedBuiltinPolicies(own, datacenter)]
  const policies = indexAclObjects(
    isNeeded('policy', ownPolicies) ? (await callPrimary(policyList, ACLPolicyListRequest.of())).Policies : [],
  )
  for (const policy of ownPolicies) {
    const appliesHere = appliesIn(policy, datacenter)
    const there = await findOrCreateInPrimary(policy, {
      datacenter,
      all: policies,
      made: { ...policy, ID: '', Datacenters: appliesHere ? [datacenter] : policy.Datacenters },
      hashOf: policyHash,
      isBound: isBound('policy', policy.Name) || ofBoundRoles.has(policy.ID),
      isNewlyLinked: joiningPolicies.has(policy.ID),
      alike: (namesake) =>
        appliesIn(namesake, datacenter) === appliesHere ? { ...policy, Datacenters: namesake.Datacenters } : policy,
      write: (Policy) => callPrimary(policySet, ACLPolicySetRequest.of({ Policy })),
    })
    if (!there.isSame) conflicts.push(`policy "${policy.Name}"`)
    // A policy scoped to other datacenters granted nothing here, so links to it are dropped.
    if (appliesHere) links.policies.set(policy.ID, there.id)
  }
  const namesakes = new Map(own.policies.map(({ ID, Name }) => [ID, policies.byName.get(foldCase(Name))?.ID ?? '']))
  const roles = indexAclObjects(
    isNeeded('role', own.roles) ? (await callPrimary(roleList, ACLRoleListRequest.of())).Roles : [],
  )
  for (const role of own.roles) {
    const there = await findOrCreateInPrimary(role, {
      datacenter,
      all: roles,
      made: { ...linked(role, links, datacenter), ID: '' },
      hashOf: roleHash,
      isBound: isBound('role', role.Name),
      isNewlyLinked: joiningRoles.has(role.ID),
      alike: () => ({ ...role, Policies: linksTo(role.Policies, namesakes) }),
      write: (Role) => callPrimary(roleSet, ACLRoleSetRequest.of({ Role })),
    })
    if (!there.isSame) conflicts.push(`role "${role.Name}"`)
    links.roles.set(role.ID, there.id)
  }
  // Report a conflict for each of the primary's policies and roles that a local binding rule would newly match. Such a
  // rule grants nothing today, because this datacenter has no object with that name. After replication, the rule would
  // give its logins the permissions of the primary's object.
  const copied = new Set([...links.policies.values(), ...links.roles.values()])
  const isGained = (type: BindType, { ID, Name }: NamedAclObject, here: NamedAclObject | undefined) =>
    here === undefined && !copied.has(ID) && isBound(type, Name)
  const gained = context.state.read((tx) => ({
    policies: [...policies.byId.values()].filter((one) => isGained('policy', one, tx.aclPolicies.byName(one.Name))),
    roles: [...roles.byId.values()].filter((one) => isGained('role', one, tx.aclRoles.byName(one.Name))),
  })).value

  for (const token of joining) {
    const given = { ...linked(token, links, datacenter), Roles: linksTo(token.Roles, links.roles) }
    const there = known.get(token.AccessorID)
    if (there === undefined) {
      const reason = await rejectionReason(
        callPrimary,
        callPrimary(tokenSet, ACLTokenSetRequest.of({ Create: true, ACLToken: given })),
      )
      if (reason !== undefined) conflicts.push(`token "${token.AccessorID}" (${reason})`)
    } else if (token.AccessorID === ANONYMOUS_ACCESSOR) {
      await addToAnonymous(callPrimary, given)
    } else if (!isSame(given)) {
      conflicts.push(`token "${token.AccessorID}"`)
    }
  }
  // Append these conflicts last, because the error lists only the first few names. A bind name with a variable can
  // match very many names, and those must not crowd out the objects that are at risk of deletion.
  conflicts.push(
    ...gained.policies.map(({ Name }) => `policy "${Name}"`),
    ...gained.roles.map(({ Name }) => `role "${Name}"`),
  )
  const copies = { Policies: replacementIds(links.policies, policies), Roles: replacementIds(links.roles, roles) }
  return { copies, conflicts }
}

/**
 * Merges this datacenter's anonymous token into the primary's anonymous token. The added permissions are scoped to this
 * datacenter, so they grant nothing elsewhere. Uses check-and-set, because a permission may be revoked or another
 * datacenter may join concurrently.
 */
async function addToAnonymous(callPrimary: CallPrimary, given: ACLToken): Promise<void> {
  for (let attempts = 1; ; attempts++) {
    const asked = ACLTokenBatchGetRequest.of({ AccessorIDs: [ANONYMOUS_ACCESSOR] })
    const there = (await callPrimary(tokenBatchRead, asked)).Tokens?.[0]
    if (there === undefined) throw aclError('ACL_NOT_FOUND', { subject: 'anonymous token' })
    try {
      await callPrimary(tokenSet, ACLTokenSetRequest.of({ ACLToken: withMergedLinks(there, given), CAS: true }))
      return
    } catch (error) {
      if (attempts === MAX_ATTEMPTS || !endpointError.is(error, 'REMOTE_CHANGED')) throw error
    }
  }
}

/** Returns whether a binding rule's name template can expand to this name, for any values of its variables. */
function canExpandTo(bindName: string, name: string): boolean {
  const [start = '', ...more] = foldCase(bindName).split(/\$\{[^}]*\}/)
  const end = more.at(-1)
  const folded = foldCase(name)
  return end === undefined ? folded === start : folded.startsWith(start) && folded.endsWith(end)
}

/** Returns a function that calls the primary with the operator's token. */
export function createPrimaryRpcClient(
  { callRemote: callPrimary, primaryDatacenter: datacenter }: CallContext,
  Token: string,
): CallPrimary {
  // Use consistent reads. A server that is cut off from its store would otherwise respond from memory, and miss the
  // objects that were copied to the primary since.
  const how = { Token, Datacenter: datacenter, RequireConsistent: true }
  return (wire, args) => callPrimary(wire, { ...args, ...how }, { datacenter, timeoutMs: RPC_TIMEOUT_MS })
}

/**
 * Awaits the write of one object. If the primary rejects the object, returns the reason instead of throwing, so that
 * the other objects can still be copied. @throws errors that are not about the object
 */
async function rejectionReason(callPrimary: CallPrimary, writing: Promise<unknown>): Promise<string | undefined> {
  try {
    await writing
    return undefined
  } catch (error) {
    if (!endpointError.is(error, 'REMOTE_ERROR')) throw error
    // Check that the primary can reach its store. If it cannot, the write failed because of the outage, not because the
    // primary rejected the object.
    await callPrimary(get, ConfigEntryQuery.of({ Kind: 'mesh', Name: 'mesh', RequireConsistent: true }))
    return errorMessageOf(error)
  }
}

/** Merges another token's links into a token, without duplicates. */
export function withMergedLinks(token: ACLToken, other: ACLToken): ACLToken {
  const both = <L>(links: readonly L[] | null, more: readonly L[] | null, keyOf: (link: L) => string) => [
    ...new Map([...(links ?? []), ...(more ?? [])].map((link) => [keyOf(link), link])).values(),
  ]
  const idOf = ({ ID }: { readonly ID: string }) => ID
  return {
    ...token,
    Policies: both(token.Policies, other.Policies, idOf),
    Roles: both(token.Roles, other.Roles, idOf),
    ServiceIdentities: both(token.ServiceIdentities, other.ServiceIdentities, JSON.stringify),
    NodeIdentities: both(token.NodeIdentities, other.NodeIdentities, JSON.stringify),
    TemplatedPolicies: both(token.TemplatedPolicies, other.TemplatedPolicies, JSON.stringify),
  }
}

/**
 * Returns a datacenter-scoped equivalent of each built-in policy that the roles and tokens link to. The built-in
 * policies themselves apply in every datacenter.
 */
function scopedBuiltinPolicies({ roles, tokens }: LocallyCreatedData, datacenter: string): readonly ACLPolicy[] {
  const linked = new Set([...roles, ...tokens].flatMap(({ Policies }) => Policies ?? []).map(({ ID }) => ID))
  return builtinPolicies
    .filter(({ ID }) => linked.has(ID))
    .map((policy) => ({ ...policy, Name: `${policy.Name.replace('builtin/', '')}-${datacenter}` }))
}

/**
 * Maps the ID of each local policy or role to the ID of the copy that replaces it. Objects that are built in or have
 * the same ID in the primary survive replication and are excluded.
 */
function replacementIds(ids: Ids, { byId }: AclObjectIndex<NamedAclObject>): Readonly<Record<string, string>> {
  return Object.fromEntries([...ids].filter(([id]) => !byId.has(id) && builtinPolicyById(id) === undefined))
}

/**
 * Writes the config entries that the primary does not have.
 *
 * Intentions for wildcard destinations come last. A wildcard allow is written only if all the more specific
 * intentions, which are its exceptions, were written. Without those exceptions, the wildcard could allow previously
 * denied connections in every datacenter.
 *
 * @returns the entries that conflict or were rejected
 */
async function migrateEntries(callPrimary: CallPrimary, entries: readonly ConfigEntry[]): Promise<string[]> {
  const isIntention = ({ Kind }: ConfigEntry) => Kind === 'service-intentions'
  const conflicts = await migrateInAnyOrder(
    callPrimary,
    entries.filter((entry) => !isIntention(entry)),
  )
  const left: string[] = []
  // Write the most specific destinations first: single services, then namespace wildcards, then `*`.
  for (const breadth of [0, 1, 2]) {
    const alike = entries.filter(
      (entry) => isIntention(entry) && intentionWildcardRank(configEntryName(entry)) === breadth,
    )
    const unsafe = left.length === 0 ? [] : alike.filter((entry) => !isDenial(entry))
    left.push(
      ...(await migrateInAnyOrder(
        callPrimary,
        alike.filter((entry) => !unsafe.includes(entry)),
      )),
      ...unsafe.map(
        (entry) =>
          `service-intentions "${configEntryName(entry)}" (skipped, because more specific intentions could not be copied)`,
      ),
    )
  }
  return [...conflicts, ...left]
}

/** Returns the request that writes an entry unless it exists. */
export function creationRequestOf(entry: ConfigEntry): ConfigEntryRequest {
  return { ...ConfigEntryRequest.zero(), Kind: entry.Kind, Op: 'upsert-cas', Entry: { ...entry, ModifyIndex: 0 } }
}

/** Returns whether an entry consists only of deny intentions. */
function isDenial(entry: ConfigEntry): boolean {
  return entry.Kind === 'service-intentions' && (entry.Sources ?? []).every((source) => source?.Action === 'deny')
}

/**
 * Writes config entries that may depend on each other. Rejected entries are retried as long as each pass writes at
 * least one entry.
 */
async function migrateInAnyOrder(callPrimary: CallPrimary, entries: readonly ConfigEntry[]): Promise<string[]> {
  const conflicts: string[] = []
  let left = entries
  while (left.length > 0) {
    const refused: ConfigEntry[] = []
    const reasons: string[] = []
    for (const Entry of left) {
      const [{ Kind }, Name] = [Entry, configEntryName(Entry)]
      let isWritten = false
      const reason = await rejectionReason(
        callPrimary,
        callPrimary(apply, creationRequestOf(Entry)).then((written) => {
          isWritten = written
        }),
      )
      if (reason !== undefined) {
        refused.push(Entry)
        reasons.push(`${Kind} "${Name}" (${reason})`)
      } else if (!isWritten) {
        const there = (await callPrimary(get, ConfigEntryQuery.of({ Kind, Name }))).Entry
        if (there === null || entryHash(there) !== entryHash(Entry)) conflicts.push(`${Kind} "${Name}"`)
      }
    }
    if (refused.length === left.length) return [...conflicts, ...reasons]
    left = refused
  }
  return conflicts
}

/**
 * Translates links to the primary's IDs. Dangling links are dropped: the primary rejects them, and they grant nothing
 * here either.
 */
function linksTo(links: ACLToken['Policies'], ids: Ids): ACLToken['Policies'] {
  const target = (id: string) => ids.get(id) ?? builtinPolicyById(id)?.ID
  return links?.map(({ ID, Name }) => ({ ID: target(ID) ?? '', Name })).filter(({ ID }) => ID !== '') ?? null
}

interface DatacenterScoped {
  readonly Datacenters: readonly string[] | null
}

function appliesIn({ Datacenters }: DatacenterScoped, datacenter: string): boolean {
  return !Datacenters?.length || Datacenters.includes(datacenter)
}

/**
 * Returns a role or token with its links translated to the primary's IDs and its identities scoped to this datacenter.
 */
function linked<T extends Pick<ACLRole, 'Policies' | 'ServiceIdentities' | 'NodeIdentities' | 'TemplatedPolicies'>>(
  object: T,
  { policies }: Links,
  datacenter: string,
): T {
  const here = <L extends DatacenterScoped>(links: readonly L[] | null) =>
    links?.filter((link) => appliesIn(link, datacenter)).map((link) => ({ ...link, Datacenters: [datacenter] })) ?? null
  return {
    ...object,
    Policies: linksTo(object.Policies, policies),
    ServiceIdentities: here(object.ServiceIdentities),
    NodeIdentities: object.NodeIdentities?.filter(({ Datacenter }) => Datacenter === datacenter) ?? null,
    TemplatedPolicies: here(object.TemplatedPolicies),
  }
}
