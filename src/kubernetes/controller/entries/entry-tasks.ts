/**
 * Starts the leader's task for each kind of custom resource, and triggers it when another cluster changes an entry.
 */
import { errorMessageOf, resolveDefaults, SECOND_MS, sleep } from '#base'
import { type SendQuery, watchBlockingQuery, watchWithRetry } from '#client'
import { Informer } from '../../api/informer.ts'
import type { CustomResourceKind, CustomResourceObject } from '../../definitions/custom-resources.ts'
import type { ServiceNaming } from '../../definitions/naming.ts'
import type { LeaderTasks } from '../leader-tasks.ts'
import { MessageDeduplicator } from '../repeat-filter.ts'
import { hasExternalServers, joinsByInvitation, meetsFederationPrerequisites } from '../settings.ts'
import { reconcileConfigEntries } from './config-entries.ts'

const RESYNC_MS = 30 * SECOND_MS
const OLD_ENTRY_RECHECK_MS = 3 * SECOND_MS
/** Limits how often changes of other clusters trigger a run, which reads all entries of its kind from the primary. */
const WATCH_PAUSE_MS = 2 * SECOND_MS

/** Starts the task that syncs the custom resources of one kind. */
export function startConfigEntryTask(tasks: LeaderTasks, kind: CustomResourceKind, naming: ServiceNaming): void {
  const { settings, dependencies } = tasks
  const { clock, signal, log } = dependencies
  const repeatFilter = new MessageDeduplicator(clock)
  const mayShareEntries = meetsFederationPrerequisites(settings) || hasExternalServers(settings)
  const options = {
    defaults: resolveDefaults(settings.defaults),
    isInvited: joinsByInvitation(settings),
    needsGrants: settings.acls.manage,
  }
  const onChange = () => task.trigger()
  const objects = new Informer<CustomResourceObject>({ resource: kind, onChange }, dependencies)
  const reconcile = async () => {
    const { client, place: datacenters } = await tasks.entryWriter()
    const place = { ...datacenters, cluster: settings.cluster }
    await tasks.secrets.ready
    if (objects.all.length > 0) firstResource.resolve()
    return await reconcileConfigEntries(kind, objects.all, place, { ...dependencies, repeatFilter, client }, naming, {
      ...options,
      keepsOrphans: tasks.secrets.has(tasks.names.restoreMarker),
    })
  }
  const logFailure = (error: unknown) =>
    log.debug('failed to check for changed config entries', { kind: kind.entryKind, reason: errorMessageOf(error) })
  const watchEntries = () => {
    const ask: SendQuery = (path, query) => tasks.servers.as('local').expect('GET', path, { query, signal })
    void watchWithRetry(() => watchBlockingQuery({ path: `/v1/config/${kind.entryKind}` }, { ask, clock, signal }), {
      ...dependencies,
      retry: { minMs: WATCH_PAUSE_MS, maxMs: RESYNC_MS },
      onValue() {
        onChange()
        return sleep(clock, WATCH_PAUSE_MS, signal)
      },
      onFailure: logFailure,
    })
  }
  // Started outside a run, where its pending request would keep the run's watchdog paused.
  const firstResource = Promise.withResolvers<void>()
  if (mayShareEntries) void firstResource.promise.then(watchEntries)

  let isRecheckScheduled = false
  const run = async () => {
    await objects.ready
    if (objects.all.length === 0) {
      // Without resources there are only leftovers to remove, which can wait for the next resync.
      if (mayShareEntries) await reconcile().catch(logFailure)
      return
    }
    const isWaiting = await reconcile()
    if (!isWaiting || isRecheckScheduled) return
    // Poll, because no Kubernetes event signals that a replaced config entry has become unused and can be deleted.
    isRecheckScheduled = true
    const recheck = () => {
      isRecheckScheduled = false
      onChange()
    }
    void sleep(clock, OLD_ENTRY_RECHECK_MS, signal).then(recheck, () => undefined)
  }
  // A resource keeps its finalizer, and lacks a current `Synced` condition, until its change is stored.
  const task = tasks.startPublisher(`config entries of kind ${kind.entryKind}`, RESYNC_MS, run, () => true)
}
