/**
 * Implements `hanse k8s verify`: the order of its checks. A check whose precondition has failed does not run.
 */
import { isIPv6 } from 'node:net'
import { errorMessageOf, resolveNaming, uuid } from '#base'
import { hasExternalServers, isInstalledAsSecondary, kubernetesError, type Service } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { readReleaseSettings } from '../cluster/releases.ts'
import { runCallChecks } from './call-checks.ts'
import * as checks from './checks.ts'
import { checkMeshNames } from './mesh-names.ts'
import { assertCanExport, checkPeerCall, configureForPeer, removeTestExport } from './peer-checks.ts'
import { admitPods, awaitPods } from './start-pods.ts'
import { applyConfig, type TestConfig } from './test-config.ts'
import { applyObjects, assertNamespaceHasNoServices, assertNamespaceIsFree, deleteNamespace } from './test-namespace.ts'
import { denyIntentions, LOCAL_LABEL, ROLE_LABEL } from './test-objects.ts'
import {
  failed,
  RUN_LABEL,
  record,
  type StartedCluster,
  sharesDatacenter,
  siteOf,
  skipped,
  type TestCluster,
  type TestRun,
  type VerifyDependencies,
} from './test-run.ts'

/** Every cluster calls every other one. */
const MAX_CLUSTERS = 8
const DEFAULT_TIMEOUT_MS = 60_000
const LIFETIME_ALLOWANCE_MS = 600_000

/** The flags of `hanse k8s verify`. */
export interface VerifyOptions {
  readonly release: string | undefined
  /** The name of the temporary namespace. */
  readonly namespace?: string | undefined
  readonly labels?: Readonly<Record<string, string>>
  readonly timeoutMs?: number | undefined
  readonly idleMs?: number | undefined
  /** Tests only the calls between two peered clusters, each of which knows the other by its name in this list. */
  readonly peers?: readonly string[]
}

/**
 * Tests the releases with real pods, and reports each check.
 * @throws VERIFY_UNSUPPORTED, RELEASE_UNKNOWN, TOOL_FAILED, TOOL_MISSING, before anything is created
 */
export async function verifyClusters(
  given: readonly ClusterTools[],
  options: VerifyOptions,
  dependencies: VerifyDependencies,
): Promise<void> {
  const releases = await Promise.all(
    given.map(async (tools) => ({ tools, settings: await readReleaseSettings(options.release, tools) })),
  )
  const all = releases.map(({ settings }) => settings)
  const { peers } = options
  const clusters = releases.map(({ tools, settings }, at) => ({
    tools,
    settings,
    // The datacenters of two peers can have the same name.
    site: peers ? { ...siteOf(settings, [settings]), name: tools.name, peer: peers[at] } : siteOf(settings, all),
  }))
  const id = uuid(dependencies.random).slice(0, 8)
  const { namespace = `hanse-verify-${id}`, labels = {}, timeoutMs = DEFAULT_TIMEOUT_MS, idleMs = 0 } = options
  const run: TestRun = {
    ...dependencies,
    ...{ id, namespace, idleMs, startMs: timeoutMs, retryMs: Math.ceil(timeoutMs / 3) },
    labels: { ...labels, [RUN_LABEL]: id },
    lifetimeMs: 4 * timeoutMs + idleMs + LIFETIME_ALLOWANCE_MS,
    sites: clusters.map(({ site }) => site),
  }
  const reason = findObstacle(clusters, run)
  if (reason) throw kubernetesError('VERIFY_UNSUPPORTED', { reason })
  await Promise.all(clusters.map((cluster) => assertNamespaceIsFree(cluster, run)))
  const attached = clusters.filter(({ settings }) => hasExternalServers(settings))
  if (options.namespace) await Promise.all(attached.map((cluster) => assertNamespaceHasNoServices(cluster, run)))
  if (peers) await Promise.all(clusters.map(assertCanExport))
  run.print(`Starting two pods in the namespace ${namespace} of ${run.sites.map(({ name }) => name).join(' and ')}`)
  try {
    await (peers ? runPeerChecks : runChecks)(clusters, run)
  } finally {
    if (peers) await Promise.all(clusters.map((cluster) => removeTestExport(cluster, run)))
    run.print(`Deleting the namespace ${namespace}`)
    await Promise.all(clusters.map((cluster) => deleteNamespace(cluster, run)))
  }
}

function findObstacle(clusters: readonly TestCluster[], { namespace, sites }: TestRun): string | undefined {
  if (clusters.length > MAX_CLUSTERS) return `one run takes at most ${MAX_CLUSTERS} clusters`
  if (new Set(sites.map(({ name }) => name)).size < sites.length)
    return 'two of the contexts have the same datacenter, and externalServers.clusterName does not tell them apart'
  for (const { settings, site } of clusters) {
    const { injection, customResources } = settings
    if (!injection.enabled || !customResources) return `${site.name} needs connectInject.enabled, and custom resources`
    // With flat names, the test's services and config entries could collide with an application's.
    if (resolveNaming(injection).hasFlatNames)
      return `${site.name} needs global.enableConsulNamespaces, with no migration of names in progress`
    if (
      injection.denyNamespaces?.includes(namespace) ||
      !injection.allowNamespaces?.some((each) => ['*', namespace].includes(each))
    )
      return `${site.name} does not inject the namespace ${namespace}: add an unused name to connectInject.k8sAllowNamespaces, and pass it to "hanse k8s verify -test-namespace"`
  }
  return undefined
}

