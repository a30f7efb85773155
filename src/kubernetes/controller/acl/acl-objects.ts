/**
 * Desired ACL objects of a datacenter on Kubernetes: policies, roles, auth methods and binding rules. No I/O.
 *
 * The names match Consul's Helm chart, so existing scripts find them. A secondary appends its datacenter name to the
 * names of objects that are stored in the primary. A secondary that joined by invitation may write only policies scoped
 * to its own datacenter. Its objects therefore have different names from those of a secondary that uses the federation
 * secret. The controller recognizes the objects that it owns by their description. Names are not enough for that,
 * because some are derived from Gateway names, which users choose.
 *
 * A cluster with external servers has objects of its own, which carry its name and are scoped to the datacenter.
 */

import {
  gatewayKeysAclResource,
  NODE_BINDING_POLICY_NAME,
  POD_BINDING_POLICY_NAME,
  SERVICE_ACCOUNT_BIND_NAME,
} from '#acl'
import { resolveNaming } from '#base'
import { withClusterName } from '#mesh'
import { SYSTEM_SERVICE_NAMES } from '../../registration/pod-authorization.ts'
import type { LinkedServicesByGateway } from '../gateways/linked-services.ts'
import {
  type ControllerSettings,
  type EdgeGateway,
  hasExternalServers,
  isInstalledAsSecondary,
  joinsByInvitation,
} from '../settings.ts'

/** A policy or a role. */
export interface AclPolicyOrRole {
  readonly Name: string
  readonly Description: string
  /**
   * The description that earlier Hanse versions wrote. Consul's chart writes the same text, so an ACL object with this
   * description belongs to the controller only if the object's content also matches.
   */
  readonly earlierDescription?: string
  /** The name to use if a user has taken `Name`. By default it is `Name` followed by "-k8s". */
  readonly fallbackName?: string
}

export interface DesiredAclPolicy extends AclPolicyOrRole {
  readonly Rules: string
  /** The rules that earlier Hanse versions wrote together with `earlierDescription`, if they differ from `Rules`. */
  readonly earlierRules?: string
  /** The datacenters in which the policy applies; by default all. */
  readonly Datacenters?: readonly string[]
}

export interface DesiredAclRole extends AclPolicyOrRole {
  /** Names of the policies that the role links to. */
  readonly Policies: readonly string[]
}

/** An auth method without its TokenReview credentials, which are passed separately as `TokenReviewCredentials`. */
export interface DesiredAuthMethod {
  readonly Name: string
  readonly Type: 'kubernetes'
  readonly Description: string
  /** `global` tokens are valid in all datacenters, and only the primary can issue them. */
  readonly TokenLocality: 'local' | 'global'
  /** The lifetime of the method's tokens; by default they do not expire. */
  readonly MaxTokenTTL?: string
  /** URL of the Kubernetes API server that verifies the ServiceAccount tokens presented at login. */
  readonly host: string
}

export interface DesiredBindingRule {
  readonly AuthMethod: string
  readonly Description: string
  readonly Selector: string
  readonly BindType: 'role' | 'service' | 'policy'
  readonly BindName: string
}

/** The auth methods and binding rules of one datacenter. */
export interface AuthMethodsAndBindingRules {
  readonly methods: readonly DesiredAuthMethod[]
  readonly rules: readonly DesiredBindingRule[]
  /** Binding rules to delete: earlier settings may have required them, but the current settings do not. */
  readonly obsoleteRules?: readonly DesiredBindingRule[]
}

/** All ACL objects that a datacenter on Kubernetes needs. */
export interface DesiredAclObjects {
  /** Policies and roles are global, regardless of the datacenter that writes them. */
  readonly policies: readonly DesiredAclPolicy[]
  readonly roles: readonly DesiredAclRole[]
  readonly here: AuthMethodsAndBindingRules
  /**
   * The ACL objects that a secondary needs in the primary, where the secondary's components log in to get global
   * tokens.
   */
  readonly inPrimary: AuthMethodsAndBindingRules
  /** The anonymous token's policy; undefined if the controller does not manage it. */
  readonly anonymous: DesiredAclPolicy | undefined
}

