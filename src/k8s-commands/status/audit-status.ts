/**
 * The part of `hanse k8s status` that lists the namespaces in audit mode, and the port exceptions.
 */
import { errorMessageOf } from '#base'
import {
  AUDIT_LABEL,
  BYPASS_CONDITION,
  type ControllerSettings,
  isAudited,
  type KubeObject,
  PORT_EXCEPTIONS,
  type PortException,
} from '#kubernetes'
import { type ClusterTools, KIND_NOT_SERVED } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import { ALL_NAMESPACES_ARGS, listObjects } from '../cluster/mesh-pods.ts'

/** Lists the PortExceptions of all namespaces; none if the chart is too old to have their CRD. */
export const listPortExceptions = (tools: ClusterTools): Promise<readonly PortException[]> =>
  listObjects<PortException>(tools, `${PORT_EXCEPTIONS.plural}.${PORT_EXCEPTIONS.group}`, ...ALL_NAMESPACES_ARGS).catch(
    (error: unknown) => {
      if (!KIND_NOT_SERVED.test(errorMessageOf(error))) throw error
      return []
    },
  )

function exceptionFinding({ metadata, spec, status }: PortException): Finding {
  const what = `PortException ${metadata.namespace}/${metadata.name}`
  const [synced] = status?.conditions ?? []
  if (synced?.status !== 'True')
    return { level: 'problem', what, text: synced?.message || 'not yet reconciled by the controller' }
  const text = `${spec.service} accepts plaintext on ${spec.ports.join(', ')}`
  const bypass = status?.conditions?.find(({ type }) => type === BYPASS_CONDITION)
  if (bypass?.status === 'Unknown')
    return { level: 'warning', what, text: `${text}; not checked against the intentions: ${bypass.message}` }
  if (bypass?.status !== 'True') return { level: 'ok', what, text }
  const hint =
    'send outside clients through a gateway or to a port of their own, or admit only trusted ones with a NetworkPolicy'
  return { level: 'warning', what, text: bypass.message, hint }
}

/** Reports where the cluster's pods accept more than their intentions allow. */
export async function checkAuditMode(
  { injection }: ControllerSettings,
  tools: ClusterTools,
): Promise<readonly Finding[]> {
  const [namespaces, exceptions] = await Promise.all([
    listObjects<KubeObject>(tools, 'namespaces', '--selector', AUDIT_LABEL),
    listPortExceptions(tools),
  ])
  const labeled = namespaces.filter(({ metadata }) => metadata.labels?.[AUDIT_LABEL] === 'true')
  const warning = (what: string, isInEffect: boolean, hint: string): Finding[] => {
    const names = labeled
      .filter((each) => isAudited(each, injection) === isInEffect)
      .map(({ metadata }) => metadata.name)
    return names.length === 0 ? [] : [{ level: 'warning', what, text: names.join(', '), hint }]
  }
  return [
    ...warning(
      'audit mode',
      true,
      `these namespaces accept plaintext and calls without an intention; apply the output of "hanse intention suggest -namespace NAME", then remove the label ${AUDIT_LABEL}`,
    ),
    ...warning(
      'audit label without effect',
      false,
      'audit mode requires the Helm value connectInject.allowAuditMode, and a namespace that the mesh does not exclude',
    ),
    ...exceptions.map(exceptionFinding),
  ]
}
