/**
 * Applies the test's custom resources: the check `config entries`.
 */
import { errorMessageOf } from '#base'
import { type CustomResourceObject, isInstalledAsSecondary } from '#kubernetes'
import { listObjects } from '../cluster/mesh-pods.ts'
import { syncProblemOf, unpublishedConditionOf } from '../cluster/unsynced-resources.ts'
import { waitFor } from '../helm/install.ts'
import { adviseOnInstallation } from './advice.ts'
import { applyObjects, RESOURCE_KINDS } from './test-namespace.ts'
import { ALLOW_INTENTION, routingResources } from './test-objects.ts'
import { failed, record, skipped, type TestCluster, type TestRun } from './test-run.ts'

const lacksGrant = ({ status }: CustomResourceObject) =>
  status?.conditions?.some(({ type, reason }) => type === 'Synced' && reason === 'NotGrantedError')

/** @returns where the routing resources apply */
async function assertSynced(
  cluster: TestCluster,
  run: TestRun,
  isLast: boolean,
): Promise<'nowhere' | 'here' | 'everywhere'> {
  const objects = await listObjects<CustomResourceObject>(cluster.tools, RESOURCE_KINDS, '--namespace', run.namespace)
  if (objects.some(lacksGrant)) return 'nowhere'
  for (const object of objects) {
    const problem = syncProblemOf(object)
    if (problem !== undefined) throw new Error(`${object.kind} ${object.metadata.name}: ${problem}`)
  }
  const unpublished = objects.flatMap((object) => unpublishedConditionOf(object) ?? [])
  // Otherwise, the next cluster would race the primary's publication, and might need a grant.
  const pending = unpublished.find(({ status }) => status === 'Unknown')
  if (pending && !isLast && !isInstalledAsSecondary(cluster.settings)) throw new Error(pending.message)
  const outage = unpublished.find(({ reason }) => reason === 'PrimaryUnreachable')
  if (outage) {
    const hint = 'the other checks use the resources of this cluster; see "hanse k8s status"'
    record(run, [cluster], 'publication', skipped(outage.message, hint))
  }
  return unpublished.length === 0 ? 'everywhere' : 'here'
}

/** Where the test's config entries are written. */
export interface TestConfig {
  /** The clusters that hold the intentions. Empty if they could not be applied. */
  readonly holders: readonly TestCluster[]
  /** Whether the splitter and the resolvers are stored. */
  readonly hasRouting: boolean
}

/**
 * Applies the resources in one cluster after the other, until one publishes them. The others get them by replication,
 * which is then tested too. If none does, each has the intentions and the routing for its own pods.
 *
 * @param clusters - the likeliest writer first
 */
export async function applyConfig(clusters: readonly TestCluster[], run: TestRun): Promise<TestConfig> {
  const holders: TestCluster[] = []
  let hasRouting = true
  const seconds = Math.ceil(run.startMs / 1_000)
  for (const cluster of clusters) {
    holders.push(cluster)
    try {
      const apply = () => applyObjects([ALLOW_INTENTION, ...routingResources(run)], cluster, run)
      await waitFor('the custom resources to be accepted', apply, run, seconds)
      const check = () => assertSynced(cluster, run, cluster === clusters.at(-1))
      const scope = await waitFor('the custom resources to be synced', check, run, seconds)
      if (scope === 'everywhere') return { holders, hasRouting: true }
      hasRouting &&= scope === 'here'
    } catch (error) {
      const otherwise = {
        cause: 'the controller cannot write to the servers',
        hint: "read the controller's log",
      }
      record(
        run,
        [cluster],
        'config entries',
        failed(errorMessageOf(error), (await adviseOnInstallation(cluster)) ?? otherwise),
      )
      return { holders: [], hasRouting: false }
    }
  }
  return { holders, hasRouting }
}
