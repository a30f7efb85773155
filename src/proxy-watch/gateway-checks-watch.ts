/**
 * Watches what an API gateway's checks depend on: JWT providers, and the intentions towards authorization services.
 * Reports each cause for which a check refuses all requests.
 */
import { hasSigningKey, type JwtProvider } from '#codec'
import { checkEnforcedIntention, configEntrySourceForReads } from '#endpoints'
import {
  type ConfigEntrySource,
  type GatewayChecks,
  type IngressConfig,
  jwtProviderNames,
  largestClusterOf,
  listGatewayChecks,
  type ResolvedCluster,
  type ResolvedUpstream,
} from '#mesh'
import type { WatchFactory } from './watch-factory.ts'
import { Memo, reuseIfEqual, type StateWatch } from './watches.ts'

const MAX_WARNINGS = 16

const isKubernetesGateway = ({ Listeners }: IngressConfig) =>
  Listeners.some(({ Hosts }) => Hosts.some(({ Routes }) => Routes))

const SYSTEM_CA_FILE = '/etc/ssl/certs/ca-certificates.crt'

/** Whether a provider needs something that a Gateway's pods lack. Envoy would reject resources that all routes share. */
function needsOwnPod({ JSONWebKeySet: keys }: JwtProvider): boolean {
  const { TrustedCA: ca, CaCertificateProviderInstance } = keys?.Remote?.JWKSCluster?.TLSCertificates ?? {}
  const needsFile = keys?.Local?.Filename || (ca?.Filename && ca.Filename !== SYSTEM_CA_FILE)
  return Boolean(needsFile || ca?.EnvironmentVariable || CaCertificateProviderInstance)
}

/**
 * Envoy forgets all keys when the set of providers changes. A Gateway that uses any provider therefore gets the others
 * too, so that one tenant's edit cannot cost another its keys.
 */
function providersOf(
  entries: ConfigEntrySource,
  names: readonly string[],
  config: IngressConfig,
): readonly JwtProvider[] {
  if (names.length === 0) return []
  const isShared = isKubernetesGateway(config)
  return [...entries.all('jwt-provider')]
    .filter((each) => names.includes(each.Name) || (isShared && !hasSigningKey(each)))
    .filter((each) => !isShared || !needsOwnPod(each))
    .sort((a, b) => (a.Name < b.Name ? -1 : 1))
}

export class GatewayChecksWatch {
  readonly #factory: WatchFactory
  readonly #checks = new Memo<GatewayChecks & { readonly upstreams: ReadonlyMap<string, ResolvedUpstream> }>()
  readonly #stored: StateWatch<{ readonly found: readonly JwtProvider[]; readonly denied: readonly string[] }>
  #providers: readonly JwtProvider[] = []
  #failing: readonly string[] = []

  constructor(factory: WatchFactory) {
    this.#factory = factory
    this.#stored = factory.stateWatch()
  }

  get(
    config: IngressConfig,
    clusters: readonly ResolvedCluster[],
  ): Pick<IngressConfig, 'JwtProviders' | 'FailingChecks'> {
    const checks = this.#checks.get([config], () => {
      const upstreams = new Map(config.Upstreams.map((each) => [each.ID, each]))
      return { ...listGatewayChecks(config.Listeners, upstreams), upstreams }
    })
    const { tokens, authorized, upstreams } = checks
    const names = jwtProviderNames(tokens).toSorted()
    const { datacenter, defaultAllow } = this.#factory.here
    const source = config.Service
    const { found, denied } = this.#stored.get([checks], (tx) => ({
      found: providersOf(configEntrySourceForReads(tx), names, config),
      denied: [...new Set(authorized.flatMap(({ ExternalAuth }) => ExternalAuth?.Target.Service || []))].filter(
        (destination) => {
          const { allowed, intention } = checkEnforcedIntention(tx, { source, destination, datacenter, defaultAllow })
          return !allowed && !intention?.Permissions?.length
        },
      ),
    }))
    this.#providers = reuseIfEqual(this.#providers, found)
    const causeOf = (auth: NonNullable<GatewayChecks['authorized'][number]['ExternalAuth']>) => {
      const { Service } = auth.Target
      const name = largestClusterOf(auth, auth, { upstreams })
      if (name === undefined) return 'its authorization service does not exist, or needs a ReferenceGrant'
      if (denied.includes(Service) || upstreams.get(auth.Upstream)?.IsDenied)
        return `no intention allows ${source} to call its authorization service ${Service}`
      const targets = clusters.find(({ Name }) => Name === name)?.Targets ?? []
      const isUp = targets.some(({ Pending, Endpoints }) => Pending || Endpoints.some(({ Healthy }) => Healthy))
      return isUp ? undefined : `its authorization service ${Service} has no healthy endpoint`
    }
    const warnings = new Set([
      ...names
        .filter((name) => !found.some(({ Name }) => Name === name))
        .map(
          (name) =>
            `the JWT provider ${JSON.stringify(name)} does not exist or needs a file that the gateway lacks, so its tokens are refused`,
        ),
      ...(tokens.some(({ Providers }) => !Providers?.length)
        ? [
            'a JWT requirement has no provider, or its route, RouteAuthFilter or GatewayPolicy is missing or invalid, so its requests fail',
          ]
        : []),
      ...authorized.flatMap(({ Route, Rule, ExternalAuth }) => {
        const cause = ExternalAuth && causeOf(ExternalAuth)
        return cause ? `the requests of rule ${Rule + 1} of ${Route} fail: ${cause}` : []
      }),
    ])
    this.#failing = reuseIfEqual(this.#failing, [...warnings].slice(0, MAX_WARNINGS))
    return {
      ...(found.length > 0 && { JwtProviders: this.#providers }),
      ...(warnings.size > 0 && { FailingChecks: this.#failing }),
    }
  }

  end(): void {
    this.#stored.end()
  }
}
