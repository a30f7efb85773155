/**
 * The part of `hanse k8s check` that finds intentions that protect nothing, and allows that no resource backs any more.
 */
import { isOwnEntry, readEffectiveEntries, readServiceLocations } from '#client'
import type { ServiceIntentions } from '#codec'
import {
  buildDesiredConfigEntries,
  CONNECT_INJECT_KEY,
  ConfigEntryOwnership,
  CUSTOM_RESOURCE_KINDS,
  type CustomResourceKind,
  type CustomResourceObject,
  derivePodIdentity,
  type EndpointPod,
  type EndpointSlice,
  IntentionCoverage,
  isLeftBehind,
  namespacedNameOf,
  readFederationMembers,
  recordsIdentity,
  serviceNamingFromSettings,
  surveySidecars,
  type TrimmedKubeService,
  trimEndpointSlice,
  trimService,
} from '#kubernetes'
import { intentionSourcesOf } from '#mesh'
import type { ClusterConnection } from '../cluster/cluster-connection.ts'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import { ALL_NAMESPACES_ARGS, listObjects } from '../cluster/mesh-pods.ts'
import { quoteShellWord } from '../cluster/waiting-pods.ts'
import { listUninjectedPods } from './uninjected-pods.ts'

const KIND = 'service-intentions'
export const SIDECAR_HINT = `label the namespace ${CONNECT_INJECT_KEY}=true, remove any annotation ${CONNECT_INJECT_KEY}: "false" from the pods' template, and recreate the pods`

const listResources = ({ plural, group }: CustomResourceKind, tools: ClusterTools) =>
  listObjects<CustomResourceObject>(tools, `${plural}.${group}`, ...ALL_NAMESPACES_ARGS)

/** Compares the cluster's ServiceIntentions with its pods, and with the intentions that its servers apply. */
export async function checkIntentions(connection: ClusterConnection): Promise<readonly Finding[]> {
  const kind = CUSTOM_RESOURCE_KINDS.find(({ entryKind }) => entryKind === KIND)
  if (kind === undefined) return []
  const objects = await listResources(kind, connection.tools)
  const found = await Promise.all([
    coverageFindings(kind, objects, connection),
    unbackedFindings(kind, objects, connection),
  ])
  return found.flat()
}

/** Reads the pods instead of the resources' conditions, because the controller sees only those that have a sidecar. */
async function coverageFindings(
  kind: CustomResourceKind,
  objects: readonly CustomResourceObject[],
  connection: ClusterConnection,
): Promise<readonly Finding[]> {
  const { client, tools } = connection
  const settings = await connection.settings()
  const naming = serviceNamingFromSettings(settings)
  const valid = objects
    .map((object) => ({ kind, object }))
    .filter((each) => !each.object.metadata.deletionTimestamp && !buildDesiredConfigEntries(each, '', naming).rejection)
  if (valid.length === 0) return []
  const [services, slices, pods, locations] = await Promise.all([
    tools.listTrimmed<TrimmedKubeService>(['services', ...ALL_NAMESPACES_ARGS], trimService),
    tools.listTrimmed<EndpointSlice>(['endpointslices', ...ALL_NAMESPACES_ARGS], trimEndpointSlice),
    listUninjectedPods(tools),
    readServiceLocations(client),
  ])
  const uninjected = new Map(pods.map((pod) => [namespacedNameOf(pod), pod]))
  const podOf = (namespace: string, name: string): EndpointPod | undefined => {
    const pod = uninjected.get(`${namespace}/${name}`)
    if (pod === undefined) return { hasSidecar: true }
    if (pod.metadata.deletionTimestamp) return undefined
    const { name: identity, source } = derivePodIdentity(pod)
    return { hasSidecar: false, ...((source === 'annotation' || recordsIdentity(settings.injection)) && { identity }) }
  }
  const coverage = new IntentionCoverage(surveySidecars(services, slices, podOf), locations, naming)
  return valid.flatMap((resource): readonly Finding[] => {
    const gap = coverage.gapOf(resource, true)
    if (gap === undefined) return []
    const { reason, message: text, isByWildcard } = gap
    const what = `ServiceIntentions ${namespacedNameOf(resource.object)}`
    if (reason === 'DestinationNotFound') return [{ level: 'ok', what, text }]
    // Without the injector, the cluster's pods are not meant to be in the mesh.
    const isMistake = reason === 'NarrowWildcard' || (!isByWildcard && settings.injection.enabled)
    const level = isMistake && reason !== 'NotObserved' ? 'problem' : 'warning'
    return [{ level, what, text, ...(reason === 'PodsWithoutSidecar' && { hint: SIDECAR_HINT }) }]
  })
}

const allowedCallersOf = (entry: ServiceIntentions): readonly string[] =>
  intentionSourcesOf(entry)
    .filter(({ Action, Permissions }) => Action === 'allow' || Permissions?.some((each) => each?.Action === 'allow'))
    .map(({ Name }) => Name)

/** Only a warning, because a rebuilt cluster's resources may have yet to return. */
async function unbackedFindings(
  kind: CustomResourceKind,
  objects: readonly CustomResourceObject[],
  connection: ClusterConnection,
): Promise<readonly Finding[]> {
  const { client, tools } = connection
  const settings = await connection.settings()
  const naming = serviceNamingFromSettings(settings)
  const withoutResource = (entries: readonly ServiceIntentions[], known: readonly CustomResourceObject[]) => {
    const orphans = new Set(new ConfigEntryOwnership(kind, known, '', naming).abandoned(entries).get(undefined))
    return entries.filter((entry) => orphans.has(entry))
  }
  const applied = (await readEffectiveEntries(client, KIND)).filter((each) => !isOwnEntry(each) || each.IsOverlay)
  const allows = applied.flatMap(({ Entry }) =>
    Entry.Kind === KIND && allowedCallersOf(Entry).length > 0 ? Entry : [],
  )
  const candidates = withoutResource(allows, objects)
  if (candidates.length === 0) return []
  const members = (await readFederationMembers(client))?.Members ?? []
  const unbacked = candidates.filter((entry) => isLeftBehind(entry, settings, members))
  if (unbacked.length === 0) return []
  // In a pod, kubectl has no context.
  const context = tools.context ?? (await tools.kubectl(['config', 'current-context']).catch(() => 'CONTEXT')).trim()
  const command = [
    ...['hanse', 'config', 'delete', '-context', context],
    ...(tools.namespace === 'consul' ? [] : ['-release-namespace', tools.namespace]),
    ...['-kind', KIND, '-name'],
  ]
  // A resource may have been applied since the first list.
  return withoutResource(unbacked, await listResources(kind, tools)).map((entry) => {
    const [first, ...others] = allowedCallersOf(entry)
    const callers = `${JSON.stringify(first)}${others.length > 0 ? ` and ${others.length} more` : ''}`
    return {
      level: 'warning',
      what: `config entry ${KIND}/${entry.Name}`,
      text: `allows ${callers} to call ${JSON.stringify(entry.Name)}, but its ServiceIntentions no longer exists`,
      hint: `apply the resource again, or delete the entry, including its denies: ${[...command, entry.Name].map(quoteShellWord).join(' ')}`,
    }
  })
}
