/**
 * A model of the rule, which shares no code with the product: a resource governs its own cluster; where a cluster has
 * none, the federation's entry applies; the federation's denies and JWT requirements always hold; a block outranks them all.
 */
import { type Block, blockKeyOf, type Call, type Entry, type Permission, type Source } from './entries.ts'

/** One cluster's situation. Entries are keyed by `Kind/Name`. */
export interface Cluster {
  readonly name: string
  readonly manifests: ReadonlyMap<string, Entry>
  /** The federation's entries, as the datacenter last replicated them. */
  readonly replicas: ReadonlyMap<string, Entry>
  mayPublish(entry: Entry): boolean
}

type Rule = Source & { readonly entry: Entry }

/** The federation's entry. The cluster's own changes count as published, whether or not the primary has them yet. */
export function federation({ name, manifests, replicas, mayPublish }: Cluster, key: string): Entry | undefined {
  const [manifest, replica] = [manifests.get(key), replicas.get(key)]
  if (replica && replica.owner !== name) return replica
  if (manifest && !manifest.isClusterScoped) return mayPublish(manifest) ? manifest : replica
  return replica && mayPublish(replica) && !replica.hasCopies ? undefined : replica
}

/** Whether a cluster publishes its manifest over every other version of the federation's entry. */
export function undoesEdits({ name, manifests, mayPublish }: Cluster, replica: Entry, key: string): boolean {
  const manifest = manifests.get(key)
  return replica.owner === name && manifest !== undefined && !manifest.isClusterScoped && mayPublish(manifest)
}

const effective = (cluster: Cluster, key: string) => cluster.manifests.get(key) ?? federation(cluster, key)

/** The names that match a service, most specific first. */
export const patternsOf = (name: string) => [...new Set([name, name.replace(/_.*/, '_*'), '*'])]

const intentionsIn = (cluster: Cluster, layer: typeof effective, service: string) =>
  patternsOf(service).flatMap((name) => layer(cluster, `service-intentions/${name}`) ?? [])

/** The intentions that match a caller, by precedence. */
export const rulesFor = (entries: readonly Entry[], { source, datacenter }: Call): readonly Rule[] =>
  entries.flatMap((entry) =>
    patternsOf(source).flatMap((name) =>
      [datacenter, undefined].flatMap((where) =>
        (entry.Sources ?? []).flatMap((each) =>
          each.Name === name && each.Datacenter === where ? { ...each, entry } : [],
        ),
      ),
    ),
  )

const matches = ({ HTTP }: Permission, { method, path }: Call) =>
  path.startsWith(HTTP.PathPrefix) && (HTTP.Methods?.includes(method) ?? true)

/** What one intention says about a call. Undefined leaves the call to the default policy, which denies. */
export function verdictOf(rule: Rule | undefined, call: Call): string | undefined {
  const permission = rule?.Permissions?.find((each) => matches(each, call))
  if ((rule?.entry.JWT || permission?.JWT) && !call.hasToken) return 'deny'
  return (permission ?? rule)?.Action
}

const canDeny = ({ Action, JWT }: Permission) => Action === 'deny' || JWT !== undefined
const restricts = ({ Action, Permissions = [], Description, entry }: Rule) =>
  !Description && (Action === 'deny' || !!entry.JWT || Permissions.some(canDeny))

/** Whether the federation denies any caller of a service, or requires a JWT. */
export const isRestricted = (cluster: Cluster, service: string): boolean =>
  intentionsIn(cluster, federation, service).some((entry) =>
    entry.Sources?.some((each) => restricts({ ...each, entry })),
  )

