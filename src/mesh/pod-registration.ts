/**
 * The keys in a pod's catalog registrations that the Kubernetes controller writes and the servers read.
 */

/** Service meta key with the pod's host name, if the pod can be called individually. */
export const POD_HOSTNAME_META_KEY = 'k8s-hostname'
/** Service meta key with the pod's namespace. */
export const POD_NAMESPACE_META_KEY = 'k8s-namespace'
/** Service meta key with the pod's UID. */
export const POD_UID_META_KEY = 'pod-uid'
/**
 * `Proxy.Config` key with the IDs of additional sidecar registrations on the same node. The same Envoy serves their
 * inbound traffic on the same port, each with its own certificate and intentions.
 */
export const ADDITIONAL_PROXIES_CONFIG_KEY = 'additional_proxy_ids'
/**
 * `Proxy.Config` key that is true during a migration to qualified names. The sidecar's open connections then outlive the
 * names under which they opened.
 */
export const NAME_MIGRATION_CONFIG_KEY = 'name_migration'
/**
 * `Proxy.Config` key that enables faster stats tag extraction in a gateway's Envoy, as used by the sidecars of pods
 * with namespace-qualified service names.
 */
export const FAST_STATS_TAGS_CONFIG_KEY = 'envoy_fast_stats_tags'
/** `Proxy.Config` key that limits Envoy to a short list of statistics. */
export const SHORT_STATS_CONFIG_KEY = 'envoy_short_stats'
/** `Proxy.Config` key that lets Envoy's xDS stream and traffic reports share a connection. */
export const SHARED_CONNECTION_CONFIG_KEY = 'envoy_shared_server_connection'
/** `Proxy.Config` key for whether `x-forwarded-client-cert` includes the caller's certificates. */
export const XFCC_CERTIFICATES_CONFIG_KEY = 'xfcc_certificates'
/** `Proxy.Config` key that, when false, disables traffic reports in Envoy's bootstrap configuration. */
export const TRAFFIC_REPORTS_CONFIG_KEY = 'envoy_traffic_reports'
/**
 * `Proxy.Config` key with a fallback address for the application, used if connections to `LocalServiceAddress` are
 * refused.
 */
export const LOCAL_FALLBACK_ADDRESS_CONFIG_KEY = 'local_fallback_address'
/**
 * `Proxy.Config` key that makes a transparent proxy's calls to its own service bypass the mesh. It is set for pods that
 * have an unqualified (flat) service name and excluded inbound ports, because replicas call each other on those ports
 * in plaintext.
 */
export const BYPASS_OWN_SERVICE_CONFIG_KEY = 'bypass_own_service'
/** `Proxy.Config` key with the comma-separated ports that a pod does not redirect to its sidecar. */
export const EXCLUDED_PORTS_CONFIG_KEY = 'excluded_inbound_ports'
/** `Proxy.Config` key that is true if the service represents a headless Kubernetes Service. */
export const HEADLESS_SERVICE_CONFIG_KEY = 'headless_service'
/** `Proxy.Config` key that is true if the service is the pod's fixed identity. The sidecar then decides calls per port. */
export const FIXED_IDENTITY_CONFIG_KEY = 'fixed_identity'
/** `Proxy.Config` key that is true for every service of such a pod. */
export const SHARED_INTENTIONS_CONFIG_KEY = 'shared_intentions'
/** `Proxy.Config` key with the `IdentityScope` of a fixed identity. The default is `service`. */
export const IDENTITY_SCOPE_CONFIG_KEY = 'identity_scope'
/** `Proxy.Config` key that is true if the pod is prepared for a Service that does not select it, and so is no endpoint. */
export const STANDBY_CONFIG_KEY = 'standby'
/** `Proxy.Config` key with the names under which a running pod has called before a Service changed its identity. */
export const EARLIER_IDENTITIES_CONFIG_KEY = 'earlier_identities'
/** `Proxy.Config` key with the earlier identities whose restrictions still apply to the calls to the pod. */
export const EARLIER_DESTINATIONS_CONFIG_KEY = 'earlier_destinations'

/** The `managed-by` meta value of the registrations that the controller writes for pods. */
export const POD_MANAGED_BY_META_VALUE = 'consul-k8s-endpoints-controller'
/** The catalog node of a pod is named after its Kubernetes node, with this suffix. */
export const VIRTUAL_NODE_NAME_SUFFIX = '-virtual'
/** The tagged addresses with a Service's ClusterIP and, in a dual-stack cluster, its second ClusterIP. */
export const CLUSTER_IP_TAGS = ['virtual', 'dual_stack_virtual'] as const
/** The `Notes` of the critical check of an instance whose sidecar does not serve it yet. */
export const JOINING_CHECK_NOTES = 'joining'
/** The `Notes` of the critical check of a standby instance, which is no failure. */
export const STANDBY_CHECK_NOTES = 'standby'
