/**
 * Uninstalls a Helm release and reports which objects remain. Data and keys are deleted only on request.
 */

import { errorMessageOf, SECOND_MS } from '#base'
import {
  allSecretNames,
  CONSUL_API_GROUP,
  type ControllerSettings,
  CUSTOM_RESOURCE_KINDS,
  GATEWAY_POLICIES,
  type HelmReleaseRef,
  hasExternalServers,
  isLegacyGeneratedSecret,
  isManagedByRelease,
  type KubeObject,
  MANAGED_BY_LABELS,
  NON_HELM_SECRETS_SELECTOR,
  PEERING_KINDS,
  PORT_EXCEPTIONS,
  ROUTE_AUTH_FILTERS,
  releaseFieldManager,
  secretNames,
} from '#kubernetes'
import { withClusterConnection } from '../cluster/cluster-connection.ts'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { listAttachedClusters, uninstallWarnings } from '../cluster/dependents.ts'
import { detachFromHere } from '../cluster/external-servers.ts'
import {
  findRelease,
  isConsulChart,
  isHanseChart,
  isReleaseInstalled,
  isSameRelease,
  listReleaseSettings,
  owningHelmRelease,
} from '../cluster/releases.ts'
import { readDnsForwardingTarget, removeDomainForwarding } from '../dns/cluster-dns.ts'
import { removeFinalizersWithKubectl } from './finalizers.ts'
import { removeLeftovers } from './leftovers.ts'
import { removeMultiClusterServices } from './uninstall-imports.ts'

interface List {
  readonly items: readonly KubeObject[]
}

/** The release to uninstall, and how much to delete. */
export interface UninstallOptions {
  readonly release: string
  /** Also deletes volumes and Secrets, after which the datacenter cannot be restored. */
  readonly deleteData: boolean
  /** Uninstalls even if other clusters use the release's servers, or if the release is Consul's. */
  readonly force?: boolean
  readonly print: (line: string) => void
  /** Asks whether to continue. Called before any change, and only if something depends on the release. */
  readonly confirm: () => Promise<boolean>
}

/** Timeout for stopping a component, and for `helm uninstall`. */
const TERMINATION_TIMEOUT_SECONDS = 90
/** A gateway with open connections starts to drain a minute after the last server has stopped. */
const GATEWAY_TIMEOUT_SECONDS = 2 * TERMINATION_TIMEOUT_SECONDS
/** More than the deadline of the Job that detaches a cluster. */
const HOOK_TIMEOUT_SECONDS = 200

/**
 * Uninstalls a release and, with `deleteData`, deletes its data.
 * @returns false if the user declined, if other clusters use the release's servers, or if the release is Consul's
 * @throws TOOL_FAILED, TOOL_MISSING; CLUSTER_DETACH_FAILED after everything else is done
 */
export async function uninstallRelease(options: UninstallOptions, tools: ClusterTools): Promise<boolean> {
  const own = { release: options.release, namespace: tools.namespace }
  const settings = (await listReleaseSettings(tools, 'here')).find((each) => isSameRelease(each, own))
  if (settings === undefined && !options.force && (await isConsulRelease(options.release, tools))) {
    options.print(`The release "${options.release}" in namespace "${tools.namespace}" is Consul's, not Hanse's.`)
    options.print("Select Hanse's release with -context, -namespace and -release, or pass -force to uninstall Consul.")
    return false
  }
  const warnings: string[] = []
  const attached =
    settings &&
    (await withClusterConnection(tools, { release: settings, access: 'management-token' }, async (connection) => {
      warnings.push(...(await uninstallWarnings(connection)))
      if (options.force) return []
      return listAttachedClusters(connection).catch((error: unknown) => {
        // A broken release must remain removable.
        warnings.push(`Failed to check for attached clusters: ${errorMessageOf(error)}`)
        return []
      })
    }))
  if (attached?.length) {
    options.print(
      `These clusters use the release's servers, and cannot start pods without them: ${attached.join(', ')}`,
    )
    options.print('Uninstall them first, remove lost ones with "hanse operator kubernetes remove", or pass -force.')
    return false
  }
  for (const line of warnings) options.print(line)
  if (warnings.length > 0 && !(await options.confirm())) return false
  const deferred: unknown[] = []
  await remove(options, tools, (error) => deferred.push(error))
  if (deferred.length > 0) throw deferred[0]
  return true
}

