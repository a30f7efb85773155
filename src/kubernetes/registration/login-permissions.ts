/**
 * Computes which services a ServiceAccount may register, the same way servers compute a login token's permissions: from
 * the auth method's binding rules and the roles and policies that they bind.
 */
import { isDeepStrictEqual } from 'node:util'
import {
  applyBindingRules,
  compileAuthorizer,
  expandToken,
  isPodBindingRule,
  KUBERNETES_IDENTITY_SCHEMA,
  matchingBindingRules,
  parsePolicyRules,
  policiesForDatacenter,
  serviceAccountIdentity,
} from '#acl'
import { HanseError } from '#base'
import { BINDING_RULES_RESOURCE, type HttpClient, nonNullList } from '#client'
import { ACLBindingRule, ACLPolicy, ACLRole, ACLToken } from '#codec'
import type { KubeObject } from '../api/kube-api.ts'
import { AnnotationReader } from '../injection/annotations.ts'

const ROLES = { path: '/v1/acl/roles', kind: nonNullList(ACLRole) }
/** The query that lists ACL policies. Its response does not include their rules. */
const POLICIES = { path: '/v1/acl/policies', kind: nonNullList(ACLPolicy) }

/** The ACL login settings for the pods of a Helm release. */
export interface PodLoginSettings {
  readonly datacenter: string
  /** The binding rule defined by the Helm values. */
  readonly rule: ACLBindingRule
  /** Selects the ServiceAccounts that pods may log in with when Consul namespaces are enabled; empty for all. */
  readonly podSelector: string
  /** A client that may read ACL objects. */
  readonly client: () => HttpClient
}

/** A snapshot of the ACL objects that determine the permissions of pod logins. */
export class LoginPermissions {
  readonly #datacenter: string
  readonly #podRule: ACLBindingRule
  readonly #rules: readonly ACLBindingRule[]
  readonly #roles: readonly ACLRole[]
  readonly #policies: ReadonlyMap<string, ACLPolicy>
  readonly #decisions = new WeakMap<KubeObject, Map<string, boolean>>()

  private constructor(
    { datacenter, podSelector }: PodLoginSettings,
    rules: readonly ACLBindingRule[],
    roles: readonly ACLRole[],
    policies: ReadonlyMap<string, ACLPolicy>,
  ) {
    this.#datacenter = datacenter
    this.#podRule = ACLBindingRule.of({ Selector: podSelector })
    this.#rules = rules
    this.#roles = roles
    this.#policies = policies
  }

  /**
   * Reads a new snapshot from the servers.
   * @param before - the previous snapshot, whose unchanged policies are reused
   * @returns `before` if nothing has changed
   * @throws the client's errors
   */
  static async read(login: PodLoginSettings, before?: LoginPermissions): Promise<LoginPermissions> {
    const now = await LoginPermissions.#read(login, before)
    const contentOf = (each: LoginPermissions) => [each.#rules, each.#roles, each.#policies]
    return before && isDeepStrictEqual(contentOf(now), contentOf(before)) ? before : now
  }

  static async #read(login: PodLoginSettings, before?: LoginPermissions): Promise<LoginPermissions> {
    const { rule } = login
    const client = login.client()
    const stored = await client.get(BINDING_RULES_RESOURCE, { query: { authmethod: rule.AuthMethod } })
    // Apply the chart's binding rule even while the servers do not have it: the controller will restore the rule, and
    // running pods must not be deregistered meanwhile.
    const rules = [rule, ...stored.filter((each) => each.Description !== rule.Description && !isPodBindingRule(each))]
    const policies = new Map<string, ACLPolicy>()
    if (!rules.some(({ BindType }) => BindType === 'role' || BindType === 'policy')) {
      return new LoginPermissions(login, rules, [], policies)
    }
    const roles = await client.get(ROLES)
    for (const { ID, ModifyIndex } of await client.get(POLICIES)) {
      const known = before === undefined ? undefined : before.#policies.get(ID)
      const isCurrent = known !== undefined && known.ModifyIndex === ModifyIndex
      policies.set(ID, isCurrent ? known : await client.get({ path: `/v1/acl/policy/${ID}`, kind: ACLPolicy }))
    }
    return new LoginPermissions(login, rules, roles, policies)
  }

  /** Whether a login with the ServiceAccount would have `service:write` for the service. */
  allows(account: KubeObject, service: string): boolean {
    const decisions = this.#decisions.get(account) ?? new Map<string, boolean>()
    this.#decisions.set(account, decisions)
    const isAllowed = decisions.get(service) ?? this.#decide(account, service)
    decisions.set(service, isAllowed)
    return isAllowed
  }

  /** Whether the pod binding rule, which applies when Consul namespaces are enabled, matches the ServiceAccount. */
  allowsPodLogin(account: KubeObject): boolean {
    return matchingBindingRules([this.#podRule], identityOf(account), KUBERNETES_IDENTITY_SCHEMA).length > 0
  }

  #decide(account: KubeObject, service: string): boolean {
    const identity = identityOf(account)
    const stored = {
      roleByName: (wanted: string) => named(this.#roles, wanted),
      policyByName: (wanted: string) => named([...this.#policies.values()], wanted),
      role: (id: string) => this.#roles.find(({ ID }) => ID === id),
      policy: (id: string) => this.#policies.get(id),
    }
    try {
      const matching = matchingBindingRules(this.#rules, identity, KUBERNETES_IDENTITY_SCHEMA)
      const links = applyBindingRules(matching, identity, stored, this.#datacenter)
      if (links === undefined) return false
      const policies = policiesForDatacenter(expandToken(ACLToken.of(links), stored).policies, this.#datacenter)
      const rules = policies.map(({ Rules }) => parsePolicyRules(Rules))
      return compileAuthorizer(rules, { defaultPolicy: 'deny' }).serviceWrite(service)
    } catch (error) {
      // The servers would reject this login, for example if the account's name is not a valid service name.
      if (error instanceof HanseError) return false
      throw error
    }
  }
}

const named = <T extends { readonly Name: string }>(all: readonly T[], name: string): T | undefined =>
  all.find(({ Name }) => Name.toLowerCase() === name.toLowerCase())

const identityOf = ({ metadata: { namespace = '', name, uid = '', annotations } }: KubeObject) =>
  serviceAccountIdentity(namespace, new AnnotationReader(annotations).text('service-name') || name, uid)
