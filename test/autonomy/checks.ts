/**
 * Reads how a datacenter treats each service, and compares that with the model and with the state before a step.
 */
import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import type { TestCluster } from './cluster.ts'
import {
  type Block,
  blockKeyOf,
  type Call,
  callsTo,
  contentOf,
  type Entry,
  essentials,
  keyOf,
  SERVICES,
  type Source,
  WITNESSES,
} from './entries.ts'
import * as model from './model.ts'

interface Behavior {
  /** What the intentions alone decide, in the order of `callsTo()`. */
  readonly decisions: readonly string[]
  /** The same with the blocks. */
  readonly enforced: readonly string[]
  readonly route: readonly string[]
  readonly subsets: object
  readonly defaults: ReturnType<typeof model.defaults>
}

/** The model's inputs for a cluster, with what its datacenter does. */
export interface Observation extends model.Cluster {
  readonly services: ReadonlyMap<string, Behavior>
  /** Undefined if the datacenter needs none. */
  readonly grants: readonly string[] | undefined
}

type Intention = Pick<Entry & Source, 'Action' | 'Permissions' | 'JWT'> & {
  SourceName: string
  SourceDatacenter?: string
  Meta?: Readonly<Record<string, string>>
}

interface Chain {
  readonly StartNode: string
  readonly Nodes: Record<string, { Splits?: { Weight: number; NextNode: string }[]; Resolver?: { Target: string } }>
  readonly Targets: Record<string, { Service: string; Datacenter: string; Subset?: { Filter?: string } }>
}

/** Evaluates intentions as a sidecar does: the first in the server's order decides. */
function decide(intentions: readonly Intention[], call: Call): string {
  const found = intentions.find(
    ({ SourceName, SourceDatacenter }) =>
      model.patternsOf(call.source).includes(SourceName) && (!SourceDatacenter || SourceDatacenter === call.datacenter),
  )
  return (found && model.verdictOf({ ...found, Name: '', entry: { ...found, Kind: '', Name: '' } }, call)) || 'deny'
}

function targetsOf({ StartNode, Nodes, Targets }: Chain): readonly string[] {
  return (Nodes[StartNode]?.Splits ?? [{ Weight: 100, NextNode: StartNode }]).map(({ Weight, NextNode }) => {
    const target = Targets[Nodes[NextNode]?.Resolver?.Target ?? '']
    return `${Weight} ${target?.Service} ${target?.Datacenter} ${target?.Subset?.Filter ?? ''}`
  })
}

async function behaviorOf(cluster: TestCluster, service: string, effective: readonly Entry[]): Promise<Behavior> {
  type Sidecar = { ServiceProxy: Pick<Entry, 'Config' | 'Expose'> }
  const [matched, { Chain }, [sidecar]] = await Promise.all([
    cluster.get<Record<string, Intention[]>>('/v1/connect/intentions/match', { by: 'destination', name: service }),
    cluster.get<{ Chain: Chain }>(`/v1/discovery-chain/${service}`),
    cluster.get<Sidecar[]>(`/v1/catalog/service/${service}-sidecar-proxy`, { 'merge-central-config': true }),
  ])
  const entryOf = (kind: string) => effective.find((each) => keyOf(each) === `${kind}/${service}`)
  const { Config, Expose } = essentials(sidecar?.ServiceProxy ?? assert.fail(`${service} has no sidecar`))
  const guards = entryOf('service-defaults')?.EnvoyExtensions ?? []
  const all = matched[service] ?? []
  const intentions = all.filter(({ Meta }) => !Meta?.['hanse/block'])
  return {
    decisions: callsTo(service).map((call) => decide(intentions, call)),
    enforced: callsTo(service).map((call) => decide(all, call)),
    route: targetsOf(Chain),
    subsets: entryOf('service-resolver')?.Subsets ?? {},
    defaults: { protocol: Config?.protocol, guards, isExposed: Expose !== undefined },
  }
}

