/**
 * The keys in a pod's catalog registrations that the Kubernetes controller writes and the servers read. pod-facts.ts
 * has those that describe the pod in `Proxy.Config`.
 */

/** Service meta key with the pod's host name, if the pod can be called individually. */
export const POD_HOSTNAME_META_KEY = 'k8s-hostname'
/** Service meta key with the pod's namespace. */
export const POD_NAMESPACE_META_KEY = 'k8s-namespace'
/** Service meta key with a hash of the registration, used to detect whether an update is needed. */
export const POD_CONTENT_HASH_META_KEY = 'hanse-content'
/** Service meta key with the pod's UID. */
export const POD_UID_META_KEY = 'pod-uid'
/** Service meta key of the gateway pods that the controller has registered, and may deregister. Most lack a UID. */
export const GATEWAY_POD_META_KEY = 'hanse-kubernetes'
/**
 * `Proxy.Config` key that enables faster stats tag extraction in a gateway's Envoy, as used by the sidecars of pods
 * with namespace-qualified service names.
 */
export const FAST_STATS_TAGS_CONFIG_KEY = 'envoy_fast_stats_tags'
/** `Proxy.Config` key that limits Envoy to a short list of statistics. */
export const SHORT_STATS_CONFIG_KEY = 'envoy_short_stats'
/** `Proxy.Config` key that, if false, gives Envoy's xDS stream and traffic reports separate connections. */
export const SHARED_CONNECTION_CONFIG_KEY = 'envoy_shared_server_connection'
/** `Proxy.Config` key that, if false, keeps egress control from reading TLS server names. */
export const SERVER_NAMES_CONFIG_KEY = 'envoy_reads_server_names'
/** `Proxy.Config` key for whether `x-forwarded-client-cert` includes the caller's certificates. */
export const XFCC_CERTIFICATES_CONFIG_KEY = 'xfcc_certificates'
/** `Proxy.Config` key that, when false, disables traffic reports in Envoy's bootstrap configuration. */
export const TRAFFIC_REPORTS_CONFIG_KEY = 'envoy_traffic_reports'

/** The `managed-by` meta value of the registrations that the controller writes for pods. */
export const POD_MANAGED_BY_META_VALUE = 'consul-k8s-endpoints-controller'
/** The catalog node of a pod is named after its Kubernetes node, with this suffix. */
export const VIRTUAL_NODE_NAME_SUFFIX = '-virtual'
/** The tagged addresses with a Service's ClusterIP and, in a dual-stack cluster, its second ClusterIP. */
export const CLUSTER_IP_TAGS = ['virtual', 'dual_stack_virtual'] as const
/** The `Notes` of the critical check of an instance whose sidecar does not serve it yet. */
export const JOINING_CHECK_NOTES = 'joining'
/** The `Notes` of the passing check of a pending pod, whose Service has `publishNotReadyAddresses`. */
export const STARTING_CHECK_NOTES = 'starting'
/** The `Notes` of the critical check of a standby instance, which is no failure. */
export const STANDBY_CHECK_NOTES = 'standby'