export const COMPONENT_AUTH_METHOD = 'consul-k8s-component-auth-method'
export const APPLICATION_AUTH_METHOD = 'consul-k8s-auth-method'
export const RECOVERY_AUTH_METHOD = 'consul-k8s-recovery-auth-method'
export const ACCESS_AUTH_METHOD = 'consul-k8s-access-auth-method'
const RULE_DESCRIPTION = 'Binding Rule for '
const LOCAL_API = 'https://kubernetes.default.svc'
const DNS_PROXY = 'dns-proxy'

/** The auth method with which a release's components get local tokens. */
export const componentAuthMethod = ({ cluster }: ControllerSettings): string =>
  withClusterName(COMPONENT_AUTH_METHOD, cluster)

/** The auth methods of a cluster with external servers. Deleting one also deletes its binding rules and tokens. */
export const clusterAuthMethods = (cluster: string): readonly string[] =>
  [APPLICATION_AUTH_METHOD, COMPONENT_AUTH_METHOD, ACCESS_AUTH_METHOD].map((method) => withClusterName(method, cluster))

/** The address at which the servers reach this cluster's API server. */
export const authMethodHost = (settings: ControllerSettings): string =>
  hasExternalServers(settings) ? settings.externalServers.k8sAuthMethodHost : LOCAL_API

type ClusterRef = Pick<ControllerSettings, 'cluster' | 'datacenter'>

const describeCluster = ({ cluster, datacenter }: ClusterRef): string =>
  `in Kubernetes cluster "${cluster}" of datacenter "${datacenter}"`

/** Whether the controller of a cluster with external servers wrote a policy or role. */
export const isAclObjectOfCluster = (owner: ClusterRef, { Name, Description }: AclPolicyOrRole): boolean =>
  Name.startsWith(`${owner.cluster}_`) && Description.includes(describeCluster(owner))

/**
 * ACL rules of mesh gateways, which read nodes and services and report their traffic. Mesh gateways need no
 * `service:write`, because the controller registers them in the catalog.
 */
const GATEWAY_RULES = `node_prefix "" { policy = "read" }
service_prefix "" { policy = "read" }
event "mesh-gateway-traffic" { policy = "write" }`

/**
 * ACL rules of an ingress or terminating gateway, which acts as a service and also discovers other services. A
 * terminating gateway terminates mTLS for its linked services, so the gateway also needs access to those services'
 * certificates.
 */
function edgeGatewayRules(name: string, linked: readonly string[]): string {
  const own = [name, ...linked].map((service) => `service ${JSON.stringify(service)} { policy = "write" }`)
  return [...own, 'node_prefix "" { policy = "read" }', 'service_prefix "" { policy = "read" }'].join('\n')
}

/** The controller's ACL rules, which allow writing all kinds of config entries and registering gateways. */
const CONTROLLER_RULES = `operator = "write"
mesh = "write"
agent_prefix "" { policy = "read" }
node_prefix "" { policy = "write" }
service_prefix "" { policy = "write" intentions = "write" }`

/** The rules of the components whose tokens are valid in all datacenters. */
const GLOBAL_COMPONENT_RULES = { controller: CONTROLLER_RULES, 'mesh-gateway': GATEWAY_RULES }

const ANONYMOUS_RULES = `node_prefix "" { policy = "read" }
service_prefix "" { policy = "read" }`

/** The rules of the release's components, other than its edge gateways. */
const componentRules = ({ externalServers }: ControllerSettings): Readonly<Record<string, string>> => ({
  ...GLOBAL_COMPONENT_RULES,
  ...(externalServers.dnsProxy && { [DNS_PROXY]: ANONYMOUS_RULES }),
})

/**
 * The policy of a secondary's replication token. The policy lets the secondary replicate policies, roles, tokens and
 * config entries, and publish its mesh gateways to the primary. The policy also lets the secondary's controller check
 * that the gossip key in the Secret matches the key that the servers use.
 */
export const REPLICATION_POLICY: DesiredAclPolicy = {
  Name: 'acl-replication-token',
  Description: 'acl-replication-token Token Policy',
  Rules: `acl = "write"
operator = "write"
keyring = "read"
agent_prefix "" { policy = "read" }
node_prefix "" { policy = "write" }
service_prefix "" { policy = "read" intentions = "read" }`,
}

