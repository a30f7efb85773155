/**
 * Prepares the replacement of Consul's Helm release by an upgrade to this chart.
 *
 * An upgrade keeps the Services with their addresses, and the CRDs with their resources. Uninstalling Consul's chart would
 * delete both.
 */
import { isDeepStrictEqual } from 'node:util'
import { CONSUL_API_GROUP, type KubeObject } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { listObjects } from '../cluster/mesh-pods.ts'
import { isSameRelease, listReleaseSettings, owningHelmRelease } from '../cluster/releases.ts'
import { findExistingObjects, type RenderedChart } from '../preflight/preflight.ts'

/** The fields that an upgrade cannot change, or not correctly. */
interface ReleaseObject extends KubeObject {
  readonly spec?: { readonly selector?: unknown; readonly ports?: readonly { readonly port: number }[] }
  readonly roleRef?: unknown
}

/** What stands between a cluster with Consul and the installation. */
export interface ConsulReleasePlan {
  readonly problems: readonly string[]
  /** The StatefulSets and pods of Consul's servers. */
  readonly runningServers: readonly string[]
  clearTheWay(): Promise<void>
}

const idOf = ({ kind, metadata }: KubeObject) => `${kind}/${metadata.name}`
const immutablePartOf = ({ kind, spec, roleRef }: ReleaseObject) =>
  kind === 'Deployment' || kind === 'DaemonSet' ? spec?.selector : roleRef

/** Helm's patch would mix up a Service's TCP and UDP ports with the same number, as for DNS. */
const hasSharedPortNumber = ({ spec: { ports = [] } = {} }: ReleaseObject) =>
  new Set(ports.map(({ port }) => port)).size < ports.length

/**
 * @param secrets - the existing Secrets that the new release reads
 * @param installs - false if another tool installs the chart, which then has its own rules of ownership
 */
export async function planConsulRelease(
  { settings, objects }: RenderedChart,
  secrets: readonly KubeObject[],
  tools: ClusterTools,
  installs: boolean,
): Promise<ConsulReleasePlan> {
  const wanted: readonly ReleaseObject[] = objects.filter(({ metadata }) => !metadata.annotations?.['helm.sh/hook'])
  const existing = installs ? await findExistingObjects<ReleaseObject>(wanted, tools) : []
  const definitions = await listDefinitions(tools)
  const isOwned = (object: KubeObject) => {
    const owner = owningHelmRelease(object)
    return owner !== undefined && isSameRelease(owner, settings)
  }
  // A running controller would delete the config entries of terminating resources.
  const terminating = definitions.filter(
    ({ metadata }) => metadata.deletionTimestamp !== undefined && metadata.name.endsWith(`.${CONSUL_API_GROUP}`),
  )
  const wantedById = new Map(wanted.map((each) => [idOf(each), each]))
  const unchangeable = existing.filter(
    (each) => !isDeepStrictEqual(immutablePartOf(each), immutablePartOf(wantedById.get(idOf(each)) ?? each)),
  )
  const withSharedPorts = existing.flatMap((each) => wantedById.get(idOf(each)) ?? []).filter(hasSharedPortNumber)
  const kept = [...definitions, ...secrets.filter((each) => !wantedById.has(idOf(each)))].filter(isOwned).map(idOf)
  return {
    problems: [
      ...terminating.map(
        ({ metadata }) => `the CRD ${metadata.name} is being deleted: save its resources, and remove their finalizers`,
      ),
      ...existing
        .filter((each) => !isOwned(each))
        .map((each) => `${idOf(each)} does not belong to release "${settings.release}", so Helm would not adopt it`),
    ],
    runningServers: await findConsulServers(settings.release, tools),
    async clearTheWay() {
      // Helm deletes the objects that this chart lacks, such as the Gateway API's CRDs with all their resources.
      if (kept.length > 0) await tools.kubectl(['annotate', '--overwrite', ...kept, 'helm.sh/resource-policy=keep'])
      if (unchangeable.length > 0) await tools.kubectl(['delete', '--ignore-not-found', ...unchangeable.map(idOf)])
      for (const service of withSharedPorts) {
        const patch = JSON.stringify({ spec: { ports: service.spec?.ports } })
        await tools.kubectl(['patch', idOf(service), '--type=merge', '--patch', patch])
      }
    },
  }
}

/** Reads only the metadata, because the schemas of all CRDs can exceed the limit on kubectl's output. */
async function listDefinitions(tools: ClusterTools): Promise<readonly KubeObject[]> {
  const template = '{range .items[*]}{.metadata}{"\\n"}{end}'
  const lines = (await tools.kubectl(['get', 'crds', `--output=jsonpath=${template}`])).split('\n').filter(Boolean)
  return lines.map((line) => ({ kind: 'CustomResourceDefinition', metadata: JSON.parse(line) }))
}

async function findConsulServers(release: string, tools: ClusterTools): Promise<readonly string[]> {
  if ((await listReleaseSettings(tools, 'here')).some((each) => each.release === release)) return []
  // The last requirement excludes the pods of an interrupted restore.
  const selector = `app=consul,component=server,release=${release},app.kubernetes.io/name!=hanse`
  return (await listObjects<KubeObject>(tools, 'statefulsets,pods', '--selector', selector)).map(idOf)
}
