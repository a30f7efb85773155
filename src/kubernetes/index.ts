/**
 * kubernetes/: runs a datacenter in a Kubernetes cluster. The controller reconciles keys, certificates, ACLs, config
 * entries and the federation secret, and talks to the servers only through their HTTP API.
 */

export { type HelmReleaseRef, type HelmValues, isHelmValues } from './api/helm-release.ts'
export { createInClusterClient, SERVICE_ACCOUNT_FOLDER } from './api/in-cluster.ts'
export { KubeApi, type KubeObject, type KubeResourceType } from './api/kube-api.ts'
export { allSecretNames, managementTokenSecretRef, secretNames } from './api/object-names.ts'
export {
  decodeSecretValue,
  encodeSecretData,
  isPodReady,
  type Lease,
  NON_HELM_SECRETS_SELECTOR,
  type Pod,
  type Secret,
  type Service,
  VALIDATING_WEBHOOKS,
} from './api/resources.ts'
export { egressModeOf, findEgressLabelProblem, isAudited } from './audit/policy-plan.ts'
export { accessAuthMethod, accessServiceAccount } from './controller/acl/access-roles.ts'
export { RECOVERY_AUTH_METHOD } from './controller/acl/acl-objects.ts'
export { createReleaseReviewer, GUARDED_REQUESTS } from './controller/admission/release-review.ts'
export { runController } from './controller/controller.ts'
export { ConfigEntryOwnership, FINALIZER, hasFinalizer } from './controller/entries/entry-claims.ts'
export { isLeftBehind } from './controller/entries/entry-copies.ts'
export { type EndpointPod, IntentionCoverage, surveySidecars } from './controller/entries/intention-coverage.ts'
export { parseEventMessage } from './controller/events.ts'
export {
  expectedFederationSettings,
  findReceivedSecretProblems,
  parseFederationKubeSecret,
  probePrimaryTls,
} from './controller/federation/received-secret.ts'
export {
  FederationMembersReply,
  hasFederationManagedServerCA,
  readFederationMembers,
} from './controller/federation/trust-api.ts'
export { LEASE_DURATION_SECONDS } from './controller/leader.ts'
export { currentTermOf } from './controller/lease-terms.ts'
export { readPeering } from './controller/peering/peering-api.ts'
export { reservedServiceNames } from './controller/pod-release.ts'
export { ACLS_BOOTSTRAPPED_ANNOTATION } from './controller/readiness.ts'
export {
  ignoredValuesIn,
  lowMemoryLimitsIn,
  releaseRecordName,
} from './controller/release-record.ts'
export { MESSAGE_DEDUP_WINDOW_MS } from './controller/repeat-filter.ts'
export { checkOwnServerCertificate } from './controller/secrets/own-certificate.ts'
export {
  generatedSecretNames,
  isLegacyGeneratedSecret,
  isManagedByRelease,
  releaseFieldManager,
} from './controller/secrets/secret-ownership.ts'
export { MANAGED_BY_LABELS } from './controller/secrets/secrets.ts'
export { GRPC_PORT } from './controller/servers.ts'
export {
  type ConfigMap,
  ControllerSettings,
  type EdgeGateway,
  hasCaKey,
  hasExternalServers,
  isInstalledAsSecondary,
  isOutboundOnly,
  joinsByInvitation,
  meetsFederationPrerequisites,
  parseConfigMapSettings,
  readControllerSettings,
  type SecretKeyRef,
} from './controller/settings.ts'
export {
  crdManifest,
  gatewayJwtManifests,
  peeringManifests,
  portExceptionManifest,
} from './definitions/crd-manifests.ts'
export {
  CONSUL_API_GROUP,
  CUSTOM_RESOURCE_KINDS,
  type CustomResourceKind,
  type CustomResourceObject,
  SCOPE_ANNOTATION,
} from './definitions/custom-resources.ts'
export { buildDesiredConfigEntries } from './definitions/desired-entries.ts'
export { findRequiredMigrationEdits, type NameMigrationInputs } from './definitions/migration-edits.ts'
export { meshServiceName, serviceNamingFromSettings } from './definitions/naming.ts'
export {
  PEERING_ACCEPTORS,
  PEERING_DIALERS,
  PEERING_KINDS,
  PEERING_VERSION_ANNOTATION,
  type PeeringResource,
  peeringVersionOf,
} from './definitions/peering-resources.ts'
export {
  AUDIT_LABEL,
  BYPASS_CONDITION,
  exceptedPorts,
  PORT_EXCEPTIONS,
  type PortException,
  portExceptionFor,
} from './definitions/port-exceptions.ts'
export { destinationResourceFor, gatewayResourceFor } from './definitions/suggested-destinations.ts'
export {
  type ClusterIntentions,
  datacenterManagingEntry,
  renderResourcesAsYaml,
  suggestIntentionResources,
  unreadResourceWarning,
} from './definitions/suggested-resources.ts'
export { DNS_REDIRECTION_HINT, kubernetesError, LOCAL_CA_HINT } from './errors.ts'
export { claimOf, IDENTITY_NAMESPACE } from './external/cluster-claim.ts'
export { detachCluster, detachUnlessCopy } from './external/detach.ts'
export { detachAfterUninstall } from './external/detach-hook.ts'
export { withDirectClient } from './external/direct-client.ts'
export {
  type NetworkNode,
  type NetworkPod,
  surveyPodNetwork,
  UNFINISHED_PODS_SELECTOR,
} from './external/pod-network.ts'
export { findRefusals } from './external/refusals.ts'
export { isLookupEntry } from './external/server-hosts.ts'
export {
  findOtherOwningHelmRelease,
  type GatewayClassObject,
  isGatewayClassOfRelease,
} from './gateway-api/class-owner.ts'
export { deriveGatewayWorkloadNames } from './gateway-api/gateway-names.ts'
export { GATEWAY_POLICIES, ROUTE_AUTH_FILTERS } from './gateway-api/jwt-policies.ts'
export {
  type Condition,
  createCondition,
  FIELDS_SUPPORTED_CONDITION,
  GATEWAY_API_GROUP,
  type Gateway,
  type GatewayClass,
  matchesLabelSelector,
  WILDCARD_FALLBACK_CONDITION,
} from './gateway-api/objects.ts'
export { type Route, routeResource } from './gateway-api/route-objects.ts'
export { GATEWAY_CONTROLLER_NAME } from './gateway-api/statuses.ts'
export {
  type InjectionContext,
  inject,
  isSelectedForInjection,
  NO_SERVERS,
  podTemplateOf,
  type Workload,
  wouldInjectIfNamespaceLabeled,
} from './injection/admission.ts'
export { annotationWarnings, ignoredAnnotationMessage } from './injection/annotation-warnings.ts'
export {
  ANNOTATION_PREFIX,
  AnnotationReader,
  CONNECT_INJECT_KEY,
  INJECTED_METADATA_KEYS,
  INJECTED_PODS_SELECTOR,
  INJECTED_STATUS,
  isTrueString,
} from './injection/annotations.ts'
export {
  asksForDnsRedirection,
  CONSUL_DNS,
  hasOutdatedDnsRedirection,
  whyDnsRedirectionIsIgnored,
} from './injection/dns-redirection.ts'
export { CONTAINER_SIZES, chargeOf, containersOf } from './injection/injected-resources.ts'
export { InjectionSettings } from './injection/injection-settings.ts'
export {
  IDENTITY_FROM_OWNER,
  indexJobs,
  type Job,
  ownerOfJob,
  usesJobOwner,
  withJobOwner,
} from './injection/job-owner.ts'
export {
  asAdmitted,
  derivePodIdentity,
  isIdentityVariable,
  type OwnedPod,
  ROLLOUT_HASH_LABEL,
  recordedIdentityOf,
  recordsIdentity,
  serviceAccountNameOf,
  workloadNameOf,
  workloadOwnerOf,
} from './injection/pod-identity.ts'
export { parsePrometheusAnnotations } from './injection/pod-metrics.ts'
export { type PodMeshOptions, resolvePodMeshOptions } from './injection/pod-options.ts'
export { deleteUnqualifiedNameTokens } from './injection/pod-tokens.ts'
export {
  declaredTcpPorts,
  reservedPortMessage,
  sidecarPortsOf,
  uninjectedPodWarnings,
} from './injection/pod-warnings.ts'
export {
  type Container,
  INIT_CONTAINER_NAME,
  type InjectablePod,
  isIsolatedPod,
  PROBE_KINDS,
  resolveContainerPort,
} from './injection/pods.ts'
export { amountOf, formatAmount, MIB, parseQuantity, RESOURCE_NAMES, type Resources } from './injection/quantities.ts'
export {
  allowancesOf,
  appliesTo,
  boundsOf,
  fitResources,
  type LimitRange,
  NO_RESOURCE_POLICIES,
  type ResourcePolicies,
  type ResourceQuota,
} from './injection/resource-bounds.ts'
export { isWindowsPod } from './injection/windows-pods.ts'
export { IMPORTED_BY_LABEL, SERVICE_IMPORTS } from './multi-cluster/objects.ts'
export { openPodNetworkNamespace } from './node/pod-network.ts'
export { runRedirector } from './node/redirector.ts'
export {
  portableObject,
  type ReleaseBackup,
  readReleaseBackup,
  type SavedObject,
  SEALED_RELEASE_KEY,
  SEALED_RELEASE_PATH,
} from './recovery/release-backup.ts'
export { DesiredCatalogModel } from './registration/cluster-model.ts'
export { ANY_LOGIN, belongsToOtherRelease, DEFAULT_REGISTRATION_SETTINGS } from './registration/pod-authorization.ts'
export { type PlannedServiceInstance, type PodRegistrationPlan, planPodRegistration } from './registration/pod-plan.ts'
export { hasSelector, isHeadless, isServiceIgnored, type PodServiceMatch } from './registration/service-index.ts'
export { declaredContainerPorts, mapServicePorts, tcpPortsOf } from './registration/service-ports.ts'
export {
  type EndpointSlice,
  type MeshPod,
  namespacedNameOf,
  type ServicePortSpec,
  type TrimmedKubeService,
  trimEndpointSlice,
  trimService,
  trimServiceAccount,
} from './registration/trimmed-objects.ts'
