/**
 * Draws the steps of a seed: edits in three clusters, around an outage, a restart, grants, a promotion and a restore.
 */
import { type Random, seededRandom } from '#base'
import { DATACENTERS } from '../recovery/sequence.ts'
import { API, type Block, blockKeyOf, DB, drawIntentions, type Entry, GROUPS, oneIn, pick } from './entries.ts'

export type Fault = 'stop' | 'start' | 'partition' | 'reconnect' | 'restart' | 'backup' | 'restore' | 'promote'

/** An edit of the federation's intentions with the CLI. `config write` keeps the entry's Meta. */
export interface Command {
  readonly words: 'intention create' | 'intention delete' | 'config write' | 'config delete'
  readonly destination: string
  readonly source: { readonly Name: string; readonly Action: string }
}

/** `write` and `erase` change the federation's entry over the API. */
export type Step = { readonly cluster: string } & (
  | { readonly verb: 'apply' | 'delete' | 'write' | 'erase'; readonly entries: readonly Entry[] }
  | { readonly verb: 'grant'; readonly prefixes: readonly string[] }
  | { readonly verb: 'command'; readonly command: Command }
  | { readonly verb: 'block' | 'unblock'; readonly block: Block }
  | { readonly verb: Fault }
)

class Sequence {
  readonly steps: Step[] = []
  readonly #random: Random
  /** Few groups, so that the clusters' edits meet. */
  readonly #groups: readonly string[]
  readonly #applied = new Map<string, Map<string, readonly Entry[]>>(DATACENTERS.map((name) => [name, new Map()]))
  /** Separate, so that the operator's commands do not change a seed's other steps. */
  readonly #operator: Random
  /** The blocks that are set, with the datacenter of each local one. */
  readonly #blocks = new Map<string, { readonly block: Block; readonly cluster: string }>()
  #primary = 'dc1'

  constructor(random: Random, operator: Random) {
    this.#random = random
    this.#operator = operator
    const names = Object.keys(GROUPS)
    this.#groups = ['api intentions', ...Array.from({ length: 4 }, () => pick(random, names))]
  }

  play(): void {
    const random = this.#random
    const restored = pick(random, DATACENTERS)
    this.#rollOut()
    this.#grant()
    this.#rollOut()
    // The restore must neither bring back a block that is lifted since, nor lift one that is set since.
    this.#block([restored], true)
    this.#fault('backup', restored)
    const episodes = [
      () => this.#outage(this.#primary),
      () => this.#outage(pick(random, DATACENTERS)),
      () => this.#promotion(),
      () => this.#fault('restore', restored),
      () => this.#grant(),
      () => this.#operate(),
    ]
    while (episodes.length > 0) {
      this.#edits(2)
      this.#command()
      this.#block(DATACENTERS, true)
      episodes.splice(random.int(episodes.length), 1)[0]?.()
    }
    this.#edits(2)
    for (const cluster of DATACENTERS) this.#delete(cluster, this.#groups)
  }

