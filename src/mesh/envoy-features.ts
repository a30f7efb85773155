/**
 * Resolves an Envoy's version and node metadata into named options. No other file compares Envoy's version, except
 * with a user's `EnvoyVersion` constraint.
 */
import type { PodRule } from '#base'
import { BOOTSTRAP_ENVOY_VERSIONS, ENVOY_VERSIONS, isVersionAtLeast } from './envoy-versions.ts'

/** The environment variable with Envoy's memory limit in bytes, for the command that writes its bootstrap. */
export const ENVOY_MEMORY_LIMIT_VARIABLE = 'HANSE_ENVOY_MEMORY_LIMIT'

/** The facts that an Envoy reports in its xDS node. */
export interface EnvoyBuild {
  /** Envoy's version, such as `1.40.0`; empty if unknown. */
  readonly version: string
  /** Envoy's TLS library, such as `BoringSSL`. */
  readonly tls?: string
  /** Whether Envoy has the extensions that log denials, and its bootstrap adds credentials to access log streams. */
  readonly reports?: boolean
  /**
   * Whether Envoy's bootstrap enables internal listeners, and asks for listeners that configuration changes leave
   * intact. Hanse's bootstrap does. An Envoy that Consul started keeps its listeners, and so its connections.
   */
  readonly stableListeners?: boolean
  /** Whether Envoy was built without the filters that hold health checks. */
  readonly lacksHoldFilters?: boolean
  /** The lowest version of Linux that Envoy may be running on, such as `6.8`. Unset for other and unknown systems. */
  readonly linux?: string
  /** Whether Envoy's pod or host has no IPv4 address. */
  readonly ipv6Only?: boolean
  /** Whether the bootstrap has an overload manager for a memory limit. */
  readonly memoryLimit?: boolean
  /** The optional packet rules that the pod's init container has installed. */
  readonly podRules?: readonly PodRule[]
}

const oldestMinorOf = (versions: readonly string[]) => versions.at(-1)!.split('.', 2).map(Number)
const OLDEST_MINOR_VERSION = oldestMinorOf(ENVOY_VERSIONS)
const OLDEST_FOR_BOOTSTRAP = oldestMinorOf(BOOTSTRAP_ENVOY_VERSIONS)

