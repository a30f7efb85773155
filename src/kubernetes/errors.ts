/**
 * Errors of the Kubernetes controller, sidecar injection and the `hanse k8s` commands.
 */
import { errorTable } from '#base'
import { COPY_HINT } from '#mesh'

/** How pods get mesh names if cluster DNS cannot forward them. */
export const DNS_REDIRECTION_HINT = 'set the Helm value dns.enableRedirection=true, and recreate the injected pods'

/** How to replace a release's CA. */
export const LOCAL_CA_HINT =
  'in a federation without client agents, run: hanse federation rotate local-ca. Otherwise, or if that skips this datacenter, see docs/reference/rotate-by-hand.md#replace-the-ca-on-kubernetes'

type ClusterProblem = { cluster: string; reason: string; hint: string }

type ReleaseLock = { release: string; cluster: string; revision: string; status: string; removal: string }

type LostToken = {
  secretName: string
  secretKey: string
  namespace: string
  isMissing: boolean
  isLocal: boolean
}

const describeLostToken = ({ secretName, isMissing }: LostToken): string =>
  isMissing
    ? `Secret "${secretName}" is missing or has no management token`
    : `The servers do not recognize the management token in Secret "${secretName}"`

/** The token passes through pipes, and so appears in no argument list. */
const storeTokenCommand = ({ secretName, secretKey, namespace, isLocal }: LostToken): string =>
  [
    `hanse acl token create -context ${isLocal ? 'CONTEXT -local' : 'PRIMARY_CONTEXT'} -release-namespace ${namespace} -policy-name global-management -format json`,
    'jq -j .SecretID',
    `kubectl create secret generic ${secretName} --from-file ${secretKey}=/dev/stdin --dry-run=client --output json`,
    `kubectl apply --context CONTEXT --namespace ${namespace} --server-side --force-conflicts --filename -`,
  ].join(' | ')