/** `either`: the rule admits the call, but the product may deny it, because one entry cannot always express both sides. */
export function decision(cluster: Cluster, call: Call): 'allow' | 'deny' | 'either' {
  const [own] = rulesFor(intentionsIn(cluster, effective, call.destination), call)
  const all = rulesFor(intentionsIn(cluster, federation, call.destination), call)
  // The denies that a cluster leaves when it loses its grant are marked, and yield to resources.
  const binding = all.filter(({ Description }) => !Description)
  const [first, wider] = binding
  // L7 permissions are exceptions to a wider deny.
  if (!own || verdictOf(own, call) !== 'allow' || (verdictOf(first, call) ?? wider?.Action) === 'deny') return 'deny'
  if (federation(cluster, `service-intentions/${own.entry.Name}`)?.JWT && !call.hasToken) return 'deny'
  if (all[0]?.Description && all[0].entry.Name !== own.entry.Name) return 'either'
  if (first === undefined) return 'allow'
  const overruled = first.Permissions?.filter((each) => matches(each, call) && canDeny(each))
  if (own.Permissions && own.entry !== first.entry && overruled && (overruled.length > 0 || wider?.Action === 'deny'))
    return 'either'
  if (first.entry.Name === own.entry.Name) return 'allow'
  const isOmitted = patternsOf(first.entry.Name).includes(own.entry.Name)
  return first.entry.JWT || (isOmitted && binding.some(restricts)) ? 'either' : 'allow'
}

/** Whether a block denies a call, whatever `decision()` says. */
export const isBlocked = (blocks: readonly Block[], { source, datacenter, destination }: Call): boolean =>
  blocks.some(
    ({ SourceName, SourceDatacenter = datacenter, DestinationName }) =>
      patternsOf(source).includes(SourceName) &&
      patternsOf(destination).includes(DestinationName) &&
      SourceDatacenter === datacenter,
  )

/** The blocks of all datacenters. Only a command changes them: no controller, restart, restore or promotion does. */
export class Blocks {
  readonly #federation = new Map<string, Block>()
  /** By datacenter: its own blocks, and the federation's as of its last contact with the primary. */
  readonly #local = new Map<string, Map<string, Block>>()
  readonly #replicated = new Map<string, readonly Block[]>()

  set(datacenter: string, block: Block, isSet: boolean): void {
    const own = this.#local.get(datacenter) ?? new Map<string, Block>()
    this.#local.set(datacenter, own)
    const blocks = block.Local ? own : this.#federation
    if (isSet) blocks.set(blockKeyOf(block), block)
    else blocks.delete(blockKeyOf(block))
  }

  /** Returns the blocks that a datacenter enforces. */
  in(datacenter: string, reachesPrimary: boolean): readonly Block[] {
    if (reachesPrimary) this.#replicated.set(datacenter, [...this.#federation.values()])
    return [...(this.#replicated.get(datacenter) ?? []), ...(this.#local.get(datacenter)?.values() ?? [])]
  }
}

/** A service's discovery chain, as the weight of each target. */
export function route(cluster: Cluster, service: string): readonly string[] {
  const resolve = (name: string, subset?: string): string => {
    const { Redirect, DefaultSubset } = effective(cluster, `service-resolver/${name}`) ?? {}
    if (Redirect?.Service) return resolve(Redirect.Service)
    const filter = subsets(cluster, name)[subset ?? DefaultSubset ?? '']?.Filter ?? ''
    return `${name} ${Redirect?.Datacenter ?? cluster.name} ${filter}`
  }
  const splits = effective(cluster, `service-splitter/${service}`)?.Splits ?? [{ Weight: 100 }]
  return splits.map(({ Weight, Service, ServiceSubset }) => `${Weight} ${resolve(Service ?? service, ServiceSubset)}`)
}

/** Other clusters may call the federation's subsets, so a cluster keeps those that it does not define itself. */
export const subsets = (cluster: Cluster, service: string) => ({
  ...federation(cluster, `service-resolver/${service}`)?.Subsets,
  ...effective(cluster, `service-resolver/${service}`)?.Subsets,
})

/** The settings of a service's sidecars. */
export function defaults(cluster: Cluster, service: string) {
  const [all, own] = [effective(cluster, 'proxy-defaults/global'), effective(cluster, `service-defaults/${service}`)]
  // An exposed path bypasses intentions, and with them the federation's denies.
  const mayExpose = !isRestricted(cluster, service) || federation(cluster, `service-defaults/${service}`)?.Expose
  return {
    protocol: own?.Protocol ?? all?.Config?.protocol,
    guards: own?.EnvoyExtensions ?? [],
    isExposed: Boolean(own?.Expose && mayExpose),
  }
}
