/**
 * The audit label and the PortException resource. Neither is a config entry: they apply only to their own cluster's pods.
 */

import { splitQualifiedName } from '#base'
import type { ExceptedPort } from '#codec'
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

/** The condition that is true while an exception gets around a JWT requirement or an L7 deny. */
export const BYPASS_CONDITION = 'BypassesIntentions'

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

/** Returns a resource for one port. Applying it leaves the exceptions of the service's other ports as they are. */
export function portExceptionFor({ Service, Port }: ExceptedPort): PortException {
  const { namespace, name } = splitQualifiedName(Service.toLowerCase())
  const { group, version, kind } = PORT_EXCEPTIONS
  return {
    apiVersion: `${group}/${version}`,
    kind,
    metadata: { name: `${name}-port-${Port}`, namespace },
    spec: { service: name, ports: [Port] },
  }
}