/** Name of the auth method that issues global tokens to this datacenter's components. */
export function globalAuthMethodName(settings: ControllerSettings): string {
  return isInstalledAsSecondary(settings)
    ? `${COMPONENT_AUTH_METHOD}-${settings.datacenter}`
    : componentAuthMethod(settings)
}

/** The ACL objects that one component needs to log in. */
export interface ComponentAclObjects {
  readonly policy: DesiredAclPolicy
  readonly role: DesiredAclRole
  readonly rule: DesiredBindingRule
}

function componentAcl(settings: ControllerSettings, component: string, Rules: string): ComponentAclObjects {
  const { name, namespace, datacenter } = settings
  const suffix = isInstalledAsSecondary(settings) ? `-${datacenter}` : ''
  const account = `${name}-${component}`
  const policy = `${component}-policy${suffix}`
  const role = `${account}-acl-role${suffix}`
  const objects =
    joinsByInvitation(settings) || hasExternalServers(settings)
      ? scopedObjects(settings, account, component, Rules)
      : {
          policy: { Name: policy, Description: `${policy} Token Policy`, Rules },
          role: { Name: role, Description: `ACL Role for ${account}`, Policies: [policy] },
        }
  return {
    ...objects,
    rule: {
      AuthMethod: componentAuthMethod(settings),
      Description: `${RULE_DESCRIPTION}${account}`,
      // Match the namespace too, so that a ServiceAccount of the same name elsewhere cannot impersonate the component.
      Selector: `serviceaccount.name=="${account}" and serviceaccount.namespace=="${namespace}"`,
      BindType: 'role',
      BindName: objects.role.Name,
    },
  }
}

/**
 * Names a policy or role of a datacenter that joined by invitation, as that of external servers may have. The primary
 * accepts only names that end with the datacenter's name.
 */
export function scopedAclName(settings: ControllerSettings, stem: string, holder: string): AclPolicyOrRole {
  const { cluster, datacenter } = settings
  const [prefix, place] = hasExternalServers(settings)
    ? [`${cluster}_`, describeCluster(settings)]
    : ['', `in datacenter ${datacenter}`]
  return {
    Name: `${prefix}${stem}-${datacenter}`,
    fallbackName: `${prefix}${stem}-k8s-${datacenter}`,
    Description: `For ${holder} ${place}`,
  }
}

/** Builds a component's policy and role that apply only in its datacenter. */
function scopedObjects(settings: ControllerSettings, account: string, component: string, Rules: string) {
  const named = (stem: string) => scopedAclName(settings, stem, account)
  const policy = { ...named(`${component}-local-policy`), Rules, Datacenters: [settings.datacenter] }
  return { policy, role: { ...named(`${account}-local-role`), Policies: [policy.Name] } }
}

/**
 * Returns the ACL objects of an ingress, terminating or API gateway.
 * @param linked - the services behind a terminating gateway
 */
export function buildGatewayAclObjects(
  settings: ControllerSettings,
  gateway: Pick<EdgeGateway, 'kind' | 'name'>,
  linked: readonly string[] = [],
): ComponentAclObjects {
  const acl = componentAcl(settings, gateway.name, edgeGatewayRules(gateway.name, linked))
  if (gateway.kind !== 'api-gateway') return acl
  const marked = <T extends AclPolicyOrRole>(object: T): T => ({
    ...object,
    Description: `${object.Description}, managed for a Kubernetes Gateway`,
    earlierDescription: object.Description,
  })
  // The gateway needs permission to read private keys from the servers only if `allNamespaces` is enabled.
  const keys = settings.apiGateways.allNamespaces ? [gatewayKeysAclResource(gateway.name)] : []
  const policy = { ...acl.policy, Rules: edgeGatewayRules(gateway.name, keys), earlierRules: acl.policy.Rules }
  return { ...acl, policy: marked(policy), role: marked(acl.role) }
}

/** A scrape needs `agent:read`, and contains the traffic of the services that its token can read. */
const METRICS_RULES = `agent_prefix "" { policy = "read" }
service_prefix "" { policy = "read" }`

/** The policy of the token for Prometheus. No gateway's policy has its name, because their names lack underscores. */
export const metricsPolicy = (settings: ControllerSettings): DesiredAclPolicy =>
  componentAcl(settings, 'prometheus_metrics', METRICS_RULES).policy

