/**
 * The checks of a gateway's rules and listeners: JWTs and external authorization.
 *
 * Records hold a protected rule or listener in a *sealed* form, which serves no request unless its reader knows the
 * field `Access`. Older servers and sidecars therefore fail closed.
 */
import type {
  GatewayListenerAccess,
  GatewayRule,
  GatewayRuleAccess,
  HttpRoute,
  JwtRequirement,
  KubernetesListener,
} from '#codec'

/** A listener's JWT requirements. A request must meet all of `Override`, and all of its rule's or else of `Default`. */
export type ListenerTokens = Pick<GatewayListenerAccess, 'Override' | 'Default'>

/** A requirement that no token meets. */
export const UNMEETABLE_JWT: JwtRequirement = { Providers: null }

/** The headers that an authorization service must not set, because they allow request smuggling (Gateway API 1.7.1). */
export const AUTH_CONTROL_HEADERS: readonly string[] = [
  'authority',
  'connection',
  'content-length',
  'expect',
  'host',
  'http2-settings',
  'keep-alive',
  'proxy-authenticate',
  'proxy-authorization',
  'proxy-connection',
  'te',
  'trailer',
  'transfer-encoding',
  'upgrade',
]

/** Returns the stored form of a rule with checks. */
export const sealRule = (rule: GatewayRule, checks: Pick<GatewayRuleAccess, 'JWT' | 'ExternalAuth'>): GatewayRule => ({
  ...rule,
  Filters: { ...rule.Filters, Redirect: null },
  Backends: (rule.Backends ?? []).map((backend) => ({ ...backend, Weight: 0 })),
  Access: { ...checks, Weights: (rule.Backends ?? []).map(({ Weight }) => Weight), Redirect: rule.Filters.Redirect },
})

/** Restores a rule's weights and redirect. A proxy that serves the result must apply its `Access`. */
export function unsealRule(rule: GatewayRule): GatewayRule {
  const { Access, Filters, Backends } = rule
  if (!Access) return rule
  return {
    ...rule,
    Filters: { ...Filters, Redirect: Access.Redirect },
    Backends: (Backends ?? []).map((backend, at) => ({ ...backend, Weight: Access.Weights?.[at] ?? 0 })),
  }
}

/** Restores a listener's protocol. A proxy that serves the result must apply its `Access`. */
export const unsealListener = (listener: KubernetesListener): KubernetesListener =>
  listener.Access ? { ...listener, Protocol: listener.Access.Protocol } : listener

/** Returns a listener that requires tokens. One that carries no HTTP is returned unchanged. */
export function sealListener(listener: KubernetesListener, { Override, Default }: ListenerTokens): KubernetesListener {
  const { Protocol } = unsealListener(listener)
  return Protocol === 'TCP' ? listener : { ...listener, Protocol: 'TCP', Access: { Protocol, Override, Default } }
}

/** Returns the requirements that apply to a rule's requests on a listener. */
export const effectiveJwtRequirements = (
  listener: ListenerTokens | undefined,
  own: readonly JwtRequirement[] | null | undefined,
): readonly JwtRequirement[] => [...(listener?.Override ?? []), ...(own?.length ? own : (listener?.Default ?? []))]

/** Returns the requirements of an `http-route` entry's rule. That of one service applies to the whole rule. */
export const entryRuleJwtRequirements = (rule: NonNullable<HttpRoute['Rules']>[number]): readonly JwtRequirement[] =>
  [rule, ...(rule.Services ?? [])].flatMap(({ Filters }) => Filters.JWT ?? [])

/** Lists the distinct providers that requirements name. */
export const jwtProviderNames = (requirements: readonly JwtRequirement[]): readonly string[] => [
  ...new Set(requirements.flatMap(({ Providers }) => (Providers ?? []).map((provider) => provider?.Name ?? ''))),
]

/** Lists a rule's authorization service, if it has one. */
export const externalAuthOf = ({ Access }: GatewayRule) => (Access?.ExternalAuth ? [Access.ExternalAuth] : [])
