/**
 * What goes wrong between the controller, the Kubernetes API and the servers.
 */
import { errorTable } from '#base'

export const kubernetesError = errorTable({
  ANNOTATION_INVALID: {
    status: 422,
    message: ({ name, value, form }: { name: string; value: string; form: string }) =>
      `Annotation "${name}" is "${value}", and must be ${form}`,
  },
  PLACE_MISSING: {
    status: 422,
    message: ({ field, value }: { field: string; value: string }) => `${field} is "${value}": there is only "default"`,
    hint: () => 'leave the field out, or give each tenant a datacenter of its own',
  },
  POD_NOT_HERE: {
    status: 404,
    message: ({ pod, node }: { pod: string; node: string }) =>
      `On node "${node}" no pod "${pod}" runs whose connections its proxy takes`,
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
      statusCode === 403 ? 'the Role or ClusterRole of this component lacks the permission: upgrade the release' : '',
  },
  KUBE_UNREACHABLE: {
    status: 500,
    message: ({ method, path, reason }: { method: string; path: string; reason: string }) =>
      `Kubernetes API cannot be reached: ${method} ${path}: ${reason}`,
  },
  KUBE_NOT_IN_CLUSTER: {
    status: 500,
    message: ({ reason }: { reason: string }) => `Cannot talk to the Kubernetes API of this pod: ${reason}`,
    hint: () => 'this command is started by the chart, in a pod with a ServiceAccount',
  },
  SECRET_MISSING: {
    status: 500,
    message: ({ secret, key }: { secret: string; key: string }) =>
      key === '' ? `There is no Secret "${secret}"` : `Secret "${secret}" has no key "${key}"`,
    hint: ({ secret }: { secret: string }) => `the values name it: apply "${secret}" in the namespace of the release`,
  },
  CA_KEY_LOST: {
    status: 500,
    message: ({ secret, certSecret }: { secret: string; certSecret: string }) =>
      `The key of the certificate authority is gone: there is a Secret "${certSecret}" and no "${secret}"`,
    hint: ({ secret, certSecret }: { secret: string; certSecret: string }) =>
      `restore "${secret}" from a backup; or delete "${certSecret}" as well, which makes a new authority that no other datacenter trusts`,
  },
  BOOTSTRAP_TOKEN_LOST: {
    status: 500,
    message: ({ secret }: { secret: string }) =>
      `Access control has a first token already, and it is not the one in Secret "${secret}"`,
    hint: ({ secret }: { secret: string }) =>
      `write a token with the policy "global-management" to key "token" of "${secret}"`,
  },
  GOSSIP_KEY_DIFFERS: {
    status: 500,
    message: ({ secret, key }: { secret: string; key: string; isReceived: boolean }) =>
      `The servers encrypt gossip with another key than "${key}" in Secret "${secret}": a new server would not join`,
    hint: ({ secret, key, isReceived }: { secret: string; key: string; isReceived: boolean }) =>
      isReceived
        ? 'apply the federation secret of the primary again; if that is the same, let the servers take its key: "hanse keyring -install", then "-use"'
        : `write the key that "hanse keyring -list" shows to "${key}" of "${secret}"; to have another one, change it with "hanse keyring" first`,
  },
  GOSSIP_KEY_UNKNOWN: {
    status: 500,
    message: ({ secret }: { secret: string }) =>
      `Secret "${secret}" is gone, and the servers, which use the key that was in it, cannot be asked for it yet`,
    hint: () => 'see what else is wrong, above all with access control: the Secret comes back by itself after that',
  },
  REPLICATION_TOKEN_UNKNOWN: {
    status: 500,
    message: ({ secret, key }: { secret: string; key: string }) =>
      `The servers do not know the token "${key}" in Secret "${secret}"`,
    hint: () =>
      'apply the federation secret of the primary again; a new secondary knows the token once it has reached the primary',
  },
  CLUSTERS_UNFIT: {
    status: 400,
    message: ({ problems }: { problems: readonly string[] }) => `Nothing was installed:\n${problems.join('\n')}`,
  },
  SERVERS_NOT_READY: {
    status: 500,
    message: ({ reason }: { reason: string }) => `The servers do not answer yet: ${reason}`,
  },
  LOGINS_UNCHECKED: {
    status: 500,
    message: ({ primary, secondary, reason }: { primary: string; secondary: string; method: string; reason: string }) =>
      `Components of datacenter "${secondary}" cannot log in: servers of primary "${primary}" do not learn from its Kubernetes API who they are: ${reason}`,
    hint: ({ secondary, method }: { secondary: string; method: string }) =>
      `set global.federation.k8sAuthMethodHost in "${secondary}" to the URL of its own Kubernetes API as pods of the primary reach it; if "${secondary}" is gone for good, delete auth method "${method}"`,
  },
  FEDERATION_SECRET_WRONG: {
    status: 500,
    message: ({ secret, problems }: { secret: string; problems: string; remedy: string }) =>
      `Secret "${secret}" does not fit this datacenter: ${problems}`,
    hint: ({ remedy }: { remedy: string }) => remedy,
  },
  GATEWAY_NAME_TAKEN: {
    status: 409,
    message: ({ name }: { name: string }) =>
      `Gateway "${name}" is not registered: the catalog has a service of this name that is something else`,
    hint: () => 'give the gateway another name',
  },
  GATEWAY_NO_ADDRESS: {
    status: 500,
    message: ({ service, reason }: { service: string; reason: string }) =>
      `The mesh gateway has no address for other datacenters: Service "${service}": ${reason}`,
    hint: () => 'meshGateway.wanAddress and meshGateway.service say where it comes from',
  },
  ENTRY_TAKEN: {
    status: 409,
    message: ({ entry }: { entry: string }) =>
      `Config entry "${entry}" is there already, and was not made of an object of this cluster`,
    hint: () => 'give the Gateway another name, or delete the entry: "hanse config delete"',
  },
  TOOL_MISSING: {
    status: 500,
    message: ({ program }: { program: string }) => `"${program}" is not in PATH`,
    hint: ({ program }: { program: string }) => `install ${program}; it is what talks to your clusters`,
  },
  TOOL_FAILED: {
    status: 500,
    message: ({ program, command, reason }: { program: string; command: string; reason: string }) =>
      `${program} ${command}: ${reason}`,
  },
  CHART_UNKNOWN: {
    status: 500,
    message: ({ release, chart }: { release: string; chart: string }) =>
      `Release "${release}" has no settings of a controller: chart "${chart}" is not one of Hanse`,
    hint: () => 'name the right one with -chart',
  },
  STEP_TIMEOUT: {
    status: 500,
    message: ({ what, seconds, reason }: { what: string; seconds: number; reason: string }) =>
      `Waited ${seconds} s for ${what}: ${reason}`,
    hint: () => '"hanse k8s status" says what is wrong; run the same command again to go on from here',
  },
  RELEASE_UNKNOWN: {
    status: 404,
    message: ({ namespace }: { namespace: string; names: readonly string[] }) =>
      `Namespace "${namespace}" does not have exactly one release of the chart`,
    hint: ({ names }: { namespace: string; names: readonly string[] }) =>
      names.length === 0 ? 'name its namespace with -namespace' : `name one with -release: ${names.join(', ')}`,
  },
  POD_REFUSED: {
    status: 500,
    message: ({ id, reason }: { id: string; reason: string }) =>
      `The servers refuse instance "${id}" of a pod: ${reason}`,
    hint: () => 'mend the annotations of the pod that the reason names',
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
      'change the name of its service, or with ACLs run it as a ServiceAccount of that name which connectInject.aclBindingRuleSelector selects',
  },
  ACL_NAME_TAKEN: {
    status: 409,
    message: ({ kind, names }: { kind: string; names: readonly string[] }) =>
      `Cannot create an ACL ${kind}: "${names.join('" and "')}" exist, and the controller did not create them`,
    hint: () => 'rename or delete one of them',
  },
  SECRET_NOT_OWNED: {
    status: 409,
    message: ({ secret }: { secret: string }) => `Cannot update Secret "${secret}": the controller did not create it`,
    hint: () => 'delete the Secret, or hand it over with the label managed-by=consul-k8s',
  },
  POD_UNKNOWN: {
    status: 404,
    message: ({ pod }: { pod: string }) => `Pod "${pod}" is not there, or not in the mesh`,
    hint: () => '"hanse k8s check" names pods that ask to be in the mesh and are not',
  },
  DNS_TAKEN: {
    status: 409,
    message: ({ domain }: { domain: string }) =>
      `The cluster's DNS has a block for "${domain}" already, which somebody else has written`,
    hint: () =>
      'remove it from ConfigMap "coredns", "coredns-custom" or "kube-dns" in namespace "kube-system", or let it forward to the datacenter itself',
  },
  DNS_UNSAFE: {
    status: 409,
    message: ({ domain, reason }: { domain: string; address: string; reason: string }) =>
      `Cannot add "${domain}" to the cluster's DNS safely: ${reason}`,
    hint: ({ address }: { address: string }) => `correct that, or forward the domain to ${address} by hand`,
  },
  DNS_NODE_LOCAL: {
    status: 409,
    message: ({ domain }: { domain: string; address: string; configMap: string }) =>
      `NodeLocal DNSCache does not forward queries for "${domain}" to the datacenter, so pods cannot resolve its names`,
    hint: ({ domain, address, configMap }: { domain: string; address: string; configMap: string }) =>
      `in ConfigMap "${configMap}" of namespace "kube-system", add a block "${domain}:53" with the "bind" line of the other blocks and "forward . ${address}"`,
  },
  POD_RUNS_AS_PROXY: {
    status: 422,
    message: ({ container, user, field }: { container: string; user: number; field: string }) =>
      `Container "${container}" runs as user ${user}, which is Envoy's, and would bypass the proxy: set ${field} to another user`,
  },
  DNS_UNKNOWN: {
    status: 500,
    message: () => 'The cluster has neither CoreDNS nor kube-dns: its DNS cannot be configured from here',
    hint: ({ domain, address }: { domain: string; address: string }) =>
      `let it forward questions for "${domain}" to ${address}`,
  },
  DNS_OFF: {
    status: 404,
    message: ({ service }: { service: string }) => `There is no Service "${service}" with an address`,
    hint: () => 'install the chart with dns.enabled',
  },
})
