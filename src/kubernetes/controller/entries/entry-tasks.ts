/**
 * Starts the leader's two tasks for each kind of custom resource, and triggers them when the servers' entries change. The
 * local task needs only the cluster's own servers, so that an unreachable primary delays only the publish task.
 */
import { errorMessageOf, HOUR_MS, raceWithAbort, SECOND_MS, sleep } from '#base'
import { isPerDatacenterKind, LOCAL_KINDS } from '#mesh'
import { Informer } from '../../api/informer.ts'
import type { CustomResourceKind, CustomResourceObject } from '../../definitions/custom-resources.ts'
import { isServiceIntentionsKind } from '../../definitions/namespace-rules.ts'
import type { ServiceNaming } from '../../definitions/naming.ts'
import type { RegistrationInformers } from '../../registration/registration-informers.ts'
import type { LeaderTasks } from '../leader-tasks.ts'
import type { Reconciler } from '../reconciler.ts'
import { MessageDeduplicator } from '../repeat-filter.ts'
import { hasExternalServers, joinsByInvitation, meetsFederationPrerequisites } from '../settings.ts'
import { ConfigEntrySync } from './config-entries.ts'
import { CoverageReporter } from './coverage-task.ts'
import { watchEntries } from './entry-watches.ts'
import { reportLimitCoverage } from './limit-coverage.ts'
import { localEntriesQuery, localEntryStore } from './local-stores.ts'
import { hasLocalEntries } from './local-sync.ts'
import type { EntryWriter } from './publish-inputs.ts'

const RESYNC_MS = 30 * SECOND_MS
/** Polling keeps the cost of the condition `Enforceable` independent of how often pods change. */
const COVERAGE_RESYNC_MS = 10 * SECOND_MS
const RECHECK_MS = 3 * SECOND_MS
/** Limits how often changes of other clusters trigger a run, which reads all entries of its kind from the primary. */
const WATCH_PAUSE_MS = 2 * SECOND_MS
/** `-wait` stops waiting for a primary that has been silent for this long. */
const PRIMARY_PATIENCE_MS = 5 * SECOND_MS
/** After this long without a login at the primary, the resources report it as unreachable. */
const LOGIN_PATIENCE_MS = 10 * SECOND_MS

