/**
 * Applies a new deny intention to open HTTP keep-alive connections, by repeating each listener's RBAC policy in its
 * route table.
 *
 * After a listener update, Envoy evaluates requests on older connections with the old filters: each connection admits
 * one more request, up to ten minutes later. An RDS update applies to all connections at once, so a per-route RBAC
 * override takes effect immediately.
 */
import type { ProxyConfig } from '#mesh'
import { type AnyMessage, type Message, packAny, typeUrlOf } from '../messages.ts'
import { rejectedIssuerPrincipal, requiresIssuerCheck } from '../resources/authorization/issuer-rbac.ts'
import { INTENTION_LUA_FILTER_NAME } from '../resources/authorization/request-reader.ts'
import type { FilterChain, HttpFilter, ProxyResources, RouteConfiguration } from '../resources/kinds.ts'
import {
  type HttpConnectionManagerConfig,
  mapFilterChains,
  mapTerminalFilters,
} from '../resources/listener-settings.ts'
import type { OutboundSettings } from '../resources/sidecar-parts.ts'
import { ADS_CONFIG_SOURCE } from '../resources/values.ts'
import { enforcesIntentions } from './enforcing-config.ts'

const RBAC_TYPE_URL = typeUrlOf('envoy.extensions.filters.http.rbac.v3.RBAC')
/** What precedes the regex of a method condition in JSON. */
const METHOD_REGEX = '"name":":method","string_match":{"safe_regex":{"regex":"'

type Principal = Message<'envoy.config.rbac.v3.Principal'>
type Rbac = Message<'envoy.extensions.filters.http.rbac.v3.RBAC'>

/**
 * Moves the inline routes of listeners with RBAC filters to RDS, and adds the RBAC policy to those route tables.
 * Only the route tables deny the callers with a rejected issuer, so that a change of issuers changes no listener.
 */
export function withRouteRbac(config: ProxyConfig | OutboundSettings, resources: ProxyResources): ProxyResources {
  const policy = enforcesIntentions(config) ? config.IssuerPolicy : null
  const denied = policy && requiresIssuerCheck(policy) ? rejectedIssuerPrincipal(config.TrustDomain, policy) : undefined
  const routes: RouteConfiguration[] = []
  /** The RBAC overrides for route tables that already use RDS, by table name. */
  const rdsOverrides = new Map<string, PerFilter>()
  const listeners = resources.listeners.map((listener) => {
    let position = 0
    const toRds = (manager: AnyMessage & HttpConnectionManagerConfig, chain: FilterChain): AnyMessage => {
      const rules = rbacOverridesOf(manager, denied)
      if (manager.rds?.route_config_name && rules) rdsOverrides.set(manager.rds.route_config_name, rules)
      if (!rules) return manager
      const overridden = withExactMethods(manager)
      const { route_config: inside, ...rest } = overridden
      if (!inside) return overridden
      // Prefer the chain's name to its position. Positions shift when a chain is added or removed, so open connections
      // could get another service's route table.
      const name = `${listener.name}#${(listener.filter_chain_matcher && chain.name) || position++}`
      routes.push(withOverrides({ ...inside, name }, rules))
      return { ...rest, rds: { config_source: ADS_CONFIG_SOURCE, route_config_name: name } }
    }
    return mapFilterChains(listener, (chain) =>
      chain.filters ? mapTerminalFilters(chain, (manager) => toRds(manager, chain)) : chain,
    )
  })
  if (routes.length === 0 && rdsOverrides.size === 0) return resources
  const updated = resources.routes.map((each) => {
    const rules = rdsOverrides.get(each.name ?? '')
    return rules ? withOverrides(each, rules) : each
  })
  return { ...resources, listeners, routes: [...updated, ...routes] }
}

/**
 * Makes a listener's own policies match a method only as it is written, like those of releases before 0.6.0. The route
 * table overrides them, and a server upgrade that changed them would drain the listener.
 */
function withExactMethods<T extends HttpConnectionManagerConfig>(manager: T): T {
  const exact = (filter: HttpFilter): HttpFilter =>
    filter.typed_config?.['@type'] === RBAC_TYPE_URL
      ? JSON.parse(JSON.stringify(filter).replaceAll(`${METHOD_REGEX}(?i)`, METHOD_REGEX))
      : filter
  return { ...manager, http_filters: manager.http_filters?.map(exact) }
}

type PerFilter = NonNullable<RouteConfiguration['typed_per_filter_config']>

/**
 * Returns the per-route overrides for a listener's authorization filters, by filter name; undefined if the listener has
 * no such filters.
 */
function rbacOverridesOf(
  { http_filters: filters = [] }: HttpConnectionManagerConfig,
  denied: Principal | undefined,
): PerFilter | undefined {
  const found = filters.flatMap(({ name = '', typed_config: config }): (readonly [string, AnyMessage])[] => {
    if (name === INTENTION_LUA_FILTER_NAME) {
      const { default_source_code: source_code } = config as Message<'envoy.extensions.filters.http.lua.v3.Lua'>
      return source_code ? [[name, packAny('envoy.extensions.filters.http.lua.v3.LuaPerRoute', { source_code })]] : []
    }
    if (config?.['@type'] !== RBAC_TYPE_URL) return []
    const { '@type': _, ...own } = config as Rbac & { '@type': string }
    const shadow = denied && own.shadow_rules && { shadow_rules: denying(own.shadow_rules, denied) }
    const rbac = denied && own.rules ? { ...own, rules: denying(own.rules, denied) } : { ...own, ...shadow }
    return [[name, packAny('envoy.extensions.filters.http.rbac.v3.RBACPerRoute', { rbac })] as const]
  })
  return found.length === 0 ? undefined : Object.fromEntries(found)
}

/**
 * Adds denied callers to RBAC rules. An RBAC filter has a single action, so DENY rules get an extra policy, while ALLOW
 * rules must exclude the callers from every policy.
 */
function denying(rules: NonNullable<Rbac['rules']>, denied: Principal): NonNullable<Rbac['rules']> {
  if (rules.action === 'DENY') {
    return { ...rules, policies: { ...rules.policies, issuer: { permissions: [{ any: true }], principals: [denied] } } }
  }
  const policies = Object.entries(rules.policies ?? {}).map(([name, { principals: ids = [], ...policy }]) => [
    name,
    { ...policy, principals: [{ and_ids: { ids: [{ or_ids: { ids } }, { not_id: denied }] } }] },
  ])
  return { ...rules, policies: Object.fromEntries(policies) }
}

/**
 * Adds RBAC overrides to a whole route configuration. An existing override on a virtual host or route is more specific
 * than the overrides added here, and takes precedence.
 */
const withOverrides = (routes: RouteConfiguration, rules: PerFilter): RouteConfiguration => ({
  ...routes,
  virtual_hosts: (routes.virtual_hosts ?? []).map((host) => ({
    ...host,
    typed_per_filter_config: { ...rules, ...host.typed_per_filter_config },
  })),
})