/**
 * Lets tunnel agents get the certificate of the gateways' service. This is a policy of its own, because the gateways'
 * other policy may apply in all datacenters.
 */
function tunnelPolicy(settings: ControllerSettings): DesiredAclPolicy {
  const rules = `service ${JSON.stringify(settings.meshGateway.service)} { policy = "write" }`
  return { ...componentAcl(settings, 'tunnel_agent', rules).policy, Datacenters: [settings.datacenter] }
}

/** The name of the gateway for which the controller wrote a binding rule; undefined for any other rule. */
export function gatewayNameOfBindingRule(
  settings: ControllerSettings,
  { Description, Selector }: Pick<DesiredBindingRule, 'Description' | 'Selector'>,
): string | undefined {
  const name = Description.slice(`${RULE_DESCRIPTION}${settings.name}-`.length)
  const { rule } = componentAcl(settings, name, '')
  const isOwn = rule.Description === Description && rule.Selector === Selector
  return isOwn && !Object.hasOwn(componentRules(settings), name) ? name : undefined
}

/** The binding rule that gives a pod the service identity named by its ServiceAccount. */
export function serviceAccountBindingRule({
  acls,
  cluster,
  gateways,
  meshGateway,
  tunnelRole,
}: ControllerSettings): DesiredBindingRule {
  // Leave API gateway names out of the reserved names: creating a Gateway must not prevent a service of the same name
  // from logging in.
  const listed = gateways.filter(({ kind }) => kind !== 'api-gateway').map(({ name }) => name)
  // The certificate of the gateways' service authenticates a tunnel.
  if (tunnelRole !== '' && !SYSTEM_SERVICE_NAMES.includes(meshGateway.service)) listed.push(meshGateway.service)
  return {
    AuthMethod: withClusterName(APPLICATION_AUTH_METHOD, cluster),
    Description: 'Kubernetes binding rule',
    Selector: applicationSelector(acls.bindingRuleSelector, listed),
    BindType: 'service',
    BindName: SERVICE_ACCOUNT_BIND_NAME,
  }
}

/** The chart's default for `connectInject.aclBindingRuleSelector`. */
const DEFAULT_SELECTOR = 'serviceaccount.name!=default'

/**
 * The binding rule that lets a pod act as the services that the controller has registered for it. The chart's default
 * selector is dropped here. Its only purpose is to stop pods with the `default` ServiceAccount from sharing a service
 * named `default`, and this rule does not use ServiceAccount names as service names.
 */
export function podBindingRule({ acls: { bindingRuleSelector }, cluster }: ControllerSettings): DesiredBindingRule {
  const selector = bindingRuleSelector.trim()
  return {
    AuthMethod: withClusterName(APPLICATION_AUTH_METHOD, cluster),
    Description: 'Kubernetes pod binding rule',
    Selector: selector === DEFAULT_SELECTOR ? '' : selector,
    BindType: 'policy',
    BindName: POD_BINDING_POLICY_NAME,
  }
}

/**
 * The binding rule that gives a client agent the identity of its own node. Its description differs from those of the
 * other components' rules, which would mark it as a gateway's.
 */
const clientAgentRule = (settings: ControllerSettings): DesiredBindingRule => ({
  ...componentAcl(settings, 'client', '').rule,
  Description: 'Kubernetes node binding rule',
  BindType: 'policy',
  BindName: NODE_BINDING_POLICY_NAME,
})

/**
 * Whether a ServiceAccount can act as the service of the same name. True with flat service names, and during a
 * migration to qualified names.
 */
export const usesServiceAccountIdentity = ({ injection }: ControllerSettings): boolean =>
  resolveNaming(injection).hasFlatNames

/**
 * Computes all ACL objects that the datacenter needs.
 * @param linked - the services currently linked to terminating gateways
 */