/** Returns the options of an Envoy. An unknown version counts as older than all others, unless an option says otherwise. */
export function resolveEnvoyFeatures(build: EnvoyBuild) {
  const { version, tls, linux, reports = false, stableListeners = false, ipv6Only = false, podRules = [] } = build
  const since = (...first: number[]) => isVersionAtLeast(version, first)
  const hasHashableString = since(1, 38)
  return {
    /** For messages, and for users' `EnvoyVersion` constraints. */
    version,
    /** Whether Hanse may start this version. Servers also serve older ones. */
    acceptsBootstrap: since(...OLDEST_FOR_BOOTSTRAP),
    /** Whether the bootstrap can make a TCP proxy deliver the bytes before a reset. 1.41 has no runtime guard for that. */
    flushesBeforeReset: !since(1, 41),
    /** Why operators must upgrade this Envoy. Empty if it is supported, or reports no version. */
    unsupportedReason:
      version === '' || since(...OLDEST_MINOR_VERSION)
        ? ''
        : `Envoy ${version} is older than ${OLDEST_MINOR_VERSION.join('.')}, and may reject or ignore intentions and certificates`,
    /** A new deny closes only the denied caller's connections. A sidecar's escape hatches can still rule that out. */
    lanes: stableListeners && hasHashableString,
    /** The health checks of lanes are long polls. */
    holdsChecks: stableListeners && hasHashableString && !build.lacksHoldFilters,
    /** A sidecar connects to its application from each caller's IP. Callers with mTLS need lanes for that. */
    preservesCallerIP: stableListeners && hasHashableString && podRules.includes('preserve-caller-ip'),
    /** Whether the version alone rules that out. */
    isTooOldForCallerIP: version !== '' && !hasHashableString,
    /** The pod's kernel refuses connections to the addresses that Envoy names. */
    refusesUnavailable: podRules.includes('refuse-unavailable'),

    /** Listeners have constant fields, select named filter chains by a matcher, and retain replaced chains. */
    retainsChains: stableListeners,
    /** Pod IPs can move to ECDS tables, which needs CEL in format strings, and retained chains for open connections. */
    addressTables: stableListeners && since(1, 36),
    /** Egress control can report TLS server names. Otherwise it reports only addresses. */
    readsServerNames: stableListeners,
    /** A terminating gateway can connect to the IP that an application dialed. */
    dialsCallersAddress: stableListeners && since(1, 36),
    /** A terminating gateway can refuse the addresses to which a host name resolves. */
    filtersResolvedAddresses: stableListeners && since(1, 40),
    /** Listeners and routes get their hop's timeouts, keepalives and other settings for clients. */
    clientSettings: stableListeners,
    /** The clusters behind inbound TCP ports get their hop's settings, as all other clusters do. */
    inboundTcpSettings: stableListeners,
    /** A caller can balance over the instances behind remote mesh gateways, through an internal listener. */
    remoteInstances: stableListeners,
    /** Inbound routes take part in the graceful shutdown of a pod. */
    gracefulTermination: stableListeners,
    /** A sidecar marks refused requests, which needs CEL in format strings, and TCP proxies pause between attempts. */
    retryListeners: stableListeners && since(1, 36),
    /** The JWT filter is in ECDS, keeps its keys and forwards tokens, and a request that lacks one gets status 401. */
    completesTokenChecks: stableListeners,
    /** A sidecar can admit plaintext, for audit mode and port exceptions. */
    plaintextPorts: stableListeners,
    /** Ingress and API gateways detect the client's address, also without a `ClientAddress` setting. */
    detectsClientAddress: stableListeners,
    /** A sidecar leaves 127.0.0.1 as its source unasked. A takeover must not change whom an application trusts. */
    avoidsLoopbackSource: stableListeners,
    /** A mesh gateway's filter chains depend neither on the local servers nor on whether it advertises instance SNIs. */
    constantGatewayChains: stableListeners,
    /** The OpenTelemetry logger gets the successors of `common_config`. That change needs retained chains. */
    flatOtelConfig: stableListeners && since(1, 37),
    /** The `ext_authz` filter has its allowed request headers at its top level. That change needs retained chains. */
    movesAuthzHeaders: stableListeners,
    /** Wasm's allowed capabilities move from the plugin to its VM. An earlier Envoy would then allow all of them. */
    restrictsWasmVm: stableListeners && since(1, 40),

    /** The local rate limit filter keeps a bucket for each caller or address. */
    keyedRateLimits: since(1, 36),
    /** A route's response headers can have CEL in their values. */
    celHeaders: since(1, 36),
    /** A mesh gateway can forward an instance SNI to its service. */
    acceptsInstanceSni: since(1, 36),
    /** A mesh gateway selects the instance that an SNI names, instead of any healthy instance. */
    selectsInstances: hasHashableString,
    /** Envoy accepts X25519MLKEM768. Other versions, and FIPS builds, may reject every resource that names it. */
    hybridKeyExchange: tls === 'BoringSSL' && since(1, 36, 2),
    /** A cluster keeps the TLS sessions of each SNI apart. Earlier versions offer any session to any endpoint. */
    cachesSessionsBySni: since(1, 40),
    /** Network filters can read the client certificate, such as its issuer, after the TLS handshake. */
    handshakeFilters: since(1, 37),
    /** The Lua filter can drain a connection, which moves HTTP clients off a retained filter chain. */
    gracefulReconnect: since(1, 37),
    /** A span's tag can be a format string. */
    formatsSpanTags: since(1, 38),
    /** The size of one HTTP/2 header and the rate of cancelled streams have limits that can be set. */
    http2Limits: since(1, 40),
    /** Envoy's HTTP/2 codec is nghttp2 instead of oghttp2. */
    defaultsToNghttp2: since(1, 37),
    /** On CPUs with memory protection keys, earlier versions crash when they load their first Wasm module at runtime. */
    wasm: since(1, 39),
    /**
     * Envoy survives missing files in a `watched_directory`, which is also assumed of an unknown version. Envoy 1.36
     * sets the watch's callback only after it has read the files. If that fails, the directory's next change crashes it.
     */
    watchedDirectory: version === '' || since(1, 40),

    /** Envoy sends access logs of denied calls to the server. */
    denialLogs: reports,
    /** Clusters look up IPv6 addresses in DNS. */
    ipv6Lookups: ipv6Only,
    /** Envoy buffers less of each stream. */
    hasMemoryLimit: build.memoryLimit === true,
    /** The kernel knows Linux's numbers for socket options. */
    linuxSocketOptions: Boolean(linux),
    /** Envoy can bind any address in 127.0.0.0/8. Only Hanse's bootstrap shows that a system is not Linux. */
    hasLoopbackRange: Boolean(linux) || !stableListeners,
    /** The kernel has IP_BIND_ADDRESS_NO_PORT. */
    choosesPortsLate: isVersionAtLeast(linux ?? '', [4, 2]),
    /** The kernel has TCP_RTO_MAX_MS. */
    capsRetransmissionInterval: isVersionAtLeast(linux ?? '', [6, 15]),
  } as const
}
/** The options of an Envoy. They must not identify the proxy, because only Envoys with equal options share resources. */
export type EnvoyFeatures = ReturnType<typeof resolveEnvoyFeatures>

/** A supported combination of an Envoy release and a bootstrap. */
export interface EnvoyProfile {
  /** Such as `1.40` or `1.36-from-consul`. */
  readonly name: string
  /** It leaves out the facts of the host, which combine with every profile. */
  readonly build: Required<Pick<EnvoyBuild, 'version' | 'tls' | 'reports' | 'stableListeners'>>
}

const profileOf = (version: string, stableListeners: boolean): EnvoyProfile => ({
  name: `${version.split('.', 2).join('.')}${stableListeners ? '' : '-from-consul'}`,
  build: { version, tls: 'BoringSSL', reports: true, stableListeners },
})

/** The versions with Hanse's bootstrap, newest first, and then those with Consul's. */
export const ENVOY_PROFILES: readonly EnvoyProfile[] = [
  // The oldest stands for the running Envoys without lanes that 0.6.0 started.
  ...[...BOOTSTRAP_ENVOY_VERSIONS, ENVOY_VERSIONS.at(-1)!].map((version) => profileOf(version, true)),
  ...ENVOY_VERSIONS.map((version) => profileOf(version, false)),
]