/** The prefixes that a datacenter knows to be granted. A partitioned one may not know of a promotion. */
export async function grantsOf(cluster: TestCluster): Promise<readonly string[] | undefined> {
  type Member = { Datacenter: string; Status: string; JoinedBy: string; ConfigWritePrefixes?: string[] }
  const { Members } = await cluster.get<{ Members: Member[] }>('/v1/federation/members')
  const own = Members.find(({ Datacenter, Status }) => Datacenter === cluster.name && Status === 'active')
  const isLimited = own?.JoinedBy === 'invitation' && (await cluster.primary()) !== cluster.name
  return isLimited ? (own.ConfigWritePrefixes ?? []) : undefined
}

/** Extensions need a grant for all services, and proxy defaults cannot be granted. */
const covers = (prefix: string, { Kind, Name, EnvoyExtensions }: Entry) =>
  Kind !== 'proxy-defaults' && (EnvoyExtensions ? prefix === '' : Name.startsWith(prefix))

export async function observe(cluster: TestCluster): Promise<Observation> {
  const [replicas, grants, listed] = await Promise.all([
    cluster.replicasForModel(),
    grantsOf(cluster),
    cluster.get<{ Entry: Entry }[]>('/v1/effective-config/'),
  ])
  const effective = listed.map(({ Entry }) => essentials(Entry))
  const services = SERVICES.map(async (name) => [name, await behaviorOf(cluster, name, effective)] as const)
  return {
    name: cluster.name,
    manifests: new Map(cluster.manifests),
    replicas,
    grants,
    mayPublish: (entry) => grants?.some((prefix) => covers(prefix, entry)) ?? true,
    services: new Map(await Promise.all(services)),
  }
}

function assertSame(what: string, actual: unknown, expected: unknown): void {
  assert.ok(isDeepStrictEqual(actual, expected), `${what}: ${JSON.stringify(actual)}, not ${JSON.stringify(expected)}`)
}

function assertSameBehavior(what: string, service: string, actual: Behavior | undefined, expected: Partial<Behavior>) {
  for (const [at, call] of callsTo(service).entries()) {
    const decision = expected.decisions?.[at] ?? 'either'
    if (decision !== 'either' && decision !== actual?.decisions[at])
      assertSame(`${what}: ${JSON.stringify(call)}`, actual?.decisions[at], decision)
  }
  for (const part of ['route', 'subsets', 'defaults'] as const)
    if (expected[part]) assertSame(`${what}: ${part} of ${service}`, actual?.[part], expected[part])
}

export function assertFollowsModel(seen: Observation): void {
  for (const [service, actual] of seen.services) {
    const defaults = model.defaults(seen, service)
    assertSameBehavior(`${seen.name} differs from the model`, service, actual, {
      decisions: callsTo(service).map((call) => model.decision(seen, call)),
      route: model.route(seen, service),
      subsets: model.subsets(seen, service),
      defaults: { ...defaults, guards: essentials(defaults.guards) },
    })
  }
}

/** Asserts that a datacenter has exactly these blocks. */
export async function assertHasBlocks(cluster: TestCluster, blocks: readonly Block[]): Promise<void> {
  const listed = await cluster.get<Block[]>('/v1/connect/intentions/blocks')
  assertSame(`the blocks of ${cluster.name}`, listed.map(blockKeyOf).sort(), blocks.map(blockKeyOf).sort())
}

/** Asserts that blocks deny their calls whatever the intentions say, and change no other call. */
export async function assertBlocksHold(cluster: TestCluster, seen: Observation, blocks: readonly Block[]) {
  for (const [service, { decisions, enforced }] of seen.services) {
    for (const [at, call] of callsTo(service).entries()) {
      const isBlocked = model.isBlocked(blocks, call)
      const what = `with its blocks, ${seen.name} decides ${JSON.stringify(call)}`
      assertSame(what, enforced[at], isBlocked ? 'deny' : decisions[at])
      // The check knows only the caller and the destination.
      if (!isBlocked || decisions[at] !== 'allow' || call.path !== '/' || !call.hasToken) continue
      const query = { source: call.source, 'source-datacenter': call.datacenter, destination: service }
      const { Allowed } = await cluster.get<{ Allowed: boolean }>('/v1/connect/intentions/check', query)
      assertSame(`${what}, in the intention check`, Allowed, false)
    }
  }
}