/**
 * Runs a step in all clusters, and waits for all of them even if one fails, so that nothing is created after the cleanup.
 * @returns the results of the clusters that can go on
 */
async function inEach<C extends TestCluster, T>(
  clusters: readonly C[],
  run: TestRun,
  step: (cluster: C) => Promise<T | false | undefined>,
): Promise<readonly T[]> {
  const advice = {
    cause: 'the API server failed or refused a request',
    hint: 'run the command again, as a cluster administrator',
  }
  const results = await Promise.all(
    clusters.map((cluster) =>
      step(cluster).catch((error: unknown) => {
        if (!run.signal.aborted) record(run, [cluster], 'Kubernetes API', failed(errorMessageOf(error), advice))
        return undefined
      }),
    ),
  )
  run.signal.throwIfAborted()
  return results.flatMap((result) => (result ? [result] : []))
}

async function runPeerChecks(clusters: readonly TestCluster[], run: TestRun): Promise<void> {
  const started = await inEach(clusters, run, async (here) => {
    if (!(await admitPods(here, run))) return undefined
    for (const other of clusters) if (other !== here) await configureForPeer(here, other, run)
    return await awaitPods(here, run)
  })
  await inEach(started, run, async (here) => {
    for (const other of started) if (other !== here) await checkPeerCall(here, other, run)
  })
}

async function runChecks(clusters: readonly TestCluster[], run: TestRun): Promise<void> {
  const admitted = await inEach(clusters, run, async (cluster) => (await admitPods(cluster, run)) && cluster)
  const rank = ({ settings }: TestCluster) => Number(isInstalledAsSecondary(settings))
  const config = await applyConfig(
    admitted.toSorted((a, b) => rank(a) - rank(b)),
    run,
  )
  if (config.holders.length === 0) return
  const working = await inEach(admitted, run, async (cluster) => {
    const here = await awaitPods(cluster, run)
    return here && (await runCallChecks([checks.mtlsCheck(here, run)], here, run)).length > 0 && here
  })
  // A server that kept the label would receive the failover calls of the other clusters in its datacenter.
  const sharing = admitted.filter(({ site }) => sharesDatacenter(site, run))
  await inEach(sharing, run, (cluster) => leaveFailoverServices(cluster, run))
  await Promise.all([
    inEach(working, run, (here) => checkMeshNames(here, run)),
    inEach(working, run, async (here) => {
      const others = working.filter((each) => each !== here)
      if (await checkWithinCluster(here, config, run)) await checkOtherClusters(here, others, run)
    }),
  ])
  if (working.length === 0) return
  await inEach(config.holders, run, (cluster) => applyObjects(denyIntentions(run), cluster, run))
  await inEach(working, run, (here) => runCallChecks([checks.denyCheck(here)], here, run))
}

const leaveFailoverServices = ({ tools }: TestCluster, { namespace }: TestRun) =>
  tools.kubectl(['label', 'pods', '--selector', `${ROLE_LABEL}=server`, '--namespace', namespace, `${LOCAL_LABEL}-`])

/** @returns whether routing rules apply to the client's calls */
async function checkWithinCluster(here: StartedCluster, { hasRouting }: TestConfig, run: TestRun): Promise<boolean> {
  const isRedirected = (ip: string) => here.settings.injection.redirectIPv6 || !isIPv6(ip)
  const service = await here.tools.get<Service>(['service', here.site.split, '--namespace', run.namespace])
  if (!service?.spec?.clusterIPs) throw new Error(`the Service "${here.site.split}" was deleted`)
  const splits = hasRouting ? service.spec.clusterIPs.filter(isRedirected).map((ip) => checks.splitCheck(ip, here)) : []
  if (!hasRouting) {
    const cause =
      'none of the clusters with test pods may write the config entries that splits and calls to other clusters need'
    const hint = "include the primary's cluster with -context, and fix its problems first"
    record(run, [here], 'split', run.sites.length > 1 ? failed('not checked', { cause, hint }) : skipped(cause, hint))
  }
  const podIPs = (here.server.status?.podIPs ?? []).map(({ ip }) => ip)
  if (!podIPs.every(isRedirected))
    record(
      run,
      [here],
      'redirection',
      skipped('IPv6 bypasses the sidecars', 'set connectInject.transparentProxy.defaultRedirectIPv6=true'),
    )
  const others = [
    ...podIPs.filter(isRedirected).map((ip) => checks.redirectionCheck(ip, hasRouting)),
    checks.callerAddressCheck(here),
    checks.transferCheck(here, run),
  ]
  const successful = await runCallChecks([...others, ...splits], here, run)
  return hasRouting && splits.every((each) => successful.includes(each))
}

async function checkOtherClusters(
  here: StartedCluster,
  others: readonly StartedCluster[],
  run: TestRun,
): Promise<void> {
  const calls = await runCallChecks(
    others.map((to) => checks.remoteCallCheck(here, run, to)),
    here,
    run,
  )
  const reached = calls.flatMap(({ to }) => to ?? [])
  if (reached.length === 0) return
  if (!sharesDatacenter(here.site, run)) await leaveFailoverServices(here, run)
  await runCallChecks(
    reached.flatMap((to) => [checks.transferCheck(here, run, to), checks.failoverCheck(here, run, to)]),
    here,
    run,
  )
  if (run.idleMs === 0) return
  run.print(`Holding idle connections from ${here.site.name} for ${run.idleMs / 1_000} s`)
  await runCallChecks(
    reached.map((to) => checks.idleCheck(here, run, to)),
    here,
    run,
  )
}
