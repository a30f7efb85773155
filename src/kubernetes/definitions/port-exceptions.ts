/**
 * The audit label and the PortException resource. Neither is a config entry: they apply only to their own cluster's pods.
 */
import type { KubeObject, KubeResourceType } from '../api/kube-api.ts'
import { CONSUL_API_GROUP, type Condition } from './custom-resources.ts'

/** The namespace label that, with the value `true`, turns on audit mode. */
export const AUDIT_LABEL = 'hanse/audit'

/** The resource type of PortException. */
export const PORT_EXCEPTIONS: KubeResourceType = {
  group: CONSUL_API_GROUP,
  version: 'v1alpha1',
  plural: 'portexceptions',
  kind: 'PortException',
  namespaced: true,
}

/** Opens container ports to callers outside the mesh. `service` is the pods' identity, or one of their Services. */
export interface PortException extends KubeObject {
  readonly spec: { readonly service: string; readonly ports: readonly number[] }
  readonly status?: { readonly conditions?: readonly Condition[] }
}

/** Returns the ports that exceptions open on a pod. @param names - its identity and Services, without the namespace */
export const exceptedPorts = (
  objects: readonly PortException[],
  namespace: string,
  names: readonly string[],
): readonly number[] =>
  objects.flatMap(({ metadata, spec }) =>
    metadata.namespace === namespace && names.includes(spec.service) ? spec.ports : [],
  )
