/**
 * Picks the caller to diagnose if a service runs in several Kubernetes clusters of a datacenter. Each cluster has its
 * own Services and routes. Pure.
 */
import type { CheckServiceNode, NodeService } from '#codec'
import { clusterOfInstance } from '#mesh'
import { type CallDiagnosisQuery, type FetchResult, fetchedValueOr, type ServiceFacts } from './facts.ts'
import { findUpstream } from './upstream.ts'

type Question = Pick<CallDiagnosisQuery, 'destination' | 'datacenter' | 'target' | 'cluster' | 'peer'>

/** Picks a sidecar of the requested cluster. Without one, machines and the cluster that runs the servers come first. */
export function pickSidecar(endpoints: readonly CheckServiceNode[], question: Question): NodeService | undefined {
  const all = endpoints.flatMap(({ Service }) => (Service?.Kind === 'connect-proxy' ? [Service] : []))
  const own = all.filter((each) => clusterOfInstance(each) === question.cluster)
  const sidecars = own.length > 0 || question.cluster !== '' ? own : all
  return sidecars.find((each) => findUpstream(each, question)) ?? sidecars[0]
}

/** The cluster whose records apply to the call. */
export const callerCluster = ({ cluster }: Question, sidecar: NodeService | undefined): string =>
  sidecar ? clusterOfInstance(sidecar) : cluster

const mapped = <T>(result: FetchResult<T>, map: (value: T) => T): FetchResult<T> =>
  'value' in result ? { ...result, value: map(result.value) } : result

/** Leaves out the other clusters' instances and proxies, whose state says nothing about this call. */
export function withinCluster(service: ServiceFacts, cluster: string): ServiceFacts {
  const isOwn = ({ Service }: CheckServiceNode) => clusterOfInstance(Service ?? {}) === cluster
  const own = (nodes: readonly CheckServiceNode[]) => nodes.filter(isOwn)
  const elsewhere = new Set(
    fetchedValueOr(service.meshEndpoints, [])
      .filter((each) => !isOwn(each))
      .map(({ Node }) => Node?.Node),
  )
  return {
    ...service,
    instances: mapped(service.instances, own),
    meshEndpoints: mapped(service.meshEndpoints, own),
    proxies: mapped(service.proxies, (reply) => ({
      ...reply,
      Proxies: (reply.Proxies ?? []).filter(({ Node }) => !elsewhere.has(Node)),
    })),
  }
}