export const kubernetesError = errorTable({
  ANNOTATION_INVALID: {
    status: 422,
    message: ({ name, value, form }: { name: string; value: string; form: string }) =>
      `Annotation "${name}" has the invalid value "${value}": expected ${form}`,
  },
  PLACE_MISSING: {
    status: 422,
    message: ({ field, value }: { field: string; value: string }) =>
      `${field} is "${value}", but only "default" is supported`,
    hint: () => 'remove the field; specifying a namespace requires global.enableConsulNamespaces',
  },
  NAMESPACE_RULE: {
    status: 422,
    // The fix is part of the message, because kubectl and a resource's status show only the message.
    message: ({ problem, fix }: { problem: string; fix: string }) => `${problem}: ${fix}`,
    hint: () => 'see docs/reference/identities.md',
  },
  CLUSTER_REFUSED: {
    status: 409,
    message: ({ cluster, reason }: ClusterProblem) => `Cannot attach cluster "${cluster}": ${reason}`,
    hint: ({ hint }: ClusterProblem) => hint,
  },
  CLUSTER_CONFLICT: {
    status: 409,
    message: ({ cluster, reason }: ClusterProblem) => `Cluster "${cluster}" keeps running, but ${reason}`,
    hint: ({ hint }: ClusterProblem) => hint,
  },
  CLUSTER_IS_COPY: {
    status: 409,
    message: ({ cluster, pod }: { cluster: string; pod: string }) =>
      `This controller changes nothing, because pod "${pod}" in another copy of cluster "${cluster}" holds the lease`,
    hint: () => COPY_HINT,
  },
  CLUSTER_HAS_COPY: {
    status: 409,
    message: ({ cluster, pod }: { cluster: string; pod: string }) =>
      `Pod "${pod}" in another copy of cluster "${cluster}" asks for this controller's lease, and is refused`,
    hint: () => COPY_HINT,
  },
  CLUSTER_DETACH_FAILED: {
    status: 503,
    message: ({ cluster, reason }: { cluster: string; reason: string }) =>
      `Cannot remove cluster "${cluster}" from the servers: ${reason}`,
    hint: ({ cluster }: { cluster: string; reason: string }) =>
      `unless another cluster holds that name, run this later against a server: hanse operator kubernetes remove ${cluster}`,
  },
  POD_NOT_HERE: {
    status: 404,
    message: ({ pod, node }: { pod: string; node: string }) =>
      `Pod "${pod}" is not running on node "${node}", or does not use transparent proxy`,
  },
  KUBE_STATUS: {
    status: 500,
    message: ({
      method,
      path,
      statusCode,
      reason,
    }: {
      method: string
      path: string
      statusCode: number
      reason: string
    }) => `Kubernetes API: ${method} ${path}: ${statusCode} ${reason}`,
    hint: ({ statusCode }: { statusCode: number }) =>
      statusCode === 403 ? "this component's Role or ClusterRole lacks the permission: upgrade the release" : '',
  },
  KUBE_UNREACHABLE: {
    status: 500,
    message: ({ method, path, reason }: { method: string; path: string; reason: string }) =>
      `Kubernetes API is unreachable: ${method} ${path}: ${reason}`,
  },
  KUBE_NOT_IN_CLUSTER: {
    status: 500,
    message: ({ reason }: { reason: string }) =>
      `Failed to load the in-cluster Kubernetes API configuration: ${reason}`,
    hint: () => 'this command is meant to be run by the Helm chart, in a pod with a ServiceAccount',
  },
  VALUES_IGNORED: {
    status: 400,
    message: ({ lines }: { lines: readonly string[] }) => `these values have no effect: ${lines.join('; ')}`,
    hint: () => 'correct or remove the values; "hanse k8s status" lists all of them',
  },
  SECRET_MISSING: {
    status: 500,
    message: ({ secret, key }: { secret: string; key: string }) =>
      key === '' ? `Secret "${secret}" not found` : `Secret "${secret}" has no key "${key}"`,
    hint: ({ secret }: { secret: string }) =>
      `the Helm values refer to this Secret: create "${secret}" in the release's namespace`,
  },
  LOCAL_CA_ENDS: {
    status: 500,
    message: ({ name, secret, end }: { name: string; secret: string; end: string }) =>
      `The CA "${name}" in Secret "${secret}" is valid only until ${end}`,
    hint: () => LOCAL_CA_HINT,
  },
  CERTIFICATE_NOT_RENEWED: {
    status: 500,
    message: ({ secret, end }: { secret: string; end: string }) =>
      `The certificate in Secret "${secret}" was not renewed, and is valid only until ${end}`,
    hint: () => "check the controller's log, and that the controller may update the Secret",
  },
  SERVER_CERT_UNUSABLE: {
    status: 400,
    message: ({ secret, reason }: { secret: string; reason: string; names: readonly string[] }) =>
      `The servers cannot use the certificate in Secret "${secret}" (server.serverCert): ${reason}`,
    hint: ({ names }: { secret: string; reason: string; names: readonly string[] }) =>
      `issue it from the CA in global.tls.caCert, with the usages "server auth" and "client auth", and these DNS names or wildcards for them: ${names.join(', ')}`,
  },
  CA_KEY_LOST: {
    status: 500,
    message: ({ secret }: { secret: string; certSecret: string }) =>
      `The CA private key is missing: the CA is in use, but Secret "${secret}" does not exist`,
    hint: ({ secret, certSecret }: { secret: string; certSecret: string }) =>
      `restore "${secret}" from a backup. For a new CA, which no running pod and no other datacenter trusts, run in the release's namespace: kubectl delete secret ${certSecret} --ignore-not-found && kubectl delete pods --selector app=consul,component=server`,
  },
  BOOTSTRAP_TOKEN_LOST: {
    status: 500,
    message: (lost: LostToken) => describeLostToken(lost),
    hint: (lost: LostToken) =>
      `store a token with the policy "global-management", for example: ${storeTokenCommand(lost)}. If the login fails, add -token-file with a management token`,
  },
  MANAGEMENT_TOKEN_NOT_STORED: {
    status: 500,
    message: (lost: LostToken) => `${describeLostToken(lost)}, so the controller logs in instead`,
    hint: (lost: LostToken) => `for emergencies, store a new token: ${storeTokenCommand(lost)}`,
  },
  GOSSIP_KEY_DIFFERS: {
    status: 500,
    message: ({ secret, key }: { secret: string; key: string; isReceived: boolean }) =>
      `Key "${key}" in Secret "${secret}" differs from the gossip key that the servers use, so a new server would be unable to join`,
    hint: ({ secret, key, isReceived }: { secret: string; key: string; isReceived: boolean }) =>
      isReceived
        ? 'copy "gossipEncryptionKey" from the federation secret in the primary; if the key is still different, switch the servers to the key in the secret by running "hanse keyring -install", then "hanse keyring -use"'
        : `run "hanse keyring -list" and store the gossip key it prints under "${key}" in Secret "${secret}"; to use a different key, first rotate the gossip key with "hanse keyring"`,
  },
  GOSSIP_KEY_UNKNOWN: {
    status: 500,
    message: ({ secret }: { secret: string }) =>
      `Secret "${secret}" is missing, and the gossip key cannot be recovered from the servers yet`,
    hint: () => 'fix the other problems first, especially with ACLs; the Secret is then restored automatically',
  },
  REPLICATION_TOKEN_UNKNOWN: {
    status: 500,
    message: ({ secret, key }: { secret: string; key: string }) =>
      `The servers do not recognize the token "${key}" in Secret "${secret}"`,
    hint: () =>
      "copy the token from the primary's federation secret; a new secondary must connect to the primary before it can accept the token",
  },
  CLUSTERS_UNFIT: {
    status: 400,
    message: ({ problems }: { problems: readonly string[] }) => `Nothing was installed:\n${problems.join('\n')}`,
  },
  UPGRADE_REFUSED: {
    status: 400,
    message: ({ reason }: { reason: string; advice: string }) => `Nothing was upgraded: ${reason}`,
    hint: ({ advice }: { reason: string; advice: string }) => advice,
  },
  PEER_REFUSED: {
    status: 400,
    message: ({ reason }: { reason: string; advice: string }) => `Cannot peer the clusters: ${reason}`,
    hint: ({ advice }: { reason: string; advice: string }) => advice,
  },
  PEER_UNVERIFIED: {
    status: 500,
    message: () => 'The clusters are peered, but a check of the calls between them failed',
    hint: () => 'fix the problems above, and run the command again',
  },
  VERIFY_FAILED: {
    status: 500,
    message: ({ clusters }: { clusters: number }) =>
      `${clusters === 2 ? 'Both datacenters are' : 'Hanse is'} installed, but a check of the mesh failed`,
    hint: () =>
      'apply the fixes above, and run the command again; -primary-set and -secondary-set pass a Helm value to one cluster. -verify=false omits the checks, so that you can run "hanse k8s verify" with its own flags',
  },
  VERIFY_UNSUPPORTED: {
    status: 400,
    message: ({ reason }: { reason: string }) => `Cannot verify the installation: ${reason}`,
  },
  RESTORE_BLOCKED: {
    status: 409,
    message: ({ problems }: { problems: readonly string[]; isOccupied: boolean }) =>
      `Nothing was restored:\n${problems.join('\n')}`,
    hint: ({ isOccupied }: { isOccupied: boolean }) =>
      isOccupied
        ? 'use an empty cluster. "hanse k8s uninstall -delete-data" permanently deletes an installation, and "hanse snapshot restore" rolls back its data'
        : 'see docs/guides/migrate-from-consul-on-kubernetes.md',
  },
  NO_BACKUP: {
    status: 404,
    message: () => "Found no backup on the servers' volumes",
    hint: () =>
      'set server.backup.recipients. Backups in a bucket need no download: pass s3://BUCKET/PREFIX to "hanse k8s restore"',
  },
  NO_CURRENT_BACKUP: {
    status: 404,
    message: ({ name }: { name: string; series: string | undefined }) =>
      `Found no backup of the last change of keys or settings: "${name}" may need an earlier private key`,
    hint: ({ series }: { name: string; series: string | undefined }) =>
      `see "hanse k8s status", or take that backup with -prefix ${series}`,
  },
  SEVERAL_BACKUP_SERIES: {
    status: 400,
    message: ({ names }: { names: readonly string[] }) => `Found backups of several data stores: ${names.join(', ')}`,
    hint: () => 'choose one with -prefix',
  },
  BACKUP_WITHOUT_RELEASE: {
    status: 400,
    message: () => 'Cannot restore the backup into a cluster: it does not contain the Secrets of a Helm release',
    hint: () =>
      'use a newer backup of a release with server.backup.recipients, or install the chart and run "hanse snapshot restore"',
  },
  SERVERS_EXTERNAL: {
    status: 400,
    message: ({ action, cluster }: { action: string; cluster: string; instead: string }) =>
      `Cannot ${action} the release in ${cluster}: its servers are external`,
    hint: ({ instead }: { instead: string }) =>
      `if another cluster runs the servers, use its context and values. On machines, ${instead}`,
  },
  SERVERS_NOT_READY: {
    status: 500,
    message: ({ reason }: { reason: string }) => `The servers are not ready: ${reason}`,
  },
  UI_UNAVAILABLE: {
    status: 404,
    message: ({ cluster, statusCode }: { cluster: string; statusCode: number }) =>
      `The servers of ${cluster} do not serve the web UI: status ${statusCode}`,
    hint: () => 'set the Helm value ui.enabled, or ui_config.enabled on external servers',
  },
  UI_SESSION_ENDED: {
    status: 403,
    message: ({ reason }: { reason: string }) => `The session has ended: ${reason}`,
    hint: () => 'run the command again for a new link',
  },
  TUNNEL_FAILED: {
    status: 502,
    message: ({ pod, reason }: { pod: string; reason: string; hint?: string }) =>
      `Cannot reach the servers through pod ${pod}: ${reason}`,
    hint: ({ hint = '' }: { pod: string; reason: string; hint?: string }) => hint,
  },
  CLUSTER_ACCESS_DENIED: {
    status: 403,
    message: ({ cluster, reason }: ClusterProblem) => `Cannot log in to the servers of ${cluster}: ${reason}`,
    hint: ({ hint }: ClusterProblem) => hint,
  },
  MANAGEMENT_TOKEN_MISSING: {
    status: 404,
    message: ({ secretName, secretKey }: { secretName: string; secretKey: string }) =>
      `key "${secretKey}" not found in Secret "${secretName}"`,
  },
  NAMES_MIGRATING: {
    status: 409,
    message: () =>
      'Cannot suggest ServiceIntentions resources: the cluster is migrating to namespace-qualified service names',
    hint: () => 'finish the migration first, because each service has two names until then',
  },
  EXTERNAL_SERVERS_UNREACHABLE: {
    status: 503,
    message: ({ problems }: { problems: readonly string[] }) =>
      `No external server is usable: ${problems.slice(0, 3).join('; ')}`,
    hint: () =>
      'check hosts, httpsPort, grpcPort and tlsServerName in externalServers, and global.tls.caCert. The servers must open both ports beyond loopback (client_addr), without verify_incoming',
  },
  AUTH_METHOD_HOST_UNUSABLE: {
    status: 500,
    message: ({ reason }: { reason: string }) =>
      `Pods cannot log in, because the servers failed to verify a token with this cluster's Kubernetes API: ${reason}`,
    hint: () =>
      "set externalServers.k8sAuthMethodHost to a URL that every server can reach, with a host that is in the API server's certificate",
  },
  LOGINS_UNCHECKED: {
    status: 500,
    message: ({ primary, secondary, reason }: { primary: string; secondary: string; method: string; reason: string }) =>
      `Components in datacenter "${secondary}" cannot log in, because the servers of primary "${primary}" failed to verify a token with the secondary's Kubernetes API: ${reason}`,
    hint: ({ secondary, method }: { secondary: string; method: string }) =>
      `set global.federation.k8sAuthMethodHost in "${secondary}" to a URL of its Kubernetes API that the primary's pods can reach; if "${secondary}" has been decommissioned, delete auth method "${method}"`,
  },
  FEDERATION_SECRET_WRONG: {
    status: 500,
    message: ({ secret, problems }: { secret: string; problems: string; remedy: string }) =>
      `Secret "${secret}" does not match this datacenter: ${problems}`,
    hint: ({ remedy }: { remedy: string }) => remedy,
  },
  GATEWAY_NAME_TAKEN: {
    status: 409,
    message: ({ name }: { name: string }) =>
      `Cannot register gateway "${name}": the catalog already has a different kind of service with this name`,
    hint: () => 'rename the gateway',
  },
  GATEWAY_NO_ADDRESS: {
    status: 500,
    message: ({ service, reason }: { service: string; reason: string }) =>
      `The mesh gateway has no WAN address from Service "${service}": ${reason}`,
    hint: () => 'the address is configured by meshGateway.wanAddress and meshGateway.service',
  },
  ENTRY_OVERWRITTEN: {
    status: 409,
    message: ({ entry, change }: { entry: string; change: string }) =>
      `Config entry "${entry}" was ${change} outside this cluster's resource, and the controller has restored it`,
    hint: () => 'edit the resource instead, or shut a caller out with "hanse intention block"',
  },
  ENTRY_TAKEN: {
    status: 409,
    message: ({ entry }: { entry: string }) =>
      `Config entry "${entry}" already exists and is not managed by this cluster`,
    hint: () => 'rename the Gateway, or delete the entry with "hanse config delete"',
  },
  KINDS_FORBIDDEN: {
    status: 403,
    message: ({ kinds, gateways, routes }: { kinds: string; gateways: number; routes: number }) =>
      `Cannot list ${kinds}: forbidden, so only removals apply to ${gateways} of the Gateways and ${routes} of the routes`,
    hint: () => "upgrade the Helm release to restore the controller's RBAC permissions",
  },
  TOOL_MISSING: {
    status: 500,
    message: ({ program }: { program: string }) => `"${program}" is not in PATH`,
    hint: ({ program }: { program: string }) => `install ${program}; this command uses it to access your clusters`,
  },
  TOOL_FAILED: {
    status: 500,
    message: ({ program, command, reason }: { program: string; command: string; reason: string }) =>
      `${program} ${command}: ${reason}`,
  },
  CHART_UNKNOWN: {
    status: 500,
    message: ({ release, chart }: { release: string; chart: string }) =>
      `Release "${release}" has no controller settings: chart "${chart}" is not a Hanse chart`,
    hint: () => 'specify the Hanse chart with -chart',
  },
  STEP_TIMEOUT: {
    status: 500,
    message: ({ what, seconds, reason }: { what: string; seconds: number; reason: string; advice?: string }) =>
      `Timed out after ${seconds} s waiting for ${what}: ${reason}`,
    hint: ({ advice }: { what: string; seconds: number; reason: string; advice?: string }) =>
      advice ?? 'run "hanse k8s status" to find the cause, then run the same command again to resume',
  },
  RELEASE_LOCKED: {
    status: 409,
    message: ({ release, cluster, revision, status }: ReleaseLock) =>
      `Release "${release}" in ${cluster} is locked by another program: its revision ${revision} is ${status}`,
    hint: ({ removal }: ReleaseLock) =>
      `run the command again once that Helm has ended. If it was killed, first remove its lock: ${removal}`,
  },
  RELEASE_UNKNOWN: {
    status: 404,
    message: ({ namespace }: { namespace: string; names: readonly string[] }) =>
      `Expected exactly one Hanse release in namespace "${namespace}"`,
    hint: ({ names }: { namespace: string; names: readonly string[] }) =>
      names.length === 0
        ? "specify the release's namespace with -namespace"
        : `select one with -release: ${names.join(', ')}`,
  },
  POD_REFUSED: {
    status: 500,
    message: ({ id, reason }: { id: string; reason: string }) =>
      `The servers rejected the registration of pod instance "${id}": ${reason}`,
    hint: () => 'fix the pod annotation that the error refers to',
  },
  POD_NAMESPACE_DENIED: {
    status: 403,
    message: ({ namespace }: { namespace: string }) =>
      `The pod is not registered: namespace "${namespace}" is excluded from the mesh`,
    hint: () => 'see connectInject.k8sAllowNamespaces and connectInject.k8sDenyNamespaces',
  },
  POD_SERVICE_DENIED: {
    status: 403,
    message: ({ reason }: { reason: string }) => `The pod is not registered: ${reason}`,
    hint: () =>
      "rename the pod's service. With ACLs, you can instead run the pod with a ServiceAccount of the same name as the service, provided that the ServiceAccount matches connectInject.aclBindingRuleSelector",
  },
  POD_NAME_DENIED: {
    status: 403,
    message: ({ reason }: { reason: string; remedy: string }) => `The pod is not registered: ${reason}`,
    hint: ({ remedy }: { reason: string; remedy: string }) => remedy,
  },
  POD_SERVICES_LEFT_OUT: {
    status: 422,
    message: ({ names, reason }: { names: string; reason: string }) =>
      `The pod receives no mesh traffic for some of its Services (${names}), because ${reason}`,
    hint: () => 'add the label consul.hashicorp.com/service-ignore: "true" to Services that the mesh does not need',
  },
  SERVICE_EXTERNAL_IP: {
    status: 422,
    message: ({ address }: { address: string }) => `Calls from the mesh to the external IP ${address} do not use mTLS`,
    hint: () =>
      'call the ClusterIP, or add the address to the Helm value connectInject.transparentProxy.externalIPRanges',
  },
  SERVICE_LIMIT: {
    status: 422,
    message: ({ reason }: { reason: string }) => `The Service exceeds a limit of the mesh: ${reason}`,
    hint: () => 'split it into several Services',
  },
  SYNC_INCOMPLETE: {
    status: 422,
    message: ({ reason }: { reason: string }) => `The Service is not fully synced: ${reason}`,
    hint: () => 'see the rules and limits in docs/reference/catalog-sync.md',
  },
  SYNC_NAME_DENIED: {
    status: 403,
    message: ({ reason }: { reason: string }) => `The Service is not synced: ${reason}`,
    hint: () =>
      'choose another name with the annotation consul.hashicorp.com/service-name, or set service-sync to "false"',
  },
  SYNC_NAME_SHARED: {
    status: 409,
    message: ({ reason, entry }: { reason: string; entry: string }) =>
      `The Service stays synced, but gets no calls from the mesh: ${reason}; an operator can add "${entry}" to syncCatalog.allowedNames`,
    hint: () => 'give its pods sidecars to get calls from the mesh, and then set service-sync to "false"',
  },
  SYNC_NODE_TAKEN: {
    status: 409,
    message: ({ node }: { node: string }) => `Cannot sync Services to the node "${node}": it belongs to an agent`,
    hint: () => 'set syncCatalog.consulNodeName to another name',
  },
  SYNC_SERVICE_REJECTED: {
    status: 422,
    message: ({ name, reason }: { name: string; reason: string }) =>
      `Cannot write the ExternalName Service "${name}": ${reason}`,
    hint: () => "check the quotas and admission policies of the release's namespace",
  },
  SERVICE_RECORD_LIMIT: {
    status: 422,
    message: ({ reason }: { reason: string }) => `The mesh cannot route the Service's ports: ${reason}`,
    hint: () =>
      'delete some Services, or add the label consul.hashicorp.com/service-ignore: "true" to Services that the mesh does not need',
  },
  SERVICE_NAME_CLASH: {
    status: 409,
    message: ({ name, namespaces }: { name: string; namespaces: string }) =>
      `The service name "${name}" is also used in namespace ${namespaces}. The ClusterIP routes only to pods in this namespace, but the certificate, intentions, config entries and .consul names are shared`,
    hint: () => 'rename one of the services, or migrate to global.enableConsulNamespaces',
  },
  ACL_NAME_TAKEN: {
    status: 409,
    message: ({ kind, names }: { kind: string; names: readonly string[] }) =>
      `Cannot create an ACL ${kind}: the names "${names.join('" and "')}" are taken by objects that the controller did not create`,
    hint: () => 'rename or delete one of them',
  },
  DECLARED_MEMBER_ENDED: {
    status: 409,
    message: ({ datacenter, status }: { datacenter: string; status: string }) =>
      `Cannot invite datacenter "${datacenter}": it ${status === 'left' ? 'has left' : 'was evicted from'} the federation`,
    hint: ({ datacenter }: { datacenter: string }) =>
      `remove it from global.federation.members, or readmit it with: hanse federation invite -dc ${datacenter}`,
  },
  DECLARED_MEMBERS_FAILING: {
    status: 500,
    message: ({ problems }: { problems: readonly string[] }) =>
      `Cannot reconcile several entries of global.federation.members: ${problems.join('. ')}`,
    hint: () => 'to see the members and their state, run: hanse federation members',
  },
  SECRET_NOT_OWNED: {
    status: 409,
    message: ({ secret }: { secret: string }) => `Cannot update Secret "${secret}": the controller did not create it`,
    hint: () => 'delete the Secret, or let the controller adopt it by adding the label managed-by=consul-k8s',
  },
  SECRETS_STALE: {
    status: 409,
    message: ({ names }: { names: readonly string[] }) =>
      `A rotation has replaced a key or token in Secret "${names.join('", "')}", which the controller does not manage`,
    hint: () =>
      'update the Secret in the tool that manages it (see docs/reference/rotation.md), or let the controller adopt it by adding the label managed-by=consul-k8s',
  },
  REPLICATION_TOKEN_REVOKED: {
    status: 409,
    message: ({ secret, key }: { secret: string; key: string }) =>
      `The replication token "${key}" in Secret "${secret}" has been revoked, and the controller does not manage that Secret`,
    hint: () =>
      'copy "replicationToken" from the federation secret, or let the controller adopt the Secret by adding the label managed-by=consul-k8s',
  },
  POD_UNKNOWN: {
    status: 404,
    message: ({ pod }: { pod: string }) => `Pod "${pod}" does not exist or is not in the mesh`,
    hint: () => '"hanse k8s check" lists pods that request sidecar injection but have no sidecar',
  },
  DNS_TAKEN: {
    status: 409,
    message: ({ domain }: { domain: string }) =>
      `Cluster DNS already has a block for "${domain}" that Hanse did not write`,
    hint: () =>
      'remove the block from ConfigMap "coredns", "coredns-custom" or "kube-dns" in namespace "kube-system", or edit it to forward to the datacenter',
  },
  DNS_UNSAFE: {
    status: 409,
    message: ({ domain, reason }: { domain: string; address: string; reason: string }) =>
      `Cannot add "${domain}" to the cluster's DNS safely: ${reason}`,
    hint: ({ address }: { address: string }) =>
      `fix the reported problem, or configure cluster DNS manually to forward the domain to ${address}, or ${DNS_REDIRECTION_HINT}`,
  },
  DNS_NODE_LOCAL: {
    status: 409,
    message: ({ domain }: { domain: string; address: string; configMap: string }) =>
      `NodeLocal DNSCache does not forward queries for "${domain}" to the datacenter, so pods cannot resolve names in that domain`,
    hint: ({ domain, address, configMap }: { domain: string; address: string; configMap: string }) =>
      `in ConfigMap "${configMap}" of namespace "kube-system", add a block "${domain}:53" with the following two lines: the "bind" line of the other blocks, and "forward . ${address}"; or ${DNS_REDIRECTION_HINT}`,
  },
  POD_NO_UID_RANGE: {
    status: 422,
    message: ({ namespace, annotation }: { namespace: string; annotation: string }) =>
      `Cannot choose the sidecar's user: with global.openshift.enabled, namespace "${namespace}" needs the annotation "${annotation}" with at least two free UIDs`,
  },
  POD_RUNS_AS_PROXY: {
    status: 422,
    message: ({ container, user, field }: { container: string; user: number; field: string }) =>
      `Container "${container}" runs as user ${user}, the same user as Envoy, so its traffic would bypass the proxy: set ${field} to another user`,
  },
  DNS_UNKNOWN: {
    status: 500,
    message: () => 'Cannot configure cluster DNS: found neither CoreDNS nor kube-dns',
    hint: ({ domain, address }: { domain: string; address: string }) =>
      `configure your DNS server to forward queries for "${domain}" to ${address}, or ${DNS_REDIRECTION_HINT}`,
  },
  DNS_REFUSED: {
    status: 403,
    message: ({ reason }: { reason: string }) => `Cannot configure cluster DNS: ${reason}`,
    hint: () => `run "hanse k8s dns" as a user who may edit cluster DNS, or ${DNS_REDIRECTION_HINT}`,
  },
  DNS_OFF: {
    status: 404,
    message: ({ service }: { service: string }) => `Service "${service}" does not exist or has no cluster IP`,
    hint: () => 'install the chart with dns.enabled',
  },
})