/** Whether a release without Hanse's settings is Consul's. If Argo CD or a parent chart installed it, only its servers show that. */
async function isConsulRelease(release: string, tools: ClusterTools): Promise<boolean> {
  const listed = await findRelease(release, tools)
  if (listed !== undefined && listed.status !== 'uninstalled') {
    if (isConsulChart(listed)) return true
    if (isHanseChart(listed)) return false
  }
  return (await namesOf(['statefulsets', '--selector', selectorOf('server', release)], tools)).length > 0
}

/** @param defer - takes a failure that must not stop the remaining steps */
async function remove(
  { release, deleteData, print }: UninstallOptions,
  tools: ClusterTools,
  defer: (error: unknown) => void,
): Promise<void> {
  const byHelm = await isReleaseInstalled(release, tools)
  const own = { release, namespace: tools.namespace }
  const releases = await listReleaseSettings(tools)
  const others = releases.filter((each) => !isSameRelease(each, own))
  // Read the controller settings first. They identify the Helm release's objects, and are deleted with the release.
  const settings = releases.find((each) => isSameRelease(each, own))
  const dns = settings && (await readDnsForwardingTarget(settings, tools).catch(() => undefined))
  const secrets = await secretsOf(release, settings, others, tools)
  const definitions = await definitionsOf(own, !byHelm && settings?.customResources === true, others, tools)
  // A running controller would block the deletion of each custom resource until its config entry has been deleted.
  await stop('controller', release, tools)
  if (definitions.length > 0) await removeFinalizersWithKubectl(tools)
  let detachFailure: unknown
  try {
    if (settings && hasExternalServers(settings)) print((await detachFromHere(settings, tools)).join('\n'))
  } catch (error) {
    detachFailure = error
  }
  if (!byHelm) {
    print(`No release "${release}" is installed in namespace "${tools.namespace}"`)
    if (detachFailure) defer(detachFailure)
  } else {
    // Often only the cluster can reach the servers.
    if (detachFailure) print("The servers cannot be updated from this machine; waiting for the chart's cleanup Job")
    const summary = await uninstallWithHelm(release, detachFailure !== undefined, tools).catch(
      async (error: unknown) => {
        if (!detachFailure || (await isReleaseInstalled(release, tools))) throw error
        defer(detachFailure)
        return errorMessageOf(error)
      },
    )
    // Wait for the pods to terminate, because Helm returns while gateway pods are still draining connections.
    await waitForPodsDeleted(`app=consul,release=${release}`, tools, GATEWAY_TIMEOUT_SECONDS)
    print(summary)
  }
  if (settings !== undefined && !others.some(({ domain }) => domain === settings.domain)) {
    const changed = await removeDomainForwarding(settings.domain, tools, dns?.address).catch((error: unknown) =>
      errorMessageOf(error),
    )
    if (changed === true) print(`Cluster DNS no longer forwards "${settings.domain}"`)
    // A failed check is not fatal: a user who cannot read the cluster DNS configuration has usually not set up DNS
    // forwarding either.
    else if (changed !== false) print(`Failed to check whether cluster DNS forwards "${settings.domain}": ${changed}`)
  }
  if (settings !== undefined)
    for (const line of await removeMultiClusterServices(settings, others, dns?.address, tools)) print(line)
  const removed = { release, name: secrets.prefix, hasSettings: settings !== undefined, others }
  const isClean = await removeLeftovers(removed, tools, print)
  const volumes = await namesOf(['persistentvolumeclaims', '--selector', `app=consul,release=${release}`], tools)
  const left = [
    ...definitions.map((name) => `customresourcedefinition/${name}`),
    ...volumes.map((name) => `persistentvolumeclaim/${name}`),
    ...secrets.made.map((name) => `secret/${name}`),
  ]
  if (isClean && left.length === 0 && secrets.others.length === 0) print('No resources remain')
  if (left.length > 0 && deleteData) {
    // Plain manifests are still applied, and Kubernetes keeps a volume while a pod uses it.
    if (!byHelm) await stop('server', release, tools)
    await tools.kubectl(['delete', ...left])
    print(`Deleted:\n  ${left.join('\n  ')}`)
  } else if (left.length > 0) {
    print(
      `Retained, with all data, keys and custom resources; a new installation with the same name reuses these objects:`,
    )
    print(`  ${left.join('\n  ')}\nTo delete them as well, run the same command with -delete-data`)
  }
  if (secrets.others.length > 0) {
    print('These Secrets are never deleted, because this release may not have created them:')
    print(`  ${secrets.others.map((name) => `secret/${name}`).join('\n  ')}`)
  }
  print(`The command does not delete the namespace "${tools.namespace}"`)
}

