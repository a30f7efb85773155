/**
 * Reconciles ACL objects through the servers' HTTP API: creates missing objects, corrects drift and leaves objects
 * owned by others unchanged.
 */
import { errorMessageOf, HanseError, isAclNotFound } from '#base'
import {
  ACL_TOKEN_SELF_RESOURCE,
  type ApiResource,
  aclPolicyResource,
  aclRoleResource,
  authMethodResource,
  BINDING_RULES_RESOURCE,
  clientError,
  type HttpClient,
} from '#client'
import { type ACLBindingRule, type ACLPolicy, type ACLRole, ACLToken } from '#codec'
import { kubernetesError } from '../../errors.ts'
import type { ControllerSettings, EdgeGateway } from '../settings.ts'
import {
  type AclPolicyOrRole,
  type AuthMethodsAndBindingRules,
  buildGatewayAclObjects,
  componentAuthMethod,
  type DesiredAclObjects,
  type DesiredAclPolicy,
  type DesiredAclRole,
  type DesiredAuthMethod,
  type DesiredBindingRule,
  gatewayNameOfBindingRule,
} from './acl-objects.ts'

const ANONYMOUS = '00000000-0000-0000-0000-000000000002'
const ANONYMOUS_TOKEN: ApiResource<ACLToken> = { path: `/v1/acl/token/${ANONYMOUS}`, kind: ACLToken }

/** The credentials that servers use for Kubernetes TokenReview requests. */
export interface TokenReviewCredentials {
  readonly caPem: string
  /** Token of a ServiceAccount that is allowed to create TokenReviews. */
  readonly jwt: string
}

/** The responses of servers that are bootstrapped, and of a former primary. */
const BOOTSTRAP_CLOSED = /no longer allowed|ACL support disabled/

async function requestBootstrap(client: HttpClient, BootstrapSecret: string) {
  const { status, body } = await client.request('PUT', '/v1/acl/bootstrap', { body: { BootstrapSecret } })
  return { status, text: body.toString('utf8').trim() }
}

/**
 * Bootstraps ACLs with a token, unless they have been bootstrapped, with this token or another.
 *
 * @param client - a client of the primary, without a token
 * @throws SERVERS_NOT_READY
 */
export async function bootstrapAcls(client: HttpClient, secretId: string): Promise<void> {
  const known = await client.request('GET', ACL_TOKEN_SELF_RESOURCE.path, { token: secretId })
  if (known.status === 200) return
  const { status, text } = await requestBootstrap(client, secretId)
  if (status !== 200 && !BOOTSTRAP_CLOSED.test(text)) throw kubernetesError('SERVERS_NOT_READY', { reason: text })
}

/**
 * Whether ACLs have yet to be bootstrapped. This changes nothing: only such servers go on to reject a malformed SecretID.
 * @throws SERVERS_NOT_READY
 */
export async function canBootstrapAcls(client: HttpClient): Promise<boolean> {
  const { text } = await requestBootstrap(client, 'probe')
  if (BOOTSTRAP_CLOSED.test(text)) return false
  if (/uuid string is wrong length/.test(text)) return true
  throw kubernetesError('SERVERS_NOT_READY', { reason: text })
}

/**
 * Candidate names for a policy or role. The second name is the fallback for when a user has already created a policy or
 * role with the first name.
 */
const namesFor = ({ Name, fallbackName = `${Name}-k8s` }: AclPolicyOrRole): readonly string[] => [Name, fallbackName]

/**
 * The policy or role that the controller created earlier, if any, and the name under which to write the policy or role
 * now.
 */
interface Slot<T> {
  readonly stored: T | undefined
  /** The name to write under; undefined if all candidate names are taken by other ACL objects. */
  readonly name: string | undefined
}

