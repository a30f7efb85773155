/**
 * Sidecar injection settings from the Helm chart: which pods are injected, and how.
 */
import { any, bool, type Infer, int, list, string, struct } from '#codec'

/** The `connectInject` Helm values, plus the release's images and addresses. */
export const InjectionSettings = struct('InjectionSettings', {
  enabled: bool,
  /** The cluster's name within its datacenter, copied from the controller's settings. */
  cluster: string,
  /** Whether pods without the `connect-inject` annotation are injected. */
  byDefault: bool,
  /** Whether the namespace label `connect-inject` overrides `byDefault`. Implied by `qualifiedNames`. */
  namespaceLabel: bool,
  /** Namespaces whose pods may be injected; `*` matches all. */
  allowNamespaces: list(string),
  /** Namespaces whose pods are never injected. Takes precedence over `allowNamespaces`. */
  denyNamespaces: list(string),
  /** `global.enableConsulNamespaces`: whether service names are qualified with their Kubernetes namespace. */
  qualifiedNames: bool,
  /**
   * The step of the migration from flat to qualified names: `prepare`, `switch`, or empty outside a migration. In both
   * steps, services and config entries exist under both names. Callers use the flat names in `prepare`.
   */
  nameMigration: string,
  /** Whether pods are registered with their node's locality, and `trafficDistribution` applies. */
  zoneAwareRouting: bool,
  /** Whether namespaces may use the audit label, and PortException resources. */
  allowAuditMode: bool,
  allowPortExceptions: bool,
  transparentProxy: bool,
  overwriteProbes: bool,
  redirectIPv6: bool,
  dnsRedirection: struct('DnsRedirection', {
    /** `dns.enableRedirection` */
    byDefault: bool,
    /** The domains of mesh names; empty if the release cannot redirect DNS. */
    domains: list(string),
  }),
  /** The CIDRs in which sidecars route the `externalIPs` of Services. */
  externalIPRanges: list(string),
  /**
   * Port of the per-node redirector, which installs the pods' traffic redirection rules; 0 if each pod's init container
   * installs them.
   */
  redirectorPort: int,
  /** Whether the cluster supports native sidecars (Kubernetes 1.29 and later). */
  nativeSidecars: bool,
  /** Whether Envoy starts before the pod's own init containers. Implied by `qualifiedNames`. */
  sidecarFirst: bool,
  /** Whether the UIDs of the injected containers come from the range that OpenShift assigns to the namespace. */
  openshift: bool,
  /**
   * The preStop delay of application containers, which gives downstream services time to stop sending requests; 0 if
   * the cluster does not support the preStop `sleep` action.
   */
  drainSeconds: int,
  /** The Hanse image and the Envoy image. */
  image: string,
  envoyImage: string,
  imagePullPolicy: string,
  /** Names of the pull secrets that are added to injected pods. */
  imagePullSecrets: list(string),
  /** Default number of Envoy worker threads. */
  concurrency: int,
  /** The Kubernetes `resources` of the init container and of the sidecar. */
  initResources: any,
  sidecarResources: any,
  metrics: struct('InjectedMetrics', {
    ...{ enabled: bool, scrapePort: int, scrapePath: string },
    /** Whether application metrics are merged into the sidecar's metrics. */
    merged: bool,
    /** Whether `enabled` comes from a default or from the chart's monitors, and not from the user. */
    isImplied: bool,
  }),
})
export type InjectionSettings = Infer<typeof InjectionSettings>
