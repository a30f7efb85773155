/**
 * Diagnoses the requests of an API gateway: reports the JWT requirements and authorization services that refuse them.
 */
import { diagnoseMissingKeys } from './diagnose-token.ts'
import { type CallFacts, fetchedValueOr } from './facts.ts'
import { brokenHop, doubted, type HopDiagnosis, shellQuote, unknownHop, workingHop } from './hop.ts'

/** Returns undefined if the source is no API gateway. */
export function diagnoseApiGateway({ caller, status, nowMs }: CallFacts): HopDiagnosis[] | undefined {
  const { name, datacenter, instances, proxies } = caller
  const all = fetchedValueOr(instances, [])
  if (all.length === 0 || all.some(({ Service }) => Service?.Kind !== 'api-gateway')) return undefined
  const connected = fetchedValueOr(proxies, undefined)?.Proxies ?? []
  const remedy = { Command: `hanse config explain ${shellQuote(name)}` }
  const causes = new Set(connected.flatMap(({ FailingChecks }) => FailingChecks ?? []))
  const reached = fetchedValueOr(status, undefined)?.ReachedLimits ?? []
  const lackedAt = reached.find(({ Limit, Service }) => Limit === 'JwtKeys' && Service === name)?.LastAt
  const keyless = diagnoseMissingKeys('gateway', name, lackedAt, nowMs, 'hanse config list -kind jwt-provider')
  const unchecked =
    connected.length === 0
      ? `no proxy of ${name} is known to be connected`
      : `the routes of ${name} were not matched with this request`
  return [
    workingHop('registration', `${name} is an API gateway in ${datacenter}`),
    ...(keyless ? [doubted(keyless, 'the request may match another rule')] : []),
    ...[...causes].map((text) => doubted(brokenHop('gateway', text, remedy), 'the request may match another rule')),
    unknownHop('chain', unchecked, remedy),
  ]
}
