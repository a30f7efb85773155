/**
 * Registry of all config entry kinds. Omitting a kind that has a schema in `#codec` is a compile error.
 */
import type { ConfigEntry, ConfigEntryKind, EntryOf } from '#codec'
import {
  apiGateway,
  boundApiGateway,
  fileSystemCertificate,
  httpRoute,
  inlineCertificate,
  tcpRoute,
} from './api-gateway.ts'
import { mesh, proxyDefaults, serviceDefaults } from './defaults.ts'
import { ingressGateway, terminatingGateway } from './gateways.ts'
import { serviceIntentions } from './intentions.ts'
import { jwtProvider } from './jwt-provider.ts'
import type { EntryKind } from './kind.ts'
import { exportedServices, samenessGroup } from './peering.ts'
import { serviceResolver } from './resolver.ts'
import { serviceRouter, serviceSplitter } from './routes.ts'

/**
 * The definition of each config entry kind. Bulk writes apply entries in the order of these keys. proxy-defaults and
 * service-defaults come early, because routes are rejected until a defaults entry sets an L7 protocol.
 */
export const ENTRY_KINDS: { readonly [K in ConfigEntryKind]: EntryKind<EntryOf<K>> } = {
  'proxy-defaults': proxyDefaults,
  mesh,
  'service-defaults': serviceDefaults,
  'service-resolver': serviceResolver,
  'service-router': serviceRouter,
  'service-splitter': serviceSplitter,
  'service-intentions': serviceIntentions,
  'exported-services': exportedServices,
  'ingress-gateway': ingressGateway,
  'terminating-gateway': terminatingGateway,
  'api-gateway': apiGateway,
  'http-route': httpRoute,
  'tcp-route': tcpRoute,
  'file-system-certificate': fileSystemCertificate,
  'inline-certificate': inlineCertificate,
  'bound-api-gateway': boundApiGateway,
  'jwt-provider': jwtProvider,
  'sameness-group': samenessGroup,
}

/** Returns the definition of a kind. The cast is safe as long as the result is only used with entries of that kind. */
export function entryKind(kind: ConfigEntryKind): EntryKind<ConfigEntry> {
  return ENTRY_KINDS[kind] as EntryKind<ConfigEntry>
}
