/**
 * Starts the leader's tasks for catalog sync. See docs/guides/catalog-sync.md.
 */
import { errorMessageOf, SECOND_MS } from '#base'
import { clientError } from '#client'
import type { LeaderTasks } from '../controller/leader-tasks.ts'
import { forEachConcurrently } from '../registration/concurrent-writes.ts'
import { CATALOG_RESYNC_MS } from '../registration/pod-registrations.ts'
import type { RegistrationInformers } from '../registration/registration-informers.ts'
import { ServiceInformers } from '../registration/service-informers.ts'
import { ServiceNameCache } from './service-names.ts'
import { SyncedCatalog } from './synced-catalog.ts'
import { ToCatalogReconciler } from './to-catalog.ts'
import { ToKubernetesReconciler } from './to-kubernetes.ts'

const NAMES_POLL_MS = 2 * SECOND_MS

type Tasks = Pick<LeaderTasks, 'settings' | 'dependencies' | 'start' | 'startPublisher' | 'localAclReady'> & {
  readonly servers: Pick<LeaderTasks['servers'], 'as'>
}

/**
 * Starts the directions that are enabled, and removes the synced instances if that direction is not.
 * @param registration - undefined if injection is disabled
 */
export function startCatalogSyncTasks(tasks: Tasks, registration: RegistrationInformers | undefined): void {
  const { settings, dependencies } = tasks
  const { toConsul, toK8S } = settings.catalogSync
  if (!toConsul) startCleanup(tasks)
  if (!toConsul && !toK8S) return
  const names = new ServiceNameCache(settings.cluster)
  tasks.start('service names for catalog sync', NAMES_POLL_MS, async () => names.read(await clientOf(tasks)))
  if (toConsul) {
    const informers = registration?.services ?? new ServiceInformers(() => false, settings.catalogSync, dependencies)
    const services = new ToCatalogReconciler(settings, { informers, names }, dependencies, () => task.trigger())
    const task = tasks.startPublisher('synced Services in the catalog', CATALOG_RESYNC_MS, async () =>
      services.reconcile(await clientOf(tasks)),
    )
  }
  if (toK8S) {
    const services = new ToKubernetesReconciler(settings, names, dependencies, () => task.trigger())
    const task = tasks.start('ExternalName Services', CATALOG_RESYNC_MS, () => services.reconcile())
  }
}

async function clientOf({ localAclReady, servers }: Tasks) {
  await localAclReady.promise
  return servers.as('local')
}

function startCleanup(tasks: Tasks): void {
  const catalog = new SyncedCatalog(tasks.settings)
  let isDone = false
  tasks.start('the removal of synced Services', CATALOG_RESYNC_MS, async () => {
    if (isDone) return
    try {
      await catalog.read(await clientOf(tasks))
    } catch (error) {
      // Without managed ACLs the controller never gets a token, and the servers warn about each denied request.
      isDone = !tasks.settings.acls.manage && clientError.is(error, 'API_STATUS') && error.facts['statusCode'] === 403
      // Most releases have never synced, and must not report a failure of catalog sync.
      return tasks.dependencies.log.debug('failed to list synced instances', { error: errorMessageOf(error) })
    }
    const client = await clientOf(tasks)
    const rejections = await forEachConcurrently([...catalog.keys()], async (key) => {
      while (catalog.countOf(key) > 0) await catalog.write(client, key, undefined)
    })
    for (const { error } of rejections) throw error
    isDone = true
  })
}
