/**
 * Finds values in a config entry that Envoy would reject (NACK). Envoy accepts or rejects a listener or route
 * configuration as a whole, so one invalid value would block updates for every service that shares that resource.
 *
 * Earlier Hanse versions stored such entries, so only client writes are validated (new-problems.ts). Entries that are
 * loaded, restored from a snapshot or replicated are not.
 */
import type { ConfigEntry } from '#codec'
import { apiGatewayProblems, ingressProblems, tcpRouteProblems, terminatingGatewayProblems } from './gateways.ts'
import { fileCertificateProblems, inlineCertificateProblems, jwtProviderProblems } from './keys.ts'
import { meshProblems, proxyDefaultsProblems, serviceDefaultsProblems } from './proxies.ts'
import { httpRouteProblems, intentionProblems, resolverProblems, routerProblems, splitterProblems } from './routing.ts'
import { EntryCheck } from './values.ts'

/** Lists the values in a normalized entry that Envoy would reject. Each message gives the field and the reason. */
export function envoyProblems(entry: ConfigEntry, datacenter: string): Iterable<string> {
  const check = new EntryCheck(datacenter)
  switch (entry.Kind) {
    case 'proxy-defaults':
      return proxyDefaultsProblems(entry)
    case 'service-defaults':
      return serviceDefaultsProblems(entry, check)
    case 'mesh':
      return meshProblems(entry)
    case 'service-intentions':
      return intentionProblems(entry, check)
    case 'service-router':
      return routerProblems(entry, check)
    case 'service-splitter':
      return splitterProblems(entry, check)
    case 'service-resolver':
      return resolverProblems(entry, check)
    case 'ingress-gateway':
      return ingressProblems(entry, check)
    case 'terminating-gateway':
      return terminatingGatewayProblems(entry, check)
    case 'api-gateway':
      return apiGatewayProblems(entry)
    case 'http-route':
      return httpRouteProblems(entry, check)
    case 'tcp-route':
      return tcpRouteProblems(entry, check)
    case 'inline-certificate':
      return inlineCertificateProblems(entry)
    case 'file-system-certificate':
      return fileCertificateProblems(entry)
    case 'jwt-provider':
      return jwtProviderProblems(entry)
    case 'bound-api-gateway':
    case 'exported-services':
    case 'sameness-group':
      return []
  }
}
