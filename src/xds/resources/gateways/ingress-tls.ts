/**
 * TLS termination on ingress and API gateways, and the selection of a filter chain by SNI.
 */
import { basename, dirname } from 'node:path'
import type { IngressConfig, IngressListenerConfig, IngressTls } from '#mesh'
import { certificateSecretName } from '../../supplied-certificates.ts'
import { selectFilterChainAction, sniPredicate } from '../connection-matchers.ts'
import type { FilterChain, Listener, Secret, TransportSocket } from '../kinds.ts'
import type { RenderContext } from '../render-context.ts'
import { secretFileFields } from '../tls/certificate-files.ts'
import {
  alpnProtocols,
  type CommonTlsContext,
  downstreamTlsSocket,
  leafSecretName,
  ROOTS_SECRET_NAME,
  sdsSecret,
  tlsParameters,
} from '../tls/tls.ts'
import { TLS_INSPECTOR } from '../values.ts'

/**
 * Returns SDS secrets for the gateway's configured certificates. Envoy reads certificate files itself and reloads them
 * when they change.
 */
export function ingressSecrets({ Certificates }: IngressConfig, context: RenderContext): Secret[] {
  const { file, watch } = secretFileFields(context)
  return Certificates.map(({ Name, AreFiles, Certificate, PrivateKey }) => ({
    name: certificateSecretName(Name),
    tls_certificate: AreFiles
      ? { certificate_chain: file(Certificate), private_key: file(PrivateKey), ...watch(watchedDirectory(Certificate)) }
      : { certificate_chain: { inline_string: Certificate }, private_key: { inline_string: PrivateKey } },
  }))
}

/**
 * Returns the directory to watch for a certificate file: the volume root if the path goes through `..data`. The kubelet
 * updates a volume by replacing the `..data` symlink, which triggers Envoy's reload. Top-level symlinks to new files
 * are created later, so only paths through `..data` are sure to exist at that moment.
 */
function watchedDirectory(file: string): string {
  const directory = dirname(file)
  return basename(directory) === '..data' ? dirname(directory) : directory
}

/** Terminates TLS with the listener's certificates, or with the gateway's leaf certificate if the listener has none. */
export function ingressTlsSocket(
  { Service }: IngressConfig,
  { Protocol, TLS }: Pick<IngressListenerConfig, 'Protocol' | 'TLS'>,
): TransportSocket {
  const names = TLS.Certificates.length === 0 ? [leafSecretName(Service)] : TLS.Certificates.map(certificateSecretName)
  const common: CommonTlsContext = {
    tls_params: tlsParameters(TLS),
    tls_certificate_sds_secret_configs: names.map(sdsSecret),
    // If the listener serves the gateway's leaf certificate, clients in the mesh may present a client certificate,
    // which is verified against the CA roots.
    ...(TLS.Certificates.length === 0 && { validation_context_sds_secret_config: sdsSecret(ROOTS_SECRET_NAME) }),
    ...(TLS.ClientCAs ? { validation_context: clientValidation(TLS) } : {}),
  }
  const requiresClientCert = Boolean(TLS.ClientCAs) && !TLS.AllowsInsecureClients
  return downstreamTlsSocket(common, alpnProtocols(Protocol, TLS.OffersHttp2), requiresClientCert)
}

/**
 * Builds the validation context for client certificates. The client CAs are inlined in the listener instead of sent by
 * SDS, so that changing them drains the connections that were verified against the old CAs.
 */
const clientValidation = ({ ClientCAs = '', AllowsInsecureClients }: IngressTls) => ({
  trusted_ca: { inline_string: ClientCAs },
  ...(AllowsInsecureClients ? ({ trust_chain_verification: 'ACCEPT_UNTRUSTED' } as const) : {}),
})

/**
 * The name of the default filter chain, used if the SNI matches no hostname. The name cannot collide with a hostname.
 */
export const OTHER_CLIENTS = '(other)'

const specificity = (hostname: string): number => (hostname.startsWith('*') ? hostname.length : Number.MAX_SAFE_INTEGER)

/**
 * Returns the fields of a listener that selects a filter chain by SNI. Unlike `server_names`, a matcher can distinguish
 * "no SNI" from "any SNI".
 *
 * @param chains - the filter chains, keyed by hostname
 */
export function sniFilterChainMatching(
  chains: ReadonlyMap<string, FilterChain>,
  other: FilterChain,
): Pick<Listener, 'listener_filters' | 'filter_chain_matcher' | 'filter_chains'> {
  return {
    listener_filters: [TLS_INSPECTOR],
    filter_chain_matcher: sniMatcher([...chains.keys()]),
    filter_chains: [...chains, [OTHER_CLIENTS, other] as const].map(([name, chain]) => ({ name, ...chain })),
  }
}

/** Builds the matcher that selects one of the filter chains by SNI, or that chain's copy whose name has a prefix. */
export function sniMatcher(chains: readonly string[], prefix = ''): NonNullable<Listener['filter_chain_matcher']> {
  const matchers = chains
    .filter((name) => name !== OTHER_CLIENTS)
    .sort((a, b) => specificity(b) - specificity(a))
    .map((hostname) => ({
      predicate: sniPredicate(hostname.replaceAll('.', '\\.').replace('*', '.+')),
      on_match: selectFilterChainAction(prefix + hostname),
    }))
  return { matcher_list: { matchers }, on_no_match: selectFilterChainAction(prefix + OTHER_CLIENTS) }
}
