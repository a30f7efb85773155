/**
 * Derives the permissions of a pod-bound token from the catalog: the token can act as the services that the Kubernetes
 * controller has registered for its pod.
 *
 * The catalog does not record who wrote a registration, so two rules guard against forged registrations. Writing a
 * registration that grants permissions requires `node:write` on its node (registration-acl.ts). A registration is also
 * ignored unless it is on the node where the pod runs. The pod's UID tells clusters with equal node names apart.
 */
import { isPodBindingRule, podServiceAclPolicies } from '#acl'
import { foldCase } from '#base'
import type { ACLPolicy, ACLToken, NodeService } from '#codec'
import {
  POD_MANAGED_BY_META_VALUE,
  POD_UID_META_KEY,
  parseVirtualNodeName,
  splitQualifiedName,
  VIRTUAL_NODE_NAME_SUFFIX,
} from '#mesh'
import type { ReadTx, ServiceInstance } from '#state'

/** Whether a registration on this node grants permissions to the pod whose UID is in the service meta. */
export function grantsPodPermissions(node: string, meta: NodeService['Meta'] | undefined): boolean {
  return (
    foldCase(node).endsWith(VIRTUAL_NODE_NAME_SUFFIX) &&
    meta?.['managed-by'] === POD_MANAGED_BY_META_VALUE &&
    !!meta[POD_UID_META_KEY]
  )
}

/** Whether this datacenter has pod-bound tokens, or a binding rule that creates them. */
export function usesPodBoundTokens(tx: ReadTx): boolean {
  return (
    tx.aclBindingRules.all().some(isPodBindingRule) || tx.aclTokens.all().some((token) => token.KubernetesPod !== null)
  )
}

const serviceOf = ({ Kind, Service, Proxy: proxy }: NodeService): string =>
  foldCase(Kind === 'connect-proxy' ? proxy.DestinationServiceName : Service)

/**
 * Returns the registrations that a token's permissions derive from. The read watches only the registrations of the
 * token's pod.
 */
export function readTokenPodRegistrations(
  tx: ReadTx,
  { KubernetesPod: pod, Local }: ACLToken,
): readonly ServiceInstance[] {
  if (pod === null || !Local) return []
  return tx.services.ofPod(pod.UID).filter(({ node, service }) => {
    const name = serviceOf(service)
    const { namespace, name: unqualified } = splitQualifiedName(name)
    return (
      grantsPodPermissions(node.Node, service.Meta) &&
      // `pod.Node` is empty before Kubernetes 1.30, because older ServiceAccount tokens do not include the node.
      (pod.Node === '' || parseVirtualNodeName(node.Node)?.node === foldCase(pod.Node)) &&
      service.Meta?.['k8s-namespace'] === pod.Namespace &&
      (service.Kind === '' ||
        service.Kind === 'connect-proxy' ||
        (service.Kind === 'api-gateway' && unqualified !== name)) &&
      // A qualified service name must be in the pod's namespace. An unqualified name is accepted for any pod, because
      // pods still use such names during the migration to namespaces.
      (namespace === pod.Namespace || unqualified === name)
    )
  })
}

/** Whether a token is one that any pod can get: it is bound to a pod, and no binding rule has given it a policy or role. */
export const hasOnlyPodIdentity = ({ KubernetesPod, Policies, Roles, TemplatedPolicies }: ACLToken): boolean =>
  KubernetesPod !== null && !Policies?.length && !Roles?.length && !TemplatedPolicies?.length

/** Returns the policies that a token has through its pod; none if it is not bound to a pod. */
export function derivePodTokenPolicies(tx: ReadTx, token: ACLToken): readonly ACLPolicy[] {
  if (token.KubernetesPod === null) return []
  return podServiceAclPolicies(readTokenPodRegistrations(tx, token).map(({ service }) => serviceOf(service)))
}
