/**
 * Matches a request against the Gateway API routes on a Service's main port, and diagnoses the result.
 */
import type { GatewayRouteMatch, GatewayValueMatch } from '#codec'
import { isFullRegexMatch, type MatchableRequest, routeHeaderValues } from '#mesh'
import { type CallFacts, fetchedValueOr, type ServiceFacts } from '../facts.ts'
import { brokenHop, type HopDiagnosis, shellQuote, unknownHop, warningHop, workingHop } from '../hop.ts'
import { describeBackend, describeRouteScope, formatRouteNames } from './explain-routes.ts'
import type { PortRoutes, RouteMatchResult } from './route-facts.ts'

/**
 * Returns the reason why Gateway API routes have no effect on the source service's calls, or undefined if no reason is
 * known.
 */
export function whyRoutesAreIgnored({ meshEndpoints, proxies }: ServiceFacts): string | undefined {
  const connected = fetchedValueOr(proxies, undefined)?.Proxies ?? []
  if (connected.length > 0 && connected.every(({ DataPlane }) => DataPlane === 'built-in')) {
    return 'the built-in sidecar does not support routes'
  }
  const instances = fetchedValueOr(meshEndpoints, [])
  const isNative = instances.length > 0 && instances.every(({ Service }) => Service?.Kind !== 'connect-proxy')
  return isNative ? 'the source has no sidecar' : undefined
}

/**
 * Finds the route rule and backends for a request to the Service's main port. Returns undefined if no routes apply to
 * that port.
 */
export function matchCallToRoute(
  ports: readonly PortRoutes[],
  request: MatchableRequest,
): RouteMatchResult | undefined {
  const port = ports.find(({ isMain, overriddenBy }) => isMain && overriddenBy === '')
  if (!port) return undefined
  const rule = port.routes.find(({ Match }) => matches(Match, request))
  const backends = (rule && !rule.Filters.Redirect ? rule.Backends : []).toSorted((a, b) => b.Weight - a.Weight)
  const total = backends.reduce((sum, { Weight }) => sum + Weight, 0)
  const valid = backends.flatMap(({ Upstream, Weight }) => {
    const target = port.targets.get(Upstream)
    return target ? { ...target, share: Weight / total } : []
  })
  return { port, rule, backends: valid }
}

function matches({ Path, Method, Headers, Query }: GatewayRouteMatch, request: MatchableRequest): boolean {
  const [path = '', ...query] = request.target.split('?')
  const parameters = query.join('?').split('&')
  const fits = ({ Type, Value }: GatewayValueMatch, text: string | undefined) =>
    text !== undefined && (Type === 'regex' ? isFullRegexMatch(Value, text, false) : text === Value)
  const parameterOf = (name: string) => parameters.find((each) => each.split('=')[0] === name)?.slice(name.length + 1)
  return (
    (Method === '' || Method === request.method) &&
    (Path.Type === 'prefix' ? Path.Value === '/' || `${path}/`.startsWith(`${Path.Value}/`) : fits(Path, path)) &&
    (Headers ?? []).every((each) => routeHeaderValues(request, each.Name)?.some((value) => fits(each, value))) &&
    (Query ?? []).every((each) => fits(each, parameterOf(each.Name)))
  )
}

/**
 * Returns one diagnosis step for each port that has Gateway API routes. Only the port that the call uses
 * (`routed.port`) can be reported as broken.
 */
export function diagnoseRoutes({ question, caller, routedPorts: ports, routed }: CallFacts): readonly HopDiagnosis[] {
  const { source, destination, request } = question
  const remedy = { Command: `hanse config explain ${shellQuote(destination)} -from ${shellQuote(source)}` }
  return ports.map((port) => {
    const [calls, names] = [describeRouteScope(port), formatRouteNames(port)]
    const why = port.overriddenBy === '' ? whyRoutesAreIgnored(caller) : `${port.overriddenBy} takes precedence`
    if (why !== undefined) return warningHop('chain', `${calls} ignore ${names}: ${why}`, remedy)
    if (port !== routed?.port)
      return workingHop('chain', `${calls} follow ${names}; these calls were not checked`, remedy)
    const { rule, backends } = routed
    const call = `${request.method} ${request.target}`
    if (!rule)
      return brokenHop('chain', `no rule of ${names} matches ${call}, so the sidecar responds with 404`, remedy)
    const which = `rule ${rule.Rule + 1} of ${rule.Route}`
    if (rule.Filters.Redirect) return workingHop('chain', `${which} responds to ${call} with a redirect`, remedy)
    if (backends.length === 0 || backends.length < rule.Backends.length) {
      const [kind = '', namespace = '', name = ''] = rule.Route.split('/').map(shellQuote)
      const Command = `kubectl describe ${kind.toLowerCase()} -n ${namespace} ${name}`
      const problem = rule.Backends.length === 0 ? 'no backend' : 'an invalid backend'
      return brokenHop('chain', `${call} matches ${which}, which has ${problem}`, { Command })
    }
    const text = `${which} sends ${call} to ${backends.map(describeBackend).join(', ')}`
    return backends.some(({ ClusterSet }) => ClusterSet)
      ? unknownHop('chain', `${text}; ServiceImport backends were not checked`, remedy)
      : workingHop('chain', text, remedy)
  })
}
