/**
 * Finds values in a config entry that Envoy would reject (NACK). Envoy accepts or rejects a listener or route
 * configuration as a whole, so one invalid value would block updates for every service that shares that resource.
 *
 * Earlier Hanse versions stored such entries, so only client writes are validated (new-problems.ts). Loading, snapshot
 * restore and replication skip this validation.
 */

import type { ConfigEntry } from '#codec'
import { findIntentionSizeProblems } from '../../intentions/size.ts'
import { findUnenforceableProtections } from '../unenforceable.ts'
import {
  findApiGatewayProblems,
  findIngressGatewayProblems,
  findTcpRouteProblems,
  findTerminatingGatewayProblems,
} from './gateways.ts'
import { findFileCertificateProblems, findInlineCertificateProblems, findJwtProviderProblems } from './keys.ts'
import { findMeshEntryProblems, findProxyDefaultsProblems, findServiceDefaultsProblems } from './proxies.ts'
import {
  findHttpRouteProblems,
  findListenerJwtProblems,
  findServiceIntentionsProblems,
  findServiceResolverProblems,
  findServiceRouterProblems,
  findServiceSplitterProblems,
} from './routing.ts'
import { EntryValidationContext } from './values.ts'

/**
 * Lists the values in a normalized entry that Envoy would reject, and the protections that it could not apply. Each
 * message gives the field and the reason.
 */
export function* findConfigEntryForEnvoyProblems(entry: ConfigEntry, datacenter: string): Iterable<string> {
  yield* findIntentionSizeProblems(entry)
  yield* findInvalidValues(entry, datacenter)
  yield* findUnenforceableProtections(entry)
}

function findInvalidValues(entry: ConfigEntry, datacenter: string): Iterable<string> {
  const check = new EntryValidationContext(datacenter)
  switch (entry.Kind) {
    case 'proxy-defaults':
      return findProxyDefaultsProblems(entry)
    case 'service-defaults':
      return findServiceDefaultsProblems(entry, check)
    case 'mesh':
      return findMeshEntryProblems(entry)
    case 'service-intentions':
      return findServiceIntentionsProblems(entry, check)
    case 'service-router':
      return findServiceRouterProblems(entry, check)
    case 'service-splitter':
      return findServiceSplitterProblems(entry, check)
    case 'service-resolver':
      return findServiceResolverProblems(entry, check)
    case 'ingress-gateway':
      return findIngressGatewayProblems(entry, check)
    case 'terminating-gateway':
      return findTerminatingGatewayProblems(entry, check)
    case 'api-gateway':
      return [...findApiGatewayProblems(entry), ...findListenerJwtProblems(entry)]
    case 'http-route':
      return findHttpRouteProblems(entry, check)
    case 'tcp-route':
      return findTcpRouteProblems(entry, check)
    case 'inline-certificate':
      return findInlineCertificateProblems(entry)
    case 'file-system-certificate':
      return findFileCertificateProblems(entry)
    case 'jwt-provider':
      return findJwtProviderProblems(entry)
    case 'bound-api-gateway':
    case 'exported-services':
    case 'sameness-group':
      return []
  }
}
