/**
 * Makes an ingress or API gateway pass on the client's address, and remove the forwarding headers of untrusted peers.
 *
 * Envoy can skip trusted CIDRs in `X-Forwarded-For`, but then accepts `X-Forwarded-Proto` and the other headers from any
 * peer. Trusted peers therefore get their own copy of each filter chain.
 */
import type { IngressConfig, TrustedProxies } from '#mesh'
import { packAny } from '../../messages.ts'
import { hasAddressIn, type OnMatch, selectFilterChainAction } from '../connection-matchers.ts'
import type { FilterChain, Listener, RouteConfiguration } from '../kinds.ts'
import {
  type HttpConnectionManagerConfig,
  isHttpChain,
  mapFilterChains,
  mapTerminalFilters,
} from '../listener-settings.ts'
import type { RenderContext } from '../render-context.ts'
import { OTHER_CLIENTS, sniMatcher } from './ingress-tls.ts'

/** The patterns also match underscores, because CGI and WSGI applications cannot distinguish them from dashes. */
const ENVOY_HEADERS = 'x[-_]envoy[-_].*'
const FORWARDING_HEADERS = `${ENVOY_HEADERS}|x[-_]forwarded[-_].*|forwarded|x[-_]real[-_]ip`

/** Returns the proxies that a gateway trusts; undefined if the gateway leaves the headers alone, as under Consul. */
function trustedProxiesOf({ ClientAddress }: IngressConfig, context: RenderContext): TrustedProxies | undefined {
  if (ClientAddress?.TrustedProxies !== undefined) return ClientAddress.TrustedProxies
  const hasProxyProtocol = (ClientAddress?.ProxyProtocol ?? 'none') !== 'none'
  if (!context.envoy.detectsClientAddress && !hasProxyProtocol) return undefined
  return 0
}

/** Applies the gateway's trusted proxies and PROXY protocol mode to a listener for external clients. */
export function withClientAddressDetection(
  config: IngressConfig,
  listener: Listener,
  context: RenderContext,
): Listener {
  const detecting = withTrustedProxies(listener, trustedProxiesOf(config, context) ?? 'all')
  const mode = config.ClientAddress?.ProxyProtocol ?? 'none'
  if (mode === 'none') return detecting
  const proxyProtocol = {
    name: 'envoy.filters.listener.proxy_protocol',
    typed_config: packAny('envoy.extensions.filters.listener.proxy_protocol.v3.ProxyProtocol', {
      allow_requests_without_proxy_protocol: mode === 'optional',
    }),
  }
  // The PROXY header precedes the ClientHello that the TLS inspector reads.
  return { ...detecting, listener_filters: [proxyProtocol, ...(detecting.listener_filters ?? [])] }
}

/** Adds the client's address to requests, in the cases in which the connection manager does not. */
export function withClientAddressHeader(
  config: IngressConfig,
  routes: RouteConfiguration,
  context: RenderContext,
): RouteConfiguration {
  const trusted = trustedProxiesOf(config, context)
  if (trusted === undefined || typeof trusted === 'number') return routes
  // With `all`, appending would break an application that takes the last address for the load balancer's client.
  const key = trusted === 'all' ? 'x-forwarded-for' : 'x-envoy-external-address'
  const header = { key, value: '%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%' }
  const others = routes.request_headers_to_add ?? []
  return { ...routes, request_headers_to_add: [...others, { header, append_action: 'ADD_IF_ABSENT' }] }
}

function withTrustedProxies(listener: Listener, trusted: TrustedProxies): Listener {
  if (trusted === 'all' || !listener.filter_chains?.some(isHttpChain)) return listener
  if (typeof trusted === 'number') return mapFilterChains(listener, (chain) => withManager(chain, behindHops(trusted)))
  const cidrs = trusted.map((cidr) => {
    const [address_prefix = '', bits] = cidr.split('/')
    return { address_prefix, prefix_len: Number(bits) }
  })
  const chains = listener.filter_chains.map((chain) => ({ ...chain, name: chain.name ?? OTHER_CLIENTS }))
  const select = (prefix: string): OnMatch =>
    listener.filter_chain_matcher
      ? {
          matcher: sniMatcher(
            chains.map(({ name }) => name),
            prefix,
          ),
        }
      : selectFilterChainAction(prefix + OTHER_CLIENTS)
  return {
    ...listener,
    filter_chain_matcher: {
      matcher_list: {
        matchers: [{ predicate: hasAddressIn('SourceIP', cidrs, 'trusted_proxies'), on_match: select(TRUSTED_PREFIX) }],
      },
      on_no_match: select(''),
    },
    filter_chains: chains.flatMap((chain) => [
      withManager(chain, behindHops(0)),
      withManager({ ...chain, name: `${TRUSTED_PREFIX}${chain.name}` }, behindNetworks(cidrs)),
    ]),
  }
}

/** Starts the names of the trusted peers' filter chains. No hostname contains a slash. */
const TRUSTED_PREFIX = 'trusted/'

const withManager = (chain: FilterChain, fields: HttpConnectionManagerConfig): FilterChain =>
  mapTerminalFilters(chain, (manager) => ({
    ...manager,
    ...fields,
    early_header_mutation_extensions: [manager, fields].flatMap((each) => each.early_header_mutation_extensions ?? []),
  }))

const behindHops = (hops: number): HttpConnectionManagerConfig => ({
  use_remote_address: true,
  xff_num_trusted_hops: hops,
  // With `use_remote_address`, Envoy would replace the client's request ID.
  preserve_external_request_id: true,
  ...removingHeaders(hops === 0 ? FORWARDING_HEADERS : ENVOY_HEADERS),
})

const behindNetworks = (
  cidrs: readonly { address_prefix: string; prefix_len: number }[],
): HttpConnectionManagerConfig => ({
  original_ip_detection_extensions: [
    {
      name: 'envoy.http.original_ip_detection.xff',
      typed_config: packAny('envoy.extensions.http.original_ip_detection.xff.v3.XffConfig', {
        xff_trusted_cidrs: { cidrs },
        skip_xff_append: false,
      }),
    },
  ],
  // Load balancers pass on the `x-envoy-` headers of their clients.
  ...removingHeaders(ENVOY_HEADERS),
})

/** Removes headers before Envoy reads them, so that neither routes nor filters see them. */
const removingHeaders = (regex: string): HttpConnectionManagerConfig => ({
  early_header_mutation_extensions: [
    {
      name: 'envoy.http.early_header_mutation.header_mutation',
      typed_config: packAny('envoy.extensions.http.early_header_mutation.header_mutation.v3.HeaderMutation', {
        mutations: [{ remove_on_match: { key_matcher: { safe_regex: { regex } } } }],
      }),
    },
  ],
})