  #fault(verb: Fault, cluster: string): void {
    this.steps.push({ verb, cluster })
  }

  #anyBut(cluster: string): string {
    return pick(
      this.#random,
      DATACENTERS.filter((name) => name !== cluster),
    )
  }

  #apply(cluster: string, group: string, entries: readonly Entry[]): void {
    this.#applied.get(cluster)?.set(group, entries)
    this.steps.push({ verb: 'apply', cluster, entries })
  }

  #delete(cluster: string, groups: readonly string[]): void {
    const applied = this.#applied.get(cluster)
    const entries = [...new Set(groups)].flatMap((group) => applied?.get(group) ?? [])
    for (const group of groups) applied?.delete(group)
    if (entries.length > 0) this.steps.push({ verb: 'delete', cluster, entries })
  }

  /** Applies one version in several clusters, as GitOps does. */
  #rollOut(): void {
    const group = pick(this.#random, this.#groups)
    const entries = GROUPS[group]?.(this.#random) ?? []
    const first = pick(this.#random, DATACENTERS)
    for (const cluster of new Set([first, this.#anyBut(first), this.#anyBut(first)]))
      this.#apply(cluster, group, entries)
  }

  #edits(count: number, among: readonly string[] = DATACENTERS): void {
    const random = this.#random
    for (const end = this.steps.length + count; this.steps.length < end;) {
      const [cluster, group, choice] = [pick(random, among), pick(random, this.#groups), random.int(12)]
      const copy = this.#applied.get(this.#anyBut(cluster))?.get(group)
      if (choice === 0) this.#delete(cluster, this.#groups)
      else if (choice < 5) this.#delete(cluster, [group])
      else if (choice < 8 && copy) this.#apply(cluster, group, copy)
      else {
        const isClusterScoped = oneIn(random, 6)
        const entries = (GROUPS[group]?.(random) ?? []).map((each) =>
          isClusterScoped ? { ...each, isClusterScoped } : each,
        )
        this.#apply(cluster, group, entries)
      }
    }
  }

  #grant(): void {
    for (const cluster of ['dc2', 'dc3'].filter((name) => name !== this.#primary))
      this.steps.push({ verb: 'grant', cluster, prefixes: pick(this.#random, [[''], [''], ['team_'], ['team_'], []]) })
  }

  /** Edits by command in the primary, mostly intentions that some cluster has a resource for. */
  #command(name?: string): void {
    const random = this.#operator
    const applied = [...this.#applied.values()].flatMap((groups) => [...groups.values()].flat())
    const destination = name ?? pick(random, [API, ...applied.flatMap(({ Name, Sources }) => (Sources ? Name : []))])
    const words = pick(random, ['intention create', 'intention delete', 'config write', 'config delete'] as const)
    const source = {
      Name: pick(random, ['team_web', 'team_job', '*']),
      Action: pick(random, ['deny', 'deny', 'allow']),
    }
    this.steps.push({ verb: 'command', cluster: this.#primary, command: { words, destination, source } })
  }

  /** Sets or lifts a block. A local one needs only its own datacenter. */
  #block(running: readonly string[], hasPrimary: boolean): void {
    const random = this.#operator
    const liftable = [...this.#blocks].filter(([, each]) =>
      each.block.Local ? running.includes(each.cluster) : hasPrimary,
    )
    if (liftable.length > 0 && oneIn(random, 3)) {
      const [key, { block, cluster }] = pick(random, liftable)
      this.#blocks.delete(key)
      this.steps.push({ verb: 'unblock', cluster: block.Local ? cluster : this.#primary, block })
      return
    }
    const block = {
      SourceName: pick(random, ['team_web', 'team_web', 'team_job', 'ops_cron', 'team_*']),
      ...(oneIn(random, 4) && { SourceDatacenter: 'dc2' }),
      DestinationName: pick(random, ['*', API, DB]),
      Local: !hasPrimary || oneIn(random, 2),
    }
    const cluster = block.Local ? pick(random, running) : this.#primary
    this.#blocks.set(`${blockKeyOf(block)} ${block.Local && cluster}`, { block, cluster })
    this.steps.push({ verb: 'block', cluster, block })
  }

  #operate(): void {
    const entries = [drawIntentions(this.#random, pick(this.#random, [API, DB, 'team_*', '*']))]
    this.steps.push({ verb: 'write', cluster: this.#primary, entries })
    this.#edits(2)
    this.#command(entries[0]?.Name)
    if (oneIn(this.#random, 2)) this.steps.push({ verb: 'erase', cluster: this.#primary, entries })
  }

  /** @param during - runs before the datacenter returns */
  #outage(cluster: string, during = () => this.#fault('restart', this.#anyBut(cluster))): void {
    const isStopped = oneIn(this.#random, 2)
    const among = oneIn(this.#random, 2) ? [this.#anyBut(cluster)] : DATACENTERS
    this.#fault(isStopped ? 'stop' : 'partition', cluster)
    this.#edits(3, among)
    if (cluster !== this.#primary) this.#command()
    this.#block(
      DATACENTERS.filter((name) => name !== cluster || !isStopped),
      cluster !== this.#primary,
    )
    during()
    this.#edits(2, among)
    this.#fault(isStopped ? 'start' : 'reconnect', cluster)
  }

  #promotion(): void {
    const promote = () => {
      this.#primary = this.#anyBut(this.#primary)
      this.#fault('promote', this.#primary)
    }
    if (oneIn(this.#random, 3)) this.#outage(this.#primary, promote)
    else promote()
  }
}

/** Returns a seed's steps. At their end, no cluster has a resource. */
export function drawSteps(seed: number): readonly Step[] {
  const sequence = new Sequence(seededRandom(seed), seededRandom(seed + 1_000_000))
  sequence.play()
  return sequence.steps
}
