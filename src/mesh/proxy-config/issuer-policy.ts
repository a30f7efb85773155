/**
 * Applies the federation's issuer policy to a proxy config.
 *
 * For each revoked datacenter, a deny rule is added and the datacenter's endpoints are removed. This needs no special
 * support in the data plane, and a new deny rule also closes open connections. A built-in sidecar that predates
 * `Sources[].Datacenter` gets the rule without its datacenter (schema.ts), and so denies every caller.
 */
import { ObjectIdentityMemo } from '#base'
import { Intention } from '#codec'
import { deepFreeze } from '../entries/deep-freeze.ts'
import { mapInboundRules } from './inbound-policies.ts'
import { buildIntentionRules } from './intention-rules.ts'
import type { ProxyConfig } from './proxy-config.ts'
import type {
  InboundService,
  IntentionRule,
  ProxyIssuerPolicy,
  ResolvedCluster,
  ResolvedTarget,
  SidecarConfig,
} from './types.ts'

/** Higher than the precedence of any intention. */
const REVOCATION_PRECEDENCE = 1_000

/** Whether the policy allows certificates from this datacenter at all. */
const isTrustedDatacenter = (policy: ProxyIssuerPolicy, datacenter: string): boolean =>
  !policy.RevokedDatacenters.includes(datacenter.toLowerCase()) &&
  (!policy.Enforced || policy.Issuers.some(({ Datacenter }) => Datacenter === datacenter.toLowerCase()))

// The results are memoized, because the xDS server recognizes the unchanged parts of a config by object identity.
const withRules = new ObjectIdentityMemo<unknown>()
const services = new ObjectIdentityMemo<SidecarConfig['Services']>()
const clusterLists = new ObjectIdentityMemo<readonly ResolvedCluster[]>()
const clusters = new ObjectIdentityMemo<ResolvedCluster>()

/** Applies the issuer policy to a proxy config. Returns the config unchanged if there is no policy. */
export function withIssuerPolicy(config: ProxyConfig, IssuerPolicy: ProxyIssuerPolicy | null): ProxyConfig {
  if (IssuerPolicy === null) return config
  if (config.Kind === 'mesh-gateway') {
    if (config.Tunnel) return { ...config, Tunnel: { ...config.Tunnel, IssuerPolicy } }
    const { RevokedDatacenters } = IssuerPolicy
    const OtherDatacenters = config.OtherDatacenters.filter(
      ({ Name }) => !RevokedDatacenters.includes(Name.toLowerCase()),
    )
    return { ...config, OtherDatacenters, RevokedDatacenters }
  }
  const denying = <T extends HasRules>(inbound: T) => withRevocationRules(inbound, config.TrustDomain, IssuerPolicy)
  if (config.Kind === 'terminating-gateway') return { ...config, IssuerPolicy, Services: config.Services.map(denying) }
  const Clusters = clusterLists.get([config.Clusters, IssuerPolicy], () =>
    config.Clusters.map((cluster) => withTrustedEndpoints(cluster, IssuerPolicy)),
  )
  if (config.Kind !== 'connect-proxy') return { ...config, IssuerPolicy, Clusters }
  const guarded = (service: InboundService) => mapInboundRules(service, denying)
  const [first, ...others] = config.Services
  const Services = services.get([config.Services, IssuerPolicy], () => [guarded(first), ...others.map(guarded)])
  return { ...config, IssuerPolicy, Clusters, Services }
}

interface HasRules {
  readonly Rules: readonly IntentionRule[]
}

function withRevocationRules<T extends HasRules>(inbound: T, trustDomain: string, policy: ProxyIssuerPolicy): T {
  if (policy.RevokedDatacenters.length === 0) return inbound
  // The cast is safe: the memo's key includes `inbound`, which determines the type.
  return withRules.get([inbound, policy], () => {
    const denials = policy.RevokedDatacenters.map((SourceDatacenter) =>
      Intention.of({ SourceName: '*', SourceDatacenter, Action: 'deny', Precedence: REVOCATION_PRECEDENCE }),
    )
    return deepFreeze({ ...inbound, Rules: [...buildIntentionRules(trustDomain, denials), ...inbound.Rules] })
  }) as T
}

/**
 * Removes the endpoints of targets in untrusted datacenters. TLS handshakes with those endpoints would fail, so
 * removing them makes traffic fail over immediately. A peer is verified by its own roots.
 */
function withTrustedEndpoints(cluster: ResolvedCluster, policy: ProxyIssuerPolicy): ResolvedCluster {
  const isTrusted = ({ Datacenter, Peer }: ResolvedTarget) => !!Peer || isTrustedDatacenter(policy, Datacenter)
  if (cluster.Targets.every(isTrusted)) return cluster
  return clusters.get([cluster, policy], () => {
    const emptied = ({ Tiers: _, ...target }: ResolvedTarget) => ({ ...target, Endpoints: [], Pending: false })
    const Targets = cluster.Targets.map((each) => (isTrusted(each) ? each : emptied(each)))
    return deepFreeze({ ...cluster, Targets })
  })
}
