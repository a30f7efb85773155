/**
 * The roles with which people log in (docs/guides/team-access.md). A Kubernetes role lets its holder request a token for
 * one ServiceAccount, and an auth method exchanges that for an ACL token.
 */
import { PRIVATE_KEYS_ACL_KEY } from '#acl'
import type { AccessRole } from '#base'
import type { HttpClient } from '#client'
import { withClusterName } from '#mesh'
import { type ControllerSettings, hasExternalServers } from '../settings.ts'
import {
  ACCESS_AUTH_METHOD,
  authMethodHost,
  type DesiredAuthMethod,
  type DesiredBindingRule,
  scopedAclName,
} from './acl-objects.ts'
import { reconcileAuthMethods, reconcilePolicy, reconcileRole, type TokenReviewCredentials } from './acl-setup.ts'

/** The ServiceAccount whose tokens a role's holders may request. */
export const accessServiceAccount = ({ name }: ControllerSettings, role: AccessRole): string => `${name}-access-${role}`

/** The auth method with which all roles log in. */
export const accessAuthMethod = ({ cluster }: Pick<ControllerSettings, 'cluster'>): string =>
  withClusterName(ACCESS_AUTH_METHOD, cluster)

/** No `service:write`, which would yield the certificates of services, and no keys, which may hold secrets. Servers of 0.6.0 show private keys without the deny rule. */
const rulesWith = (intentions: 'read' | 'write'): string => `operator = "read"
mesh = "read"
agent_prefix "" { policy = "read" }
node_prefix "" { policy = "read" }
service_prefix "" { policy = "read" intentions = "${intentions}" }
key "${PRIVATE_KEYS_ACL_KEY}" { policy = "deny" }`

const RULES = [
  ['viewer', rulesWith('read')],
  ['operator', rulesWith('write')],
] as const

/**
 * Reconciles the auth method of the roles, and their policies. Only the primary's own cluster issues tokens that are valid
 * in other datacenters.
 *
 * @throws ACL_NAME_TAKEN; the client's errors
 */
export async function reconcileAccessRoles(
  client: HttpClient,
  settings: ControllerSettings,
  { isPrimary, reviewer }: { readonly isPrimary: boolean; readonly reviewer: TokenReviewCredentials },
): Promise<void> {
  const isGlobal = isPrimary && !hasExternalServers(settings)
  const method: DesiredAuthMethod = {
    Name: accessAuthMethod(settings),
    Type: 'kubernetes',
    Description: 'Kubernetes Auth Method for people',
    TokenLocality: isGlobal ? 'global' : 'local',
    MaxTokenTTL: '1h',
    host: authMethodHost(settings),
  }
  const ruleFor = (role: AccessRole, BindType: DesiredBindingRule['BindType'], BindName: string) => {
    // The chart gives the ServiceAccount this name in an annotation. No service can have it, so the other auth methods
    // refuse the account.
    const Selector = `serviceaccount.name=="${settings.name}:${role}" and serviceaccount.namespace=="${settings.namespace}"`
    const rule = { AuthMethod: method.Name, Description: `Binding Rule for the ${role} role`, Selector }
    return { ...rule, BindType, BindName }
  }
  const bind = (rules: DesiredBindingRule[]) => reconcileAuthMethods(client, { methods: [method], rules }, reviewer)
  // First, because it needs nothing from the primary.
  await bind([ruleFor('administrator', 'policy', 'global-management')])
  const rules: DesiredBindingRule[] = []
  for (const [role, Rules] of RULES) {
    const name = `hanse-${role}`
    const Description = `For the ${role} role`
    // A merge copies a standalone cluster's policy and role to the scoped name.
    const named = isGlobal
      ? { Name: name, Description }
      : { ...scopedAclName(settings, name, `the ${role} role`), earlierDescription: Description }
    const Datacenters = isGlobal ? [] : [settings.datacenter]
    const policy = await reconcilePolicy(client, { ...named, Rules, Datacenters })
    rules.push(ruleFor(role, 'role', await reconcileRole(client, { ...named, Name: policy, Policies: [policy] })))
  }
  await bind(rules)
}
