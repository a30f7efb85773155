/**
 * Diagnoses the requests of an API gateway: reports the JWT requirements and authorization services that refuse them.
 */
import { fetchedValueOr, type ServiceFacts } from './facts.ts'
import { brokenHop, doubted, type HopDiagnosis, shellQuote, unknownHop, workingHop } from './hop.ts'

/** Returns undefined if the source is no API gateway. */
export function diagnoseApiGateway({ name, datacenter, instances, proxies }: ServiceFacts): HopDiagnosis[] | undefined {
  const all = fetchedValueOr(instances, [])
  if (all.length === 0 || all.some(({ Service }) => Service?.Kind !== 'api-gateway')) return undefined
  const connected = fetchedValueOr(proxies, undefined)?.Proxies ?? []
  const remedy = { Command: `hanse config explain ${shellQuote(name)}` }
  const causes = new Set(connected.flatMap(({ FailingChecks }) => FailingChecks ?? []))
  const unchecked =
    connected.length === 0
      ? `no proxy of ${name} is known to be connected`
      : `the routes of ${name} were not matched with this request`
  return [
    workingHop('registration', `${name} is an API gateway in ${datacenter}`),
    ...[...causes].map((text) => doubted(brokenHop('gateway', text, remedy), 'the request may match another rule')),
    unknownHop('chain', unchecked, remedy),
  ]
}