/** @returns Helm's summary */
async function uninstallWithHelm(release: string, needsHook: boolean, tools: ClusterTools): Promise<string> {
  const seconds = needsHook ? HOOK_TIMEOUT_SECONDS : TERMINATION_TIMEOUT_SECONDS
  const args = ['uninstall', release, '--wait', '--timeout', `${seconds}s`]
  if (!needsHook && (await hasOnlyOwnHooks(release, tools))) args.push('--no-hooks')
  // Helm applies its timeout to the deletion, and again to the hook.
  const output = await tools.helm(args, { timeoutMs: 2 * seconds * SECOND_MS })
  // Drop the list of retained resources from Helm's output, because this command prints a complete list.
  return output.split('\n').find((line) => line.includes('uninstalled')) ?? ''
}

/**
 * Finds the namespace's Secrets that hold the datacenter's keys. Returns two groups: Secrets that this Helm release
 * created, and Secrets whose owner is unknown. Also returns the prefix of the release's object names, if known.
 */
async function secretsOf(
  release: string,
  settings: ControllerSettings | undefined,
  others: readonly ControllerSettings[],
  tools: ClusterTools,
): Promise<{ readonly made: readonly string[]; readonly others: readonly string[]; readonly prefix?: string }> {
  const found =
    (await tools.get<List>(['secrets', '--show-managed-fields', '--field-selector', NON_HELM_SECRETS_SELECTOR]))
      ?.items ?? []
  const ofNeighbours = new Set(others.filter(({ namespace }) => namespace === tools.namespace).flatMap(allSecretNames))
  const [prefix = settings?.name] = settings
    ? []
    : found
        .filter((secret) => isManagedByRelease(release, secret))
        .flatMap(({ metadata }) => /^(.+)-(?:controller-webhook|server)-cert$/.exec(metadata.name)?.[1] ?? [])
  // "hanse k8s install" and "hanse k8s federate" store these two in a secondary's cluster.
  const copied = ['invitation', 'federation'].map((suffix) => `${prefix ?? release}-${suffix}`)
  const named = new Set(settings === undefined ? copied : allSecretNames(settings))
  const candidates = found.filter(
    ({ metadata: { name, labels } }) =>
      !ofNeighbours.has(name) && (named.has(name) || labels?.['managed-by'] === MANAGED_BY_LABELS['managed-by']),
  )
  const unnoted = candidates.filter(
    (secret) =>
      !isManagedByRelease(release, secret) && settings !== undefined && isLegacyGeneratedSecret(settings, secret),
  )
  if (unnoted.length > 0) {
    // These Secrets were recognized from the controller settings, which are deleted with the Helm release. Label the
    // Secrets, so that a later run with `-delete-data` can still identify them.
    const names = unnoted.map(({ metadata }) => metadata.name)
    const note = [`hanse/release=${release}`, '--overwrite', `--field-manager=${releaseFieldManager(release)}`]
    await tools.kubectl(['label', 'secret', ...names, ...note])
  }
  // External servers outlive the release, even if an earlier release of this name created their CA or token.
  const external = settings && hasExternalServers(settings) ? secretNames(settings) : undefined
  const ofServers = [external?.caCert.secretName, external?.bootstrapToken.secretName]
  const isMade = (secret: KubeObject) =>
    !ofServers.includes(secret.metadata.name) && (unnoted.includes(secret) || isManagedByRelease(release, secret))
  const nameOf = ({ metadata }: KubeObject) => metadata.name
  return {
    ...(prefix !== undefined && { prefix }),
    made: candidates.filter(isMade).map(nameOf),
    // Leave out Secrets that are part of a chart, because Helm deletes those itself.
    others: candidates.filter((secret) => !isMade(secret) && owningHelmRelease(secret) === undefined).map(nameOf),
  }
}

