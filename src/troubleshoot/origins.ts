/**
 * Finds the config entries that a cluster applies although they were written elsewhere, and says how to override them.
 */
import { foldCase, matchingIntentionPatterns } from '#base'
import {
  type CompiledDiscoveryChain,
  type ConfigEntry,
  type ConfigEntryKind,
  configEntryName,
  type DiscoveryTarget,
  type EffectiveEntry,
  LocalEntryQuery,
  ProxyDefaults,
} from '#codec'
import { configEntry } from '#endpoints'
import { contentDigest, copiesOf, getEntryKindDefinition, LOCAL_KINDS, recordedOwnerOf } from '#mesh'
import { configEntryLookupKey, fetchChainEntries } from './chain/chain-entries.ts'
import type { TroubleshootClient } from './client.ts'
import { type CallDiagnosisQuery, type ForeignEntry, fetchedValueOr } from './facts.ts'

/** The cluster that applies an entry. Without `cluster`, every cluster of the datacenter counts as its own. */
interface Place {
  readonly datacenter: string
  readonly cluster?: string | undefined
}

/** A deleted resource's cluster stays the recorded owner until the primary has passed the entry to a copy. */
async function ownerOf(client: TroubleshootClient, entry: ConfigEntry, Datacenter: string) {
  const [owner, [heir]] = [recordedOwnerOf(entry), copiesOf(entry)]
  if (heir === undefined || owner?.split('/')[0] !== Datacenter) return owner
  const query = LocalEntryQuery.of({ Kind: entry.Kind, Name: configEntryName(entry), Datacenter, Cluster: '*' })
  const isLeft = await client.read(configEntry.listLocalEntries, query, ({ Entries }) =>
    Entries?.some(({ Entry, IsWithdrawn }) => IsWithdrawn && recordedOwnerOf(Entry) === owner),
  )
  return fetchedValueOr(isLeft, false) ? heir : owner
}

function overrideOf(kind: ConfigEntryKind, datacenter: string, sharesServers: boolean): string {
  const resource = `${getEntryKindDefinition(kind).resource?.kind} resource`
  if (!LOCAL_KINDS.includes(kind)) return 'change it there, because this kind is the same in the whole federation'
  const how = sharesServers
    ? `apply your own ${resource} with the annotation consul.hashicorp.com/migrate-entry, which replaces it in all clusters of ${datacenter}`
    : `apply your own ${resource} in ${datacenter}, or use "hanse config write -local" there`
  return kind === 'service-intentions' && !sharesServers ? `${how}; its denies and JWT requirements still hold` : how
}

/** Describes an applied entry's origin, unless that is the cluster itself. */
export async function describeIfForeign(
  client: TroubleshootClient,
  { Entry: entry, Origin, Cluster }: EffectiveEntry,
  { datacenter, cluster }: Place,
): Promise<ForeignEntry | undefined> {
  if (Origin === 'api') return undefined
  const owner = Origin === 'resource' ? `${datacenter}/${Cluster}` : await ownerOf(client, entry, datacenter)
  const [from = '', fromCluster = ''] = (owner ?? client.primaryDatacenter).split('/')
  const isHere = from === datacenter
  if (isHere && (owner === undefined || fromCluster === (cluster ?? fromCluster))) return undefined
  const where =
    fromCluster !== '' ? `cluster "${fromCluster}" of ${from}` : isHere ? `the servers' cluster of ${from}` : from
  return {
    Entry: configEntryLookupKey(entry.Kind, configEntryName(entry)),
    Datacenter: datacenter,
    From: owner === undefined ? `a write to the primary datacenter ${from}` : `a Kubernetes resource in ${where}`,
    Override: overrideOf(entry.Kind, datacenter, isHere),
  }
}

/** Returns the entries with which a target's datacenter receives the call. */
async function fetchTargetEntries(
  client: TroubleshootClient,
  source: string,
  { Service, Datacenter }: DiscoveryTarget,
) {
  const found = await Promise.all([
    client.entry('proxy-defaults', 'global', Datacenter),
    client.entry('service-defaults', Service, Datacenter),
    ...matchingIntentionPatterns(Service).map((name) => client.entry('service-intentions', name, Datacenter)),
  ])
  const callers = matchingIntentionPatterns(source)
  // The service's own intentions also matter if they omit the caller.
  const concernsCall = ({ Entry }: EffectiveEntry) =>
    Entry.Kind !== 'service-intentions' ||
    foldCase(Entry.Name) === foldCase(Service) ||
    Entry.Sources?.some((each) => each?.Peer === '' && callers.includes(foldCase(each.Name)))
  return found.flatMap((each) => (each && concernsCall(each) ? each : []))
}

/** An installation creates such an entry, which only calls that leave the datacenter use. */
const setsOnlyGatewayMode = (entry: ConfigEntry): boolean =>
  entry.Kind === 'proxy-defaults' &&
  contentDigest({ ...entry, Meta: null }) ===
    contentDigest(ProxyDefaults.of({ Name: entry.Name, MeshGateway: entry.MeshGateway }))

/** Returns the foreign entries that affect a call, in the caller's datacenter and in those of its targets. */
export async function fetchForeignEntries(
  client: TroubleshootClient,
  question: CallDiagnosisQuery,
  way: {
    readonly chain: CompiledDiscoveryChain | undefined
    readonly targets: readonly DiscoveryTarget[]
    /** The caller's cluster. */
    readonly cluster: string
    /** For a call to a Destination, the `terminating-gateway` entries. */
    readonly gateways: readonly ConfigEntry[]
  },
): Promise<readonly ForeignEntry[]> {
  const { source, datacenter } = question
  const staysLocal =
    Object.values(way.chain?.Targets ?? {}).every((each) => !each?.Peer) &&
    way.targets.length > 0 &&
    way.targets.every(({ Datacenter }) => Datacenter === datacenter)
  const describe = async (Datacenter: string, entries: Iterable<EffectiveEntry | undefined>) => {
    const place = { datacenter: Datacenter, cluster: Datacenter === datacenter ? way.cluster : undefined }
    const used = [...entries].flatMap((each) => (each && !(staysLocal && setsOnlyGatewayMode(each.Entry)) ? each : []))
    return await Promise.all(used.map((each) => describeIfForeign(client, each, place)))
  }
  const targets = new Map(way.targets.map((each) => [`${each.Datacenter} ${each.Service}`, each]))
  const backends = way.targets.map(({ Service }) => Service)
  const linked = matchingIntentionPatterns(question.destination)
  const gateways = way.gateways.filter(
    (each) => each.Kind === 'terminating-gateway' && each.Services?.some(({ Name }) => linked.includes(foldCase(Name))),
  )
  const shared = [
    client.entry('mesh', 'mesh', datacenter),
    ...gateways.map((each) => client.entry(each.Kind, configEntryName(each), datacenter)),
  ]
  const found = await Promise.all([
    fetchChainEntries(client, question, way.chain, backends).then((all) => describe(datacenter, all.values())),
    Promise.all(shared).then((all) => describe(datacenter, all)),
    ...[...targets.values()].map(async (each) =>
      describe(each.Datacenter, await fetchTargetEntries(client, source, each)),
    ),
  ])
  const byKey = new Map(found.flat().flatMap((each) => (each ? [[`${each.Datacenter} ${each.Entry}`, each]] : [])))
  return [...byKey].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, each]) => each)
}