async function slotOf<T extends { readonly Description: string }>(
  client: HttpClient,
  wanted: AclPolicyOrRole,
  named: (name: string) => ApiResource<T>,
  hasContent: (stored: T) => boolean,
  isForeign: (stored: T) => boolean = () => false,
): Promise<Slot<T>> {
  const { Description, earlierDescription } = wanted
  let free: string | undefined
  for (const name of namesFor(wanted)) {
    const stored = await find(client, named(name))
    if (stored === undefined) free ??= name
    else if (isForeign(stored)) continue
    else if (stored.Description === Description || (stored.Description === earlierDescription && hasContent(stored))) {
      return { stored, name }
    }
  }
  return { stored: undefined, name: free }
}

const hasEarlierRules =
  ({ Rules, earlierRules = Rules }: DesiredAclPolicy) =>
  (stored: { readonly Rules: string }): boolean =>
    stored.Rules === earlierRules

function linksExactly({ Policies }: ACLRole, names: readonly string[]): boolean {
  const linked = new Set((Policies ?? []).map(({ Name }) => Name))
  return linked.size === names.length && names.every((name) => linked.has(name))
}

/**
 * Creates a policy, or resets an existing policy's rules to the desired ones.
 * @returns the policy's name
 * @throws ACL_NAME_TAKEN
 */
export async function reconcilePolicy(client: HttpClient, wanted: DesiredAclPolicy): Promise<string> {
  const { Description, Rules, Datacenters } = wanted
  // A merge copies a joining cluster's policy under the same name, and scopes it to that datacenter. Widening it would give
  // its holders rights everywhere.
  const isNarrowed = (stored: Pick<ACLPolicy, 'Datacenters'>) =>
    Datacenters?.length === 0 && Boolean(stored.Datacenters?.length)
  const { stored, name } = await slotOf(client, wanted, aclPolicyResource, hasEarlierRules(wanted), isNarrowed)
  if (name === undefined) throw kubernetesError('ACL_NAME_TAKEN', { kind: 'policy', names: namesFor(wanted) })
  const body = { Name: name, Description, Rules, Datacenters }
  if (stored === undefined) await client.expect('PUT', '/v1/acl/policy', { body })
  else if (stored.Rules !== Rules || stored.Description !== Description) {
    await client.expect('PUT', `/v1/acl/policy/${stored.ID}`, { body: { ...body, ID: stored.ID } })
  }
  return name
}

/**
 * Creates a role, or resets an existing role's policy links to the desired ones.
 * @returns the role's name
 * @throws ACL_NAME_TAKEN
 */
export async function reconcileRole(client: HttpClient, wanted: DesiredAclRole): Promise<string> {
  const { Description, Policies } = wanted
  const { stored, name } = await slotOf(client, wanted, aclRoleResource, (role) => linksExactly(role, Policies))
  if (name === undefined) throw kubernetesError('ACL_NAME_TAKEN', { kind: 'role', names: namesFor(wanted) })
  const body = { Name: name, Description, Policies: Policies.map((Name) => ({ Name })) }
  if (stored === undefined) await client.expect('PUT', '/v1/acl/role', { body })
  else if (!linksExactly(stored, Policies) || stored.Description !== Description) {
    await client.expect('PUT', `/v1/acl/role/${stored.ID}`, { body: { ...body, ID: stored.ID } })
  }
  return name
}

/** Maps each role's default name to its actual name. */
export type RoleNameMapping = ReadonlyMap<string, string>

/** Reconciles policies and the roles that link them. @throws ACL_NAME_TAKEN */
export async function reconcileRoles(
  client: HttpClient,
  { policies, roles }: Pick<DesiredAclObjects, 'policies' | 'roles'>,
): Promise<RoleNameMapping> {
  const policyNames = new Map<string, string>()
  for (const policy of policies) policyNames.set(policy.Name, await reconcilePolicy(client, policy))
  const roleNames = new Map<string, string>()
  for (const role of roles) {
    const Policies = role.Policies.flatMap((name) => policyNames.get(name) ?? [])
    roleNames.set(role.Name, await reconcileRole(client, { ...role, Policies }))
  }
  return roleNames
}

/** Rewrites the binding rules to use the actual names of the controller's roles. */
export const withActualRoleNames = (
  roles: RoleNameMapping,
  { rules, ...others }: AuthMethodsAndBindingRules,
): AuthMethodsAndBindingRules => ({
  ...others,
  rules: rules.map((rule) => ({ ...rule, BindName: roles.get(rule.BindName) ?? rule.BindName })),
})

