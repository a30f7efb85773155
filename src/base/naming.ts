/**
 * Resolves a release's naming mode into named options. No other file compares a naming mode.
 */
import { resolveForeignDefaults } from './defaults.ts'

/** Which names services have: flat (`api`), qualified with their Kubernetes namespace (`shop_api`), or both. */
export interface NamingOptions {
  readonly hasFlatNames: boolean
  readonly hasQualifiedNames: boolean
  /** Whether services and config entries exist under both names. */
  readonly isMigrating: boolean
  readonly callsUseFlatNames: boolean
}

/** `prepare` and `switch` are the steps of a migration from `flat` to `qualified`. */
export const NAMING_MODES = {
  flat: { hasFlatNames: true, hasQualifiedNames: false, isMigrating: false, callsUseFlatNames: true },
  prepare: { hasFlatNames: true, hasQualifiedNames: true, isMigrating: true, callsUseFlatNames: true },
  switch: { hasFlatNames: true, hasQualifiedNames: true, isMigrating: true, callsUseFlatNames: false },
  qualified: { hasFlatNames: false, hasQualifiedNames: true, isMigrating: false, callsUseFlatNames: false },
} as const satisfies Record<string, NamingOptions>
/** The name of a naming mode. */
export type NamingMode = keyof typeof NAMING_MODES

/** The naming mode as the chart renders it, after it has applied the generation. */
export interface NamingSettings {
  readonly qualifiedNames: boolean
  readonly nameMigration: string
}

/** Returns the options of a release's naming mode. */
export function resolveNaming({ qualifiedNames, nameMigration }: NamingSettings): NamingOptions {
  if (!qualifiedNames) return NAMING_MODES.flat
  return NAMING_MODES[nameMigration === 'prepare' || nameMigration === 'switch' ? nameMigration : 'qualified']
}

/**
 * Returns how the mesh treats pods and Services, for a release's settings or for those that a pod was injected with.
 * A generation that this version lacks counts as the newest, so that pods stay registered after a rollback.
 */
export function resolveWorkloadOptions(settings: { readonly defaults: string; readonly qualifiedNames: boolean }) {
  const { defaults, qualifiedNames } = settings
  const isRaised = true as boolean
  const isImproved = qualifiedNames || isRaised
  const generation = resolveForeignDefaults(defaults)
  return {
    /** The pod's services have qualified names, and the pod logs in with a pod-bound token. */
    hasQualifiedNames: qualifiedNames,
    /** The injector derives the pod's identity from the pod itself, and its sidecar decides calls per pod port. */
    hasFixedIdentity: qualifiedNames && isRaised,
    /** One Envoy serves all of a pod's services. With flat names, each service has its own token and Envoy. */
    sharesSidecar: qualifiedNames,
    /** A namespace's `connect-inject` label has an effect, regardless of the Helm value. */
    honorsNamespaceLabel: qualifiedNames,
    /** Envoy starts before the pod's own init containers, regardless of the Helm value. */
    startsSidecarFirst: qualifiedNames,
    /** The path in a pod's `prometheus.io` annotations needs no mTLS. */
    exposesMetrics: isImproved,
    /** An `httpGet` preStop hook needs no mTLS. */
    exposesPreStop: isImproved,
    /** Mesh gateways omit the deprecated stats tags. */
    hasFastGatewayStatsTags: isImproved,
    /**
     * The sidecar registers a list of additional proxies. Servers then open all of its ports in permissive mode, omit
     * its deprecated stats tags, and defer the creation of its clusters.
     */
    hasSharedListener: isImproved,
    /** The injector sets `connect-service-port`, which makes Envoy reach the application on loopback. */
    recordsDefaultPort: !isImproved,
    /** Sidecars learn load balancer addresses and all container ports, and enforce `internalTrafficPolicy`. */
    publishesAllAddresses: isRaised,
    /** A Service port without `appProtocol` takes its protocol from its name. */
    readsPortNames: qualifiedNames && isRaised,
    /** A pod's annotations override these four. */
    avoidsLoopbackSource: generation.avoidsLoopbackSource,
    preservesCallerIP: generation.preservesCallerIP,
    refusesUnavailableServices: generation.refusesUnavailableServices,
    identityFromOwner: generation.identityFromOwner,
    fitsQuotas: generation.fitsQuotas,
    /** A sidecar's bootstrap gets its memory limit. */
    passesMemoryLimit: generation.separatesSlowStreams,
    keepsGuaranteedPods: generation.keepsGuaranteedPods,
    honorsDnsRedirection: generation.honorsDnsRedirection,
    /** Selects the rule that `hanse k8s dns` writes. */
    fastStaleDns: generation.fastStaleDns,
    /** Options for services with flat names. Services with qualified names always behave this way. */
    flatNames: {
      /** Envoy reaches the application at the pod IP, instead of trying loopback first. */
      forwardToPodIP: false as boolean,
      /** A Service's `publishNotReadyAddresses` has an effect. */
      publishNotReadyPods: isRaised,
      /** A call to a ClusterIP port that the Service does not define fails, instead of reaching the main port. */
      rejectUnknownPorts: isRaised,
    },
  } as const
}
/** How the mesh treats pods and Services. */
export type WorkloadOptions = ReturnType<typeof resolveWorkloadOptions>
