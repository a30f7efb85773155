/**
 * Registry of all config entry kinds. Omitting a kind that has a schema in `#codec` is a compile error.
 */
import type { ConfigEntry, ConfigEntryKind, ConfigEntryOfKind } from '#codec'
import {
  apiGatewayKind,
  boundApiGatewayKind,
  fileSystemCertificateKind,
  httpRouteKind,
  inlineCertificateKind,
  tcpRouteKind,
} from './api-gateway.ts'
import { meshEntryKind, proxyDefaultsKind, serviceDefaultsKind } from './defaults.ts'
import { ingressGatewayKind, terminatingGatewayKind } from './gateways.ts'
import { serviceIntentionsKind } from './intentions.ts'
import { jwtProviderKind } from './jwt-provider.ts'
import type { EntryKindDefinition } from './kind.ts'
import { exportedServicesKind, samenessGroupKind } from './peering.ts'
import { serviceResolverKind } from './resolver.ts'
import { serviceRouterKind, serviceSplitterKind } from './routes.ts'

/**
 * The definition of each config entry kind. Bulk writes apply entries in the order of these keys. proxy-defaults and
 * service-defaults come early, because routes are rejected until a defaults entry sets an L7 protocol.
 */
export const ENTRY_KINDS: { readonly [K in ConfigEntryKind]: EntryKindDefinition<ConfigEntryOfKind<K>> } = {
  'proxy-defaults': proxyDefaultsKind,
  mesh: meshEntryKind,
  'service-defaults': serviceDefaultsKind,
  'service-resolver': serviceResolverKind,
  'service-router': serviceRouterKind,
  'service-splitter': serviceSplitterKind,
  'service-intentions': serviceIntentionsKind,
  'exported-services': exportedServicesKind,
  'ingress-gateway': ingressGatewayKind,
  'terminating-gateway': terminatingGatewayKind,
  'api-gateway': apiGatewayKind,
  'http-route': httpRouteKind,
  'tcp-route': tcpRouteKind,
  'file-system-certificate': fileSystemCertificateKind,
  'inline-certificate': inlineCertificateKind,
  'bound-api-gateway': boundApiGatewayKind,
  'jwt-provider': jwtProviderKind,
  'sameness-group': samenessGroupKind,
}

/** Returns the definition of a kind. The cast is safe as long as the result is only used with entries of that kind. */
export function getEntryKindDefinition(kind: ConfigEntryKind): EntryKindDefinition<ConfigEntry> {
  return ENTRY_KINDS[kind] as EntryKindDefinition<ConfigEntry>
}
