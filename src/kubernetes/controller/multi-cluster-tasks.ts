/**
 * Starts the leader's tasks for Multi-Cluster Services.
 */
import { MINUTE_MS } from '#base'
import { kubernetesError } from '../errors.ts'
import { isNamespaceAllowed } from '../injection/pod-options.ts'
import { withdrawServiceExports } from '../multi-cluster/export-writes.ts'
import { MultiClusterController } from '../multi-cluster/multi-cluster-controller.ts'
import type { LeaderTasks } from './leader-tasks.ts'

const RESYNC_MS = 10 * MINUTE_MS

export function startMultiClusterTasks(tasks: LeaderTasks): void {
  const { settings, dependencies } = tasks
  const client = async () => {
    await tasks.localAclReady.promise
    return tasks.servers.as('local')
  }
  if (!settings.multiClusterServices.enabled) {
    tasks.start('ServiceExports', RESYNC_MS, async () => withdrawServiceExports(await client(), settings.acls.manage))
    return
  }
  const controller = new MultiClusterController(
    {
      datacenter: settings.datacenter,
      isInMesh: (namespace) => isNamespaceAllowed(namespace, settings.injection),
      client,
      onExportChange: () => exports.trigger(),
      onImportChange: () => imports.trigger(),
    },
    dependencies,
  )
  const exports = tasks.startPublisher('ServiceExports', RESYNC_MS, async () => {
    await tasks.localAclReady.promise
    const { hasReadServers } = controller
    await controller.reconcileExports()
    if (!hasReadServers) throw kubernetesError('SERVERS_NOT_READY', { reason: 'their exports have not been read yet' })
  })
  const imports = tasks.startSync('ServiceImports', RESYNC_MS, () => controller.reconcileImports())
}