/**
 * Returns the CRDs to delete with this Helm release. A cluster's CRDs belong to one release, and deleting a CRD deletes
 * its custom resources in all namespaces.
 *
 * @param isFromManifests - whether the release was applied as plain manifests, which have no ownership annotations
 */
async function definitionsOf(
  own: HelmReleaseRef,
  isFromManifests: boolean,
  others: readonly ControllerSettings[],
  tools: ClusterTools,
): Promise<readonly string[]> {
  if (others.some(({ customResources }) => customResources)) return []
  const kinds = [...CUSTOM_RESOURCE_KINDS, PORT_EXCEPTIONS, ROUTE_AUTH_FILTERS, GATEWAY_POLICIES, ...PEERING_KINDS]
  const names = kinds.map(({ plural }) => `${plural}.${CONSUL_API_GROUP}`)
  const all = (await tools.get<List>(['customresourcedefinitions', ...names]))?.items ?? []
  const isOwn = (owner: HelmReleaseRef | undefined) =>
    owner === undefined ? isFromManifests : isSameRelease(owner, own)
  return all.filter((each) => isOwn(owningHelmRelease(each))).map(({ metadata }) => metadata.name)
}

const WORKLOAD_KINDS = { controller: 'deployment', server: 'statefulset' }

const selectorOf = (component: keyof typeof WORKLOAD_KINDS, release: string): string =>
  `app=consul,component=${component},release=${release}`

/** Scales a component to zero replicas, and waits for its pods to terminate. */
async function stop(component: keyof typeof WORKLOAD_KINDS, release: string, tools: ClusterTools): Promise<void> {
  const kind = WORKLOAD_KINDS[component]
  const selector = selectorOf(component, release)
  const [name] = await namesOf([`${kind}s`, '--selector', selector], tools)
  if (name === undefined) return
  await tools.kubectl(['scale', `${kind}/${name}`, '--replicas=0'])
  await waitForPodsDeleted(selector, tools)
}

async function waitForPodsDeleted(
  selector: string,
  tools: ClusterTools,
  seconds = TERMINATION_TIMEOUT_SECONDS,
): Promise<void> {
  const args = ['wait', '--for=delete', 'pod', '--selector', selector, `--timeout=${seconds}s`]
  await tools.kubectl(args, { timeoutMs: 2 * seconds * SECOND_MS })
}

/**
 * Whether all hooks of a release are this chart's. This command does their work without starting a pod, but must not
 * skip the hooks of a parent chart.
 */
async function hasOnlyOwnHooks(release: string, tools: ClusterTools): Promise<boolean> {
  const sources = (await tools.helm(['get', 'hooks', release])).match(/^# Source: .*$/gm) ?? []
  return sources.every((source) => /(?: |\/)hanse\/templates\/[^/]+$/.test(source))
}

async function namesOf(args: readonly string[], tools: ClusterTools): Promise<readonly string[]> {
  return ((await tools.get<List>(args))?.items ?? []).map(({ metadata }) => metadata.name)
}
