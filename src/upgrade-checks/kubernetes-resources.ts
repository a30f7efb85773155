/**
 * Lists what changes in a cluster when its resources begin to govern it.
 */
import { foldCase, intentionPatternCovers, intentionWildcardRank } from '#base'
import { nonNullList } from '#client'
import { ServiceIntentions, type SourceIntention } from '#codec'
import {
  type ClusterTools,
  listObjects,
  type ReleaseUpgrade,
  type UpgradeWarning,
  withClusterConnection,
} from '#k8s-commands'
import {
  buildDesiredConfigEntries,
  CONSUL_API_GROUP,
  type ControllerSettings,
  CUSTOM_RESOURCE_KINDS,
  type CustomResourceObject,
  serviceNamingFromSettings,
} from '#kubernetes'
import { intentionSourcesOf, LOCAL_KINDS } from '#mesh'
import { notChecked, shortened } from './warning-lists.ts'

const MAX_LISTED_CALLERS = 10
const INTENTIONS = { path: '/v1/config/service-intentions', kind: nonNullList(ServiceIntentions) }

const covers = (own: SourceIntention, other: SourceIntention): boolean =>
  own.Peer === other.Peer &&
  ['', other.Datacenter].includes(own.Datacenter) &&
  intentionPatternCovers(own.Name, other.Name)

const breadthOf = ({ Name, Datacenter }: SourceIntention): number =>
  2 * intentionWildcardRank(Name) + Number(!Datacenter)

/** Returns the callers that the federation's entry allows, and that the resource omits or restricts with a wildcard. */
function omittedAllows(own: ServiceIntentions, federation: ServiceIntentions | undefined): readonly string[] {
  const ours = intentionSourcesOf(own)
  const isKept = (source: SourceIntention) => {
    const [deciding] = ours.filter((each) => covers(each, source)).sort((a, b) => breadthOf(a) - breadthOf(b))
    return deciding !== undefined && (deciding.Action === 'allow' || covers(source, deciding))
  }
  return intentionSourcesOf(federation)
    .filter((source) => source.Action !== 'deny' && !isKept(source))
    .map(({ Name, Datacenter }) => `"${Name}"${Datacenter && ` of ${Datacenter}`}`)
}

async function findChanges(settings: ControllerSettings, tools: ClusterTools): Promise<readonly UpgradeWarning[]> {
  const naming = serviceNamingFromSettings(settings)
  const lists = CUSTOM_RESOURCE_KINDS.filter(({ entryKind }) => LOCAL_KINDS.includes(entryKind)).map(async (kind) => {
    const objects = await listObjects<CustomResourceObject>(
      tools,
      `${kind.plural}.${CONSUL_API_GROUP}`,
      '--all-namespaces',
    )
    return objects.map((object) => ({
      label: `${kind.kind} ${object.metadata.namespace}/${object.metadata.name}`,
      synced: object.status?.conditions?.find(({ type }) => type === 'Synced'),
      entries: buildDesiredConfigEntries({ kind, object }, settings.datacenter, naming).entries.flatMap(
        ({ entry }) => entry ?? [],
      ),
    }))
  })
  const resources = (await Promise.all(lists)).flat()
  const starting = resources.flatMap(({ label, synced, entries }): readonly UpgradeWarning[] => {
    if (synced?.status !== 'False') return []
    const effect =
      entries.length > 0
        ? 'apply in this cluster as far as it is valid'
        : 'fail closed if it has intentions or required extensions'
    const text = `${label} is not synced today (${synced.reason}), and will ${effect}`
    return [{ level: 'warning', text, hint: 'review the resource, or delete it to keep the federation’s entry' }]
  })
  const intentions = resources.flatMap(({ label, entries }) =>
    entries.flatMap((entry) => (entry.Kind === 'service-intentions' ? { label, entry } : [])),
  )
  if (intentions.length === 0) return starting
  try {
    const all = await withClusterConnection(tools, { release: settings }, ({ client }) => client.get(INTENTIONS))
    const stored = new Map(all.map((each) => [foldCase(each.Name), each]))
    const ending = intentions.flatMap(({ label, entry }): readonly UpgradeWarning[] => {
      const callers = omittedAllows(entry, stored.get(foldCase(entry.Name)))
      if (callers.length === 0) return []
      const more = callers.length > MAX_LISTED_CALLERS ? ` and ${callers.length - MAX_LISTED_CALLERS} more` : ''
      const text = `${label} omits ${callers.slice(0, MAX_LISTED_CALLERS).join(', ')}${more}, so the federation's allows for these callers of "${entry.Name}" will end in this cluster`
      return [{ level: 'warning', text, hint: 'add the callers that this cluster needs to the resource first' }]
    })
    return [...ending, ...starting]
  } catch (error) {
    return [notChecked("which of the federation's allows will end", error, tools), ...starting]
  }
}

/** Warns of the resources that will begin to apply, and of the allows that will end. */
export async function localEntryWarnings({ before, after, tools }: ReleaseUpgrade): Promise<readonly UpgradeWarning[]> {
  if (!before.customResources || !after.customResources) return []
  const all = await findChanges(before, tools).catch((error: unknown) => [
    notChecked('which resources will begin to apply', error, tools),
  ])
  return shortened(all, 'resources whose effect will change')
}