/**
 * Reconciles the ACL objects of API gateways, and deletes those of gateways that no longer exist. A failure for one
 * gateway does not stop the others.
 *
 * @param gateways - all API gateways that exist
 * @throws the first failure
 */
export async function reconcileApiGatewayAcl(
  client: HttpClient,
  settings: ControllerSettings,
  gateways: readonly EdgeGateway[],
): Promise<void> {
  const stored = await client.get(BINDING_RULES_RESOURCE, { query: { authmethod: componentAuthMethod(settings) } })
  const create = async (gateway: EdgeGateway) => {
    const { policy, role, rule } = buildGatewayAclObjects(settings, gateway)
    const BindName = await reconcileRole(client, { ...role, Policies: [await reconcilePolicy(client, policy)] })
    await reconcileBindingRule(client, { ...rule, BindName }, stored, {})
  }
  const existing = new Set([...settings.gateways, ...gateways].map(({ name }) => name))
  const failures: unknown[] = []
  for (const gateway of gateways) await create(gateway).catch((error: unknown) => failures.push(error))
  for (const rule of stored) {
    const name = gatewayNameOfBindingRule(settings, rule)
    if (name === undefined || existing.has(name)) continue
    await deleteGatewayAcl(client, settings, name, rule).catch((error: unknown) => failures.push(error))
  }
  if (failures.length > 0) throw failures[0]
}

/**
 * Deletes a gateway's ACL objects. The binding rule is deleted last, because after a failure the next run uses that
 * rule to find the remaining objects.
 */
async function deleteGatewayAcl(
  client: HttpClient,
  settings: ControllerSettings,
  name: string,
  rule: ACLBindingRule,
): Promise<void> {
  const wanted = buildGatewayAclObjects(settings, { kind: 'api-gateway', name })
  const policy = await slotOf(client, wanted.policy, aclPolicyResource, hasEarlierRules(wanted.policy))
  const linked = policy.stored === undefined ? [] : [policy.stored.Name]
  const role = await slotOf(client, wanted.role, aclRoleResource, (stored) => linksExactly(stored, linked))
  if (role.stored !== undefined) await client.expect('DELETE', `/v1/acl/role/${role.stored.ID}`)
  if (policy.stored !== undefined) await client.expect('DELETE', `/v1/acl/policy/${policy.stored.ID}`)
  await client.expect('DELETE', `/v1/acl/binding-rule/${rule.ID}`)
}

/**
 * Reconciles auth methods and binding rules.
 * @param datacenter - empty for the client's own datacenter
 */
export async function reconcileAuthMethods(
  client: HttpClient,
  { methods, rules, obsoleteRules = [] }: AuthMethodsAndBindingRules,
  reviewer: TokenReviewCredentials,
  datacenter = '',
): Promise<void> {
  const query = datacenter === '' ? {} : { dc: datacenter }
  for (const method of methods) await reconcileAuthMethod(client, method, reviewer, query)
  for (const { Name } of methods) {
    const stored = await client.get(BINDING_RULES_RESOURCE, { query: { ...query, authmethod: Name } })
    for (const rule of rules) if (rule.AuthMethod === Name) await reconcileBindingRule(client, rule, stored, query)
    for (const { ID, Description } of stored) {
      const isObsolete = obsoleteRules.some((rule) => rule.AuthMethod === Name && rule.Description === Description)
      if (isObsolete) await client.expect('DELETE', `/v1/acl/binding-rule/${ID}`, { query })
    }
  }
}

async function reconcileAuthMethod(
  client: HttpClient,
  { host, ...wanted }: DesiredAuthMethod,
  { caPem, jwt }: TokenReviewCredentials,
  query: { readonly dc?: string },
): Promise<void> {
  const Config = { Host: host, CACert: caPem, ServiceAccountJWT: jwt }
  const method = authMethodResource(wanted.Name)
  const stored = await find(client, method, query)
  const same = (key: keyof typeof Config) => stored?.Config?.[key] === Config[key]
  if (
    stored &&
    same('Host') &&
    same('CACert') &&
    same('ServiceAccountJWT') &&
    stored.TokenLocality === wanted.TokenLocality
  ) {
    return
  }
  const target = stored === undefined ? '/v1/acl/auth-method' : method.path
  await client.expect('PUT', target, { query, body: { ...wanted, Config } })
}