/** Starts the tasks that sync the custom resources of one kind. @param informers - undefined if injection is disabled */
export function startConfigEntryTasks(
  tasks: LeaderTasks,
  kind: CustomResourceKind,
  naming: ServiceNaming,
  informers?: RegistrationInformers,
): void {
  const { settings, dependencies } = tasks
  const { clock, log } = dependencies
  const place = { datacenter: settings.datacenter, cluster: settings.cluster }
  const options = { isInvited: joinsByInvitation(settings), needsGrants: settings.acls.manage }
  /** Since when the publish task has been waiting for a response. */
  let silentSinceMs: number | undefined
  let hasResponded = false
  const sync = new ConfigEntrySync(kind, place, naming, options, {
    ...dependencies,
    repeatFilter: new MessageDeduplicator(clock),
    onStored: () => publisher.trigger(),
    onFeedback: () => local.trigger(),
    onWaiting: (step) => rechecks[step](),
    onProgress() {
      silentSinceMs = clock.nowMs()
      hasResponded = true
    },
  })
  const onChange = () => local.trigger()
  const objects = new Informer<CustomResourceObject>({ resource: kind, onChange }, dependencies)

  // Started outside a run, where their pending requests would keep the run's watchdog paused.
  const firstResource = Promise.withResolvers<void>()
  const queries = [
    ...(meetsFederationPrerequisites(settings) || hasExternalServers(settings)
      ? [{ path: `/v1/config/${kind.entryKind}` }]
      : []),
    ...(hasLocalEntries(kind) ? [localEntriesQuery(kind, place)] : []),
  ]
  for (const query of queries)
    void firstResource.promise.then(() => watchEntries(tasks, query, WATCH_PAUSE_MS, onChange))

  const rechecks = { local: recheck(tasks, () => local), publish: recheck(tasks, () => publisher) }
  /** Without resources there are only leftovers to remove. Except for tombstones, they can wait for the next resync. */
  const unlessEmpty = (step: keyof typeof rechecks) => (error: unknown) => {
    if (objects.all.length > 0) throw error
    log.debug('failed to check for changed config entries', { kind: kind.entryKind, reason: errorMessageOf(error) })
    if (sync.hasTombstones) rechecks[step]()
  }
  const syncLocally = async (): Promise<void> => {
    await objects.ready
    await tasks.localAclReady.promise
    await tasks.secrets.ready
    if (objects.all.length > 0) firstResource.resolve()
    const keepsOrphans = tasks.secrets.has(tasks.names.restoreMarker)
    const inputs = { objects: objects.all, client: tasks.servers.as('local'), keepsOrphans }
    await tasks.rejectedEntries.track(local, sync.syncLocally(inputs)).catch(unlessEmpty('local'))
  }
  const publish = async (): Promise<void> => {
    if (!sync.knowsRecords) return
    silentSinceMs ??= clock.nowMs()
    hasResponded = false
    try {
      const publishing = sync.publish(() => entryWriterOf(tasks, kind))
      await tasks.rejectedEntries.track(publisher, publishing).catch(unlessEmpty('publish'))
    } finally {
      // The next attempt continues an outage, so that `-wait` does not wait for each one again.
      if (hasResponded) silentSinceMs = undefined
    }
  }
  // A resource keeps its finalizer, or lacks a current condition, until its change is stored and published.
  const isReported = () => sync.knowsRecords || !hasLocalEntries(kind)
  const local = tasks.startPublisher(`resources of kind ${kind.kind}`, RESYNC_MS, syncLocally, isReported)
  const publisher = tasks.startSync(`config entries of kind ${kind.entryKind}`, RESYNC_MS, publish)
  const isStalled = () => silentSinceMs !== undefined && clock.nowMs() - silentSinceMs >= PRIMARY_PATIENCE_MS
  tasks.publishers.push({ task: publisher, isReportedOnObject: () => true, isStalled })

  if (kind.entryKind === 'service-defaults') {
    const reportLimits = async () => {
      await tasks.localAclReady.promise
      const dependencies = { naming, client: tasks.servers.as('local'), status: sync.status }
      if (sync.knowsRecords) await reportLimitCoverage(kind, objects.all, dependencies)
    }
    tasks.start('the coverage of rate limits', COVERAGE_RESYNC_MS, reportLimits, COVERAGE_RESYNC_MS)
  }
  if (!isServiceIntentionsKind(kind)) return
  const reporter = new CoverageReporter(kind, naming, informers, sync.status)
  const recheckCoverage = recheck(tasks, () => coverage)
  const reportCoverage = async () => {
    await tasks.localAclReady.promise
    if (sync.knowsRecords && (await reporter.report(objects.all, tasks.servers.as('local')))) recheckCoverage()
  }
  const coverage = tasks.start('the coverage of intentions', COVERAGE_RESYNC_MS, reportCoverage, COVERAGE_RESYNC_MS)
}

/** Starts the task for a release without custom resources, whose earlier local entries would hide the federation's. */
export function startLocalEntryCleanup(tasks: LeaderTasks): void {
  tasks.start('the cleanup of local entries', HOUR_MS, async () => {
    await tasks.localAclReady.promise
    for (const entryKind of LOCAL_KINDS) {
      const store = localEntryStore({ entryKind }, tasks.settings, tasks.servers.as('local'))
      for (const { entry } of (await store.list()).values()) await store.delete(entry)
    }
  })
}

/** @throws if the controller has not been able to log in to the primary for a while */
async function entryWriterOf(tasks: LeaderTasks, { entryKind }: CustomResourceKind): Promise<EntryWriter> {
  const { datacenter } = tasks.settings
  if (isPerDatacenterKind(entryKind))
    return { client: tasks.servers.as('local'), place: { datacenter, primaryDatacenter: datacenter } }
  const { clock, signal } = tasks.dependencies
  const patience = new AbortController()
  const giveUp = () => patience.abort(new Error('the controller has not been able to log in to the primary datacenter'))
  sleep(clock, LOGIN_PATIENCE_MS, AbortSignal.any([signal, patience.signal])).then(giveUp, () => undefined)
  try {
    return await raceWithAbort(tasks.entryWriter(), patience.signal)
  } finally {
    patience.abort()
  }
}

/** Returns a function that triggers a task after a pause, for what no event signals. */
function recheck({ dependencies: { clock, signal } }: LeaderTasks, task: () => Reconciler): () => void {
  let isScheduled = false
  const trigger = () => {
    isScheduled = false
    task().trigger()
  }
  return () => {
    if (!isScheduled) void sleep(clock, RECHECK_MS, signal).then(trigger, () => undefined)
    isScheduled = true
  }
}