export function buildDesiredAclObjects(
  settings: ControllerSettings,
  linked: LinkedServicesByGateway = {},
): DesiredAclObjects {
  const { acls, federation, gateways } = settings
  const secondary = isInstalledAsSecondary(settings)
  const forTunnels = settings.tunnelRole === '' ? [] : [tunnelPolicy(settings)]
  const everywhere = Object.entries(componentRules(settings)).map(([component, rules]) => {
    const acl = componentAcl(settings, component, rules)
    if (component !== 'mesh-gateway') return acl
    return { ...acl, role: { ...acl.role, Policies: [acl.policy, ...forTunnels].map(({ Name }) => Name) } }
  })
  const linkedTo = new Map(Object.entries(linked))
  const components = [
    ...everywhere,
    ...gateways.map((each) => buildGatewayAclObjects(settings, each, linkedTo.get(each.name))),
  ]
  const forPods = [
    { rule: serviceAccountBindingRule(settings), isWanted: usesServiceAccountIdentity(settings) },
    { rule: podBindingRule(settings), isWanted: resolveNaming(settings.injection).hasQualifiedNames },
    { rule: clientAgentRule(settings), isWanted: settings.clientAgents },
  ]
  const hasServers = !hasExternalServers(settings)
  const host = authMethodHost(settings)
  const recovery = hasServers ? [recoveryAcl(settings)] : []
  const here: AuthMethodsAndBindingRules = {
    methods: [
      componentMethod(componentAuthMethod(settings), 'local', host),
      applicationMethod(settings.cluster, host),
      ...recovery.map(({ method }) => method),
    ],
    rules: [...components, ...forPods.filter(({ isWanted }) => isWanted), ...recovery].map(({ rule }) => rule),
    obsoleteRules: forPods.filter(({ isWanted }) => !isWanted).map(({ rule }) => rule),
  }
  const method = globalAuthMethodName(settings)
  const needsPrimary = secondary && !joinsByInvitation(settings) && federation.k8sAuthMethodHost !== ''
  return {
    policies: [...components.map(({ policy }) => policy), ...forTunnels],
    roles: components.map(({ role }) => role),
    here,
    inPrimary: needsPrimary
      ? {
          methods: [componentMethod(method, 'global', federation.k8sAuthMethodHost)],
          rules: everywhere.map(({ rule }) => ({ ...rule, AuthMethod: method })),
        }
      : { methods: [], rules: [] },
    anonymous: hasServers && !secondary && acls.anonymousReads ? anonymousPolicy() : undefined,
  }
}

/**
 * Builds the binding rule selector for the ServiceAccounts that may log in as applications. An empty `selector` matches
 * all.
 *
 * ServiceAccounts named like the Hanse servers or a gateway are always excluded. Other services' traffic is routed to
 * whatever registers under these names, and anyone who can create a ServiceAccount can choose its name.
 */
function applicationSelector(selector: string, gateways: readonly string[]): string {
  const names = [...SYSTEM_SERVICE_NAMES, ...gateways]
  const others = names.map((name) => `serviceaccount.name != "${name}"`).join(' and ')
  return selector.trim() === '' ? others : `(${selector}) and ${others}`
}

const componentMethod = (Name: string, TokenLocality: 'local' | 'global', host: string): DesiredAuthMethod => ({
  Name,
  Type: 'kubernetes',
  Description: 'Kubernetes Auth Method for components',
  TokenLocality,
  host,
})

/**
 * Lets the controller log in as a local administrator when the management token is revoked or lost. This is no privilege
 * escalation, because the controller's ServiceAccount can already read the Secret with that token.
 */
function recoveryAcl(settings: ControllerSettings): { method: DesiredAuthMethod; rule: DesiredBindingRule } {
  const Description = 'Kubernetes Auth Method for the controller without a management token'
  const { rule } = componentAcl(settings, 'controller', '')
  return {
    method: { ...componentMethod(RECOVERY_AUTH_METHOD, 'local', LOCAL_API), Description, MaxTokenTTL: '10m' },
    rule: { ...rule, AuthMethod: RECOVERY_AUTH_METHOD, BindType: 'policy', BindName: 'global-management' },
  }
}

const applicationMethod = (cluster: string, host: string): DesiredAuthMethod => ({
  Name: withClusterName(APPLICATION_AUTH_METHOD, cluster),
  Type: 'kubernetes',
  Description: 'Kubernetes Auth Method',
  TokenLocality: 'local',
  host,
})

const anonymousPolicy = (): DesiredAclPolicy => ({
  Name: 'anonymous-token-policy',
  Description: 'Anonymous token Policy',
  Rules: ANONYMOUS_RULES,
})
