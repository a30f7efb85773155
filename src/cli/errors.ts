/**
 * Error codes and messages of the command-line interface.
 */
import { errorTable } from '#base'

export const cliError = errorTable({
  COMMAND_UNKNOWN: {
    status: 400,
    message: ({ name }: { name: string; nearest: string }) => `Unknown command "${name}"`,
    hint: ({ nearest }: { name: string; nearest: string }) =>
      nearest === ''
        ? '`hanse help -all` lists the commands'
        : `did you mean "${nearest}"? \`hanse help -all\` lists the commands`,
  },
  FLAG_UNKNOWN: {
    status: 400,
    message: ({ flag }: { flag: string; nearest: string }) => `Unknown flag "-${flag}"`,
    hint: ({ nearest }: { flag: string; nearest: string }) =>
      nearest === '' ? 'use -h to list the flags of this command' : `did you mean "-${nearest}"?`,
  },
  FLAG_VALUE: {
    status: 400,
    message: ({ flag, value, wanted }: { flag: string; value: string; wanted: string }) =>
      `Invalid flag "-${flag}": ${value === '' ? `${wanted} is required` : `"${value}" is not ${wanted}`}`,
  },
  ARGUMENT_COUNT: {
    status: 400,
    message: ({ name, wanted, given }: { name: string; wanted: string; given: number; usage: string }) =>
      `Command "${name}" takes ${wanted === '0' ? 'no' : wanted} argument${wanted === '1' ? '' : 's'}, but got ${given}`,
    hint: ({ usage }: { name: string; wanted: string; given: number; usage: string }) => usage,
  },
  ARGUMENTS: {
    status: 400,
    message: ({ message }: { message: string }) => message,
  },
  CONTEXT_UNSUPPORTED: {
    status: 400,
    message: ({ what }: { what: string }) => `${what} works with the machine that it runs on, and cannot use -context`,
  },
  CLUSTER_PERMISSION_DENIED: {
    status: 403,
    message: ({ message }: { message: string; hint: string }) => message,
    hint: ({ hint }: { message: string; hint: string }) => hint,
  },
  TAKEOVER_CHECKS_FAILED: {
    status: 400,
    message: ({ problems }: { problems: readonly string[] }) =>
      ['Cannot take over the datacenter, and nothing has changed:', ...problems].join('\n  - '),
  },
  TAKEOVER_NOTHING_IMPORTED: {
    status: 400,
    message: () => "Cannot take over the datacenter: Consul's servers stopped before their data was imported",
    hint: () => "start Consul's servers, and run this command again",
  },
  TAKEOVER_IMPORT_EXPIRED: {
    status: 400,
    message: ({ at }: { at: string }) =>
      `Cannot take over the datacenter: the last import, at ${at}, is too old, so its nodes have failed and its sessions have expired`,
    hint: () =>
      "start Consul's servers and run this command again with -overwrite, or use -overwrite now to accept the old import",
  },
  TAKEOVER_SUPERSEDED: {
    status: 409,
    message: () => 'This takeover has stopped, because another one has started',
  },
  TAKEOVER_INCOMPLETE: {
    status: 500,
    message: ({ reason }: { reason: string }) => `The takeover is not complete: ${reason}`,
    hint: () => 'fix the cause, and run this command again to resume',
  },
  TAKEOVER_CONSUL_RETURNED: {
    status: 409,
    message: ({ servers }: { servers: string }) =>
      `Consul servers are running again, with the data from before the takeover: ${servers}`,
    hint: () => 'stop them, disable their service, and run this command again',
  },
  FILE_UNREADABLE: {
    status: 400,
    message: ({ path, reason }: { path: string; reason: string }) => `Failed to read "${path}": ${reason}`,
  },
  FILE_UNWRITABLE: {
    status: 400,
    message: ({ path, reason }: { path: string; reason: string }) => `Failed to write "${path}": ${reason}`,
  },
  FILE_EXISTS: {
    status: 400,
    message: ({ path }: { path: string }) => `${path} already exists.`,
    hint: () => 'existing files are not overwritten: move the file first, or use another directory',
  },
  CA_UNREADABLE: {
    status: 400,
    message: ({ path, reason }: { path: string; reason: string }) => `Failed to read CA "${path}": ${reason}`,
    hint: () => 'create a CA with `hanse tls ca create`, or specify its files with -ca and -key',
  },
  NO_SIDECAR: {
    status: 404,
    message: ({ service }: { service: string }) => `No sidecar proxy registered for ${service}`,
    hint: () =>
      'register the service with "connect": {"sidecar_service": {}}, or specify its proxy with -proxy-id. If it is registered, check that the token may read it, and that the agent reaches a server',
  },
  NO_GATEWAY: {
    status: 404,
    message: ({ kind }: { kind: string }) => `No ${kind} is registered with this agent`,
    hint: () => 'add -register and the gateway’s addresses, or specify the gateway with -proxy-id',
  },
  SEVERAL_PROXIES: {
    status: 409,
    message: ({ ids }: { ids: readonly string[] }) =>
      `Cannot start the proxy: several registered proxies match (${ids.join(', ')})`,
    hint: () => 'select one with -proxy-id',
  },
  PROXY_UNKNOWN: {
    status: 404,
    message: ({ id, node }: { id: string; node: string }) => `No proxy "${id}" is registered on node "${node}"`,
    hint: ({ node }: { id: string; node: string }) =>
      `request /v1/catalog/node-services/${node} to list the services registered on that node`,
  },
  SERVICE_NOT_OF_POD: {
    status: 403,
    message: ({ service }: { service: string }) =>
      `The pod has no ACL token that is authorized for its service "${service}"`,
    hint: ({ service }: { service: string }) =>
      `run the pod as ServiceAccount "${service}". If the pod has several services, create a Secret "${service}" of type kubernetes.io/service-account-token for that ServiceAccount`,
  },
  POD_LOGIN_DENIED: {
    status: 403,
    message: ({ method }: { method: string }) =>
      `No binding rule of the auth method "${method}" matches the pod's ServiceAccount`,
    hint: ({ hasQualifiedNames }: { method: string; hasQualifiedNames?: boolean }) =>
      hasQualifiedNames
        ? 'run the pod with a ServiceAccount that matches connectInject.aclBindingRuleSelector'
        : 'set serviceAccountName to a ServiceAccount that has the same name as the service and matches connectInject.aclBindingRuleSelector. The default selector excludes the ServiceAccount "default". With global.enableConsulNamespaces, a pod can use any ServiceAccount',
  },
  POD_NOT_AUTHORIZED: {
    status: 403,
    message: ({ service }: { service: string }) => `The pod's ACL token is not authorized for its service "${service}"`,
    hint: () => "check that the pod's ServiceAccount matches connectInject.aclBindingRuleSelector",
  },
  TUNNEL_NOT_POSSIBLE: {
    status: 400,
    message: ({ reason }: { reason: string }) => `Cannot start the mesh gateway: ${reason}`,
  },
  ENVOY_MISSING: {
    status: 400,
    message: ({ where, versions }: { where: string; versions: string }) =>
      `Cannot start Envoy: executable "${where}" not found (supported versions: ${versions} and newer)`,
    hint: () => 'install Envoy in PATH, or specify its path with -envoy-binary',
  },
  ENVOY_VERSION: {
    status: 400,
    message: ({ program, version, versions }: { program: string; version: string; versions: string }) =>
      `Cannot start "${program}": Envoy version ${version} is not supported (supported versions: ${versions} and newer)`,
    hint: () => 'install a supported version, or skip this check with -ignore-envoy-compatibility',
  },
  PROXY_NOT_TRANSPARENT: {
    status: 400,
    message: ({ id }: { id: string }) => `Cannot redirect traffic to "${id}": the proxy is not in transparent mode`,
    hint: () =>
      'set `Mode` to "transparent" in proxy-defaults or in the registration, so that the proxy accepts redirected connections',
  },
  LINUX_REQUIRED: {
    status: 400,
    message: ({ name, platform }: { name: string; platform: string }) =>
      `Cannot run "${name}" on ${platform}: the command needs Linux`,
    hint: () => 'run it on the Linux machine or in the pod whose traffic it redirects',
  },
  REDIRECT_FAILED: {
    status: 500,
    message: ({ reason }: { reason: string }) => `Failed to redirect traffic: ${reason}`,
    hint: () => 'redirection requires root or CAP_NET_ADMIN, and either nftables or iptables',
  },
  GRPC_CLOSED: {
    status: 400,
    message: () => 'Cannot start Envoy: the agent has no open gRPC port for xDS',
    hint: () => 'set `ports.grpc` (for example to 8502) in the server configuration and restart the server',
  },
  GRPC_WITHOUT_CA: {
    status: 400,
    message: () => 'Cannot start Envoy: the gRPC port uses TLS, but no CA certificate is configured to verify it',
    hint: () => 'specify the CA certificate with -grpc-ca-file',
  },
  LOCK_CONFLICT: {
    status: 409,
    message: ({ key, reason }: { key: string; reason: string }) => `Failed to lock "${key}": ${reason}`,
    hint: () =>
      'all clients that lock the same prefix must use the same -n, and the prefix must not be used for anything else',
  },
  INPUT_TOO_LARGE: {
    status: 400,
    message: ({ source, limitBytes }: { source: string; limitBytes: number }) =>
      `Failed to read "${source}": input is larger than ${limitBytes} bytes`,
  },
  /**
   * `doing` is the error prefix of Consul's CLI ("Error listing services"). The hint comes from the underlying error.
   */
  REQUEST_FAILED: {
    status: 500,
    message: ({ doing, reason }: { doing: string; reason: string; hint: string }) => `${doing}: ${reason}`,
    hint: ({ hint }: { doing: string; reason: string; hint: string }) => hint,
  },
})