/** Whether a datacenter does all that a manifest says. Of other manifests, the federation can override nothing. */
function isInEffect({ services }: Observation, manifest: Entry): boolean {
  const service = WITNESSES[manifest.Name] ?? manifest.Name
  const actual = services.get(service)
  if (manifest.Expose) return actual?.defaults.isExposed === true
  return callsTo(service).every((call, at) => {
    const [rule] = model.rulesFor([manifest], call)
    return rule === undefined || (model.verdictOf(rule, call) ?? 'deny') === actual?.decisions[at]
  })
}

/** Asserts that deleted resources are gone, and that `Synced` is true only of a resource that is wholly in effect. */
export function assertTrueStatus(cluster: TestCluster, seen: Observation): void {
  const terminating = cluster.resources.filter(({ metadata }) => metadata.deletionTimestamp)
  assertSame(`${seen.name} has terminating resources`, terminating, [])
  for (const [key, manifest] of seen.manifests) {
    const { metadata, status } = cluster.resource(manifest) ?? assert.fail(`${seen.name} has lost ${key}`)
    const synced = status?.conditions?.find(({ type }) => type === 'Synced')
    const what = `${key} in ${seen.name} has the status ${JSON.stringify(status?.conditions)}`
    assert.ok(synced && synced.observedGeneration === metadata.generation, `${what}, which is outdated`)
    const canBeOverridden = (manifest.Sources || manifest.Expose) && model.isRestricted(seen, manifest.Name)
    if (synced.status !== 'True') assert.ok(canBeOverridden, `${what}, although nothing overrides it`)
    else assert.ok(!canBeOverridden || isInEffect(seen, manifest), `${what}, but is overridden`)
  }
}

/** Asserts that another cluster's edit has changed nothing in a cluster with its own copy, except through restrictions. */
export function assertUnaffected(before: Observation, after: Observation, edited: readonly Entry[]): void {
  if (!edited.every((entry) => after.manifests.has(keyOf(entry)))) return
  for (const [service, { decisions, route, defaults }] of before.services) {
    const isRestricted = [before, after].some((each) => model.isRestricted(each, service))
    const actual = after.services.get(service)
    const isExposed = (isRestricted ? actual?.defaults : defaults)?.isExposed === true
    assertSameBehavior(`another cluster's edit has changed ${after.name}`, service, actual, {
      ...(!(isRestricted && edited.some(({ Sources }) => Sources)) && { decisions }),
      route,
      defaults: { ...defaults, isExposed },
    })
  }
}

/** Asserts that the end of an outage has changed only those services whose entries another writer has changed. */
export function assertUnchangedByReturn(before: Observation, after: Observation): void {
  if (!isDeepStrictEqual(before.grants, after.grants)) return
  const changedByOthers = [...before.replicas, ...after.replicas].flatMap(([key, { Name, owner }]) =>
    owner !== after.name && contentOf(before.replicas.get(key)) !== contentOf(after.replicas.get(key)) ? Name : [],
  )
  for (const [service, expected] of before.services) {
    if ([...model.patternsOf(service), 'global'].some((name) => changedByOthers.includes(name))) continue
    assertSameBehavior(
      `the end of the outage has changed ${after.name}`,
      service,
      after.services.get(service),
      expected,
    )
  }
}

/** Asserts that the federation has what the clusters may publish, and nothing else that comes from a resource. */
export function assertPublished(all: readonly Observation[]): void {
  for (const { name, manifests, replicas, mayPublish } of all) {
    for (const [key, manifest] of manifests)
      assert.ok(
        manifest.isClusterScoped || !mayPublish(manifest) || replicas.has(key),
        `${name} has not published ${key}`,
      )
    for (const [key, replica] of replicas) {
      const manifest = manifests.get(key)
      const wanted = manifest?.isClusterScoped ? undefined : manifest
      if (replica.owner === name && mayPublish(wanted ?? replica))
        assert.ok(contentOf(replica) === contentOf(wanted), `the federation's ${key} is not the manifest of ${name}`)
    }
  }
}
