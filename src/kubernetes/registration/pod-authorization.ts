/**
 * Authorizes pod registrations: decides which pods the controller registers, and as which services. No I/O.
 *
 * The controller writes to the catalog with its own token, so it must do the authorization itself. A pod's author
 * controls all of the pod's labels and annotations, including those that mark it as injected, so no label or annotation
 * grants any permission.
 */
import { foldCase } from '#base'
import type { KubeObject } from '../api/kube-api.ts'
import { INIT_CONTAINER } from '../injection/injected-pod.ts'
import type { InjectablePod } from '../injection/pods.ts'
import { SIDECAR_SUFFIX } from './instance-ids.ts'
import type { LoginPermissions, PodLogin } from './login-permissions.ts'

/**
 * Service names that pods may not register. Traffic for the Hanse servers and for other datacenters is routed to
 * whatever is registered under these names.
 */
export const SYSTEM_SERVICES: readonly string[] = ['consul', 'mesh-gateway']

/** The settings of a Helm release that determine which pods are registered, and under which service names. */
export interface PodRegistrationSettings {
  /** The name prefix of the Helm release's Kubernetes objects. */
  readonly name: string
  readonly namespace: string
  /**
   * Service names that pods may not register: those of the Hanse servers and of the gateways listed in the Helm values.
   */
  readonly reservedNames: readonly string[]
  /** The pods' ACL login settings; undefined without ACLs. */
  readonly login: PodLogin | undefined
}

/** The ServiceAccounts of a pod's namespace, and the ACL permissions that each account gets at login. */
export interface NamespaceLogins {
  readonly rights: LoginPermissions
  readonly accounts: readonly KubeObject[]
}

const SERVERS_FLAG = '-http-addr='

/** Whether the pod was injected to use the servers of another Helm release. */
export function belongsToOtherRelease({ spec }: InjectablePod, { name, namespace }: PodRegistrationSettings): boolean {
  const command = spec.initContainers?.find((container) => container.name === INIT_CONTAINER)?.['command']
  const words: readonly unknown[] = Array.isArray(command) ? command : []
  const flag = words.find((word): word is string => typeof word === 'string' && word.startsWith(SERVERS_FLAG))
  return (
    flag !== undefined && URL.parse(flag.slice(SERVERS_FLAG.length))?.hostname !== `${name}-server.${namespace}.svc`
  )
}

/**
 * Returns why a pod may not register as these services; undefined if it may.
 *
 * @param logins - undefined without ACLs
 */
export function registrationRejectionReason(
  { metadata: { namespace = '' }, spec }: InjectablePod,
  services: readonly string[],
  { reservedNames }: PodRegistrationSettings,
  logins: NamespaceLogins | undefined,
): string | undefined {
  const name = spec.serviceAccountName || 'default'
  for (const service of services) {
    const folded = foldCase(service)
    if (reservedNames.some((reserved) => foldCase(reserved) === folded)) {
      return `the service name "${service}" is reserved for the servers or a gateway`
    }
    if (folded.endsWith(SIDECAR_SUFFIX))
      return `service names that end with "${SIDECAR_SUFFIX}" are reserved for sidecars`
    if (logins === undefined) continue
    // A pod's ACL token stays valid after the pod's ServiceAccount is deleted.
    const own = logins.accounts.find(({ metadata }) => metadata.name === name) ?? { metadata: { name, namespace } }
    // A pod with several services mounts the tokens of other ServiceAccounts of its namespace.
    const accounts = services.length > 1 ? [own, ...logins.accounts] : [own]
    if (accounts.some((account) => logins.rights.allows(account, service))) continue
    const whose = services.length > 1 ? 'no ServiceAccount of its namespace has' : `its ServiceAccount "${name}" has no`
    return `${whose} write permission for the service "${service}"`
  }
  return undefined
}
