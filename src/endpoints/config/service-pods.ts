/**
 * Reads the pods of a service, each with the sidecar registrations of all its names.
 */
import type { NodeService } from '#codec'
import { POD_UID_META_KEY, type PodSidecars } from '#mesh'
import type { ReadTx } from '#state'
import { grantsPodPermissions } from '../acl/pod-permissions.ts'

/** On a machine, the registrations that share a sidecar's listener count as one pod. */
export function readServicePods(tx: ReadTx, service: string): readonly PodSidecars[] {
  return tx.services.connectFor(service).flatMap(({ node, service: own }) => {
    if (own.Kind !== 'connect-proxy') return []
    // Any service's token can write a pod's UID and address, but not the meta that marks the controller's registrations.
    const isProtected = grantsPodPermissions(node.Node, own.Meta)
    const isBeside = ({ Kind, Address, Meta }: NodeService) =>
      Kind === 'connect-proxy' && Address === own.Address && (!isProtected || grantsPodPermissions(node.Node, Meta))
    const uid = own.Meta?.[POD_UID_META_KEY]
    const candidates = uid
      ? tx.services.ofPod(uid).flatMap((each) => (each.node.Node === node.Node ? each.service : []))
      : tx.services.ofNode(node.Node).filter(({ Port }) => Port === own.Port)
    return [candidates.filter(isBeside)]
  })
}
