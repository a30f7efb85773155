/**
 * Translates the filters that protect a rule: `ExternalAuth`, and `ExtensionRef` to a RouteAuthFilter. No I/O.
 */
import { GatewayExternalAuth, GatewayRule, type GatewayRuleAccess, type KubernetesRoute } from '#codec'
import { sealRule, UNMEETABLE_JWT } from '#mesh'
import { CONSUL_API_GROUP } from '../definitions/custom-resources.ts'
import { ROUTE_AUTH_FILTERS } from './jwt-policies.ts'
import type { Route, RouteFilter } from './route-objects.ts'
import { InvalidRuleError, type RuleBackendResolver } from './rule-references.ts'

export const isAccessFilter = ({ type, extensionRef: ref }: RouteFilter): boolean =>
  type === 'ExternalAuth' ||
  (type === 'ExtensionRef' && ref?.group === CONSUL_API_GROUP && ref.kind === ROUTE_AUTH_FILTERS.kind)

/** Returns the filters of all rules and backends. */
export const routeFiltersOf = ({ spec: { rules = [] } }: Route): readonly RouteFilter[] =>
  rules.flatMap((rule) => [rule, ...(rule.backendRefs ?? [])]).flatMap(({ filters = [] }) => filters)

export const hasAccessFilter = (route: Route): boolean => routeFiltersOf(route).some(isAccessFilter)

/** Returns a rule whose requests fail. It keeps a check, so that gateways deny the other spellings of its paths. */
export const failingProtectedRule = ({ Name, Matches }: Pick<GatewayRule, 'Name' | 'Matches'>): GatewayRule =>
  sealRule(GatewayRule.of({ Name, Matches }), { JWT: [UNMEETABLE_JWT], ExternalAuth: null })

/** Returns a record whose rules fail their requests, so that no other route serves them unchecked. */
export const withFailingRules = (record: KubernetesRoute): KubernetesRoute => ({
  ...record,
  Rules: (record.Rules ?? []).map(failingProtectedRule),
  Plaintext: null,
})

/** Returns a rule's checks; undefined if it has none. @throws InvalidRuleError */
export function translateAccessFilters(
  filters: readonly RouteFilter[],
  references: RuleBackendResolver,
): Pick<GatewayRuleAccess, 'JWT' | 'ExternalAuth'> | undefined {
  const own = filters.filter(isAccessFilter)
  if (own.length === 0) return undefined
  const external = own.filter(({ type }) => type === 'ExternalAuth')
  return {
    JWT: own.filter((each) => !external.includes(each)).map((each) => references.jwtOf(each.extensionRef?.name ?? '')),
    ExternalAuth: external.length === 0 ? null : externalAuthOf(external, references),
  }
}

function externalAuthOf(filters: readonly RouteFilter[], references: RuleBackendResolver): GatewayExternalAuth {
  const { protocol, backendRef, http, grpc, forwardBody } = filters[0]?.externalAuth ?? {}
  if (filters.length > 1 || !backendRef || (protocol !== 'HTTP' && protocol !== 'GRPC'))
    throw new InvalidRuleError(
      'a rule can have one ExternalAuth filter, which needs a backendRef and the protocol HTTP or GRPC',
    )
  const IsGrpc = protocol === 'GRPC'
  return GatewayExternalAuth.of({
    ...{ Target: references.targetOf(backendRef), IsGrpc, MaxBodyBytes: forwardBody?.maxSize ?? 0 },
    RequestHeaders: (IsGrpc ? grpc : http)?.allowedHeaders ?? [],
    ...(!IsGrpc && { PathPrefix: http?.path ?? '', ResponseHeaders: http?.allowedResponseHeaders ?? [] }),
  })
}
