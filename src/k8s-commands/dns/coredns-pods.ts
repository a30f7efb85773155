/**
 * Finds the pods that load the Corefile.
 */
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { CoreDnsPodSpec } from './coredns-plugins.ts'

interface Deployment {
  readonly spec?: {
    readonly selector?: { readonly matchLabels?: Readonly<Record<string, string>> }
    readonly template: {
      readonly spec: CoreDnsPodSpec & {
        readonly volumes?: readonly { readonly configMap?: { readonly name: string } }[]
      }
    }
  }
  readonly status?: { readonly replicas?: number; readonly updatedReplicas?: number }
}

interface PodList {
  readonly items: readonly { readonly spec: CoreDnsPodSpec; readonly status?: { readonly phase?: string } }[]
}

const UNKNOWN_POD: CoreDnsPodSpec = { containers: [] }

/**
 * Returns the specs of CoreDNS's present and future pods, which differ during an upgrade, and the ConfigMaps that it
 * mounts. Tolerates failed reads, because a user may have access only to the Corefile.
 */
export async function readCoreDnsPods(
  namespace: string,
  tools: Pick<ClusterTools, 'get'>,
): Promise<{ readonly pods: readonly CoreDnsPodSpec[]; readonly configMaps: readonly string[] }> {
  const read = <T>(...args: readonly string[]) =>
    tools.get<T>([...args, '--namespace', namespace]).catch(() => undefined)
  const { spec, status } = (await read<Deployment>('deployment', 'coredns')) ?? {}
  if (spec === undefined) return { pods: [], configMaps: [] }
  const labels = Object.entries(spec.selector?.matchLabels ?? { 'k8s-app': 'kube-dns' })
  const list = await read<PodList>('pods', '--selector', labels.map((label) => label.join('=')).join())
  const present = list?.items
    .filter((pod) => !['Failed', 'Succeeded'].includes(pod.status?.phase ?? ''))
    .map((pod) => pod.spec)
  const hasOldPods = (status?.updatedReplicas ?? 0) < (status?.replicas ?? 0)
  return {
    pods: [spec.template.spec, ...(present ?? (hasOldPods ? [UNKNOWN_POD] : []))],
    configMaps: spec.template.spec.volumes?.flatMap(({ configMap }) => configMap?.name ?? []) ?? [],
  }
}