async function reconcileBindingRule(
  client: HttpClient,
  wanted: DesiredBindingRule,
  stored: readonly ACLBindingRule[],
  query: { readonly dc?: string },
): Promise<void> {
  const there = stored.find(({ Description }) => Description === wanted.Description)
  const { Selector, BindType, BindName } = wanted
  if (there?.Selector === Selector && there.BindType === BindType && there.BindName === BindName) return
  if (there === undefined) await client.expect('PUT', '/v1/acl/binding-rule', { query, body: wanted })
  else await client.expect('PUT', `/v1/acl/binding-rule/${there.ID}`, { query, body: { ...wanted, ID: there.ID } })
}

/** Adds a policy to the anonymous token, preserving the token's existing policies. */
export async function reconcileAnonymousPolicy(client: HttpClient, policy: DesiredAclPolicy): Promise<void> {
  const name = await reconcilePolicy(client, policy)
  const token = await find(client, ANONYMOUS_TOKEN)
  const policies = token?.Policies ?? []
  if (policies.some(({ Name }) => Name === name)) return
  const { Description = 'Anonymous Token', Roles, ServiceIdentities, NodeIdentities, TemplatedPolicies } = token ?? {}
  const body = {
    ...{ AccessorID: ANONYMOUS, Description, Roles, ServiceIdentities, NodeIdentities, TemplatedPolicies },
    Policies: [...policies.map(({ ID }) => ({ ID })), { Name: name }],
  }
  await client.expect('PUT', ANONYMOUS_TOKEN.path, { body })
}

/** Whether an ACL token exists on the servers. @throws SERVERS_NOT_READY if the lookup fails */
export async function aclTokenExists(client: HttpClient, token: string): Promise<boolean> {
  const { status, body } = await client.request('GET', ACL_TOKEN_SELF_RESOURCE.path, { token })
  const text = body.toString('utf8').trim()
  if (status === 200) return true
  if (status === 403 && isAclNotFound(text)) return false
  throw kubernetesError('SERVERS_NOT_READY', { reason: text })
}

/** Creates a token with the given SecretID and one policy. */
export async function createToken(client: HttpClient, secretId: string, policy: DesiredAclPolicy): Promise<void> {
  const Name = await reconcilePolicy(client, policy)
  const body = { SecretID: secretId, Description: policy.Description, Policies: [{ Name }] }
  await client.expect('PUT', '/v1/acl/token', { body })
}

/** Whether a token links a policy. Links are by ID, so a policy that was deleted and created again is not linked. */
export async function linksPolicy(client: HttpClient, accessorId: string, policyName: string): Promise<boolean> {
  const token = await find(client, { path: `/v1/acl/token/${accessorId}`, kind: ACLToken })
  return token?.Policies?.some(({ Name }) => Name === policyName) === true
}

/** Deletes a token, if it exists. */
export async function deleteToken(client: HttpClient, accessorId: string): Promise<void> {
  const path = `/v1/acl/token/${accessorId}`
  if (await find(client, { path, kind: ACLToken })) await client.expect('DELETE', path)
}

/**
 * Reads an ACL object; undefined if it does not exist. Handles the different responses with which servers report a
 * missing object.
 */
async function find<T>(
  client: HttpClient,
  question: ApiResource<T>,
  query: { readonly dc?: string } = {},
): Promise<T | undefined> {
  try {
    return await client.get(question, { query })
  } catch (error) {
    const isMissing = error instanceof HanseError && error.facts['statusCode'] === 404
    if (isMissing || (clientError.is(error, 'API_STATUS') && /not found|cannot find/i.test(errorMessageOf(error))))
      return undefined
    throw error
  }
}
