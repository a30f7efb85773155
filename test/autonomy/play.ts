/**
 * Plays steps in three clusters, on the machines and the fast clock of ../recovery, and checks all clusters after each.
 */
import assert from 'node:assert/strict'
import { errorMessageOf, MINUTE_MS } from '#base'
import { pass, within } from '../recovery/fast-time.ts'
import { isIsolated, reconnect } from '../recovery/network.ts'
import { type Outcome, playScenario } from '../recovery/play.ts'
import { DATACENTERS } from '../recovery/sequence.ts'
import { startWorkloads } from '../recovery/setup.ts'
import { runStep } from '../recovery/steps.ts'
import type { World } from '../recovery/world.ts'
import { KubeServer } from '../support/kube-api.ts'
import * as checks from './checks.ts'
import { KINDS, TestCluster } from './cluster.ts'
import { runEdit } from './commands.ts'
import { BASELINE, type Block, blockKeyOf, contentOf, type Entry, keyOf } from './entries.ts'
import { Blocks } from './model.ts'
import type { Command, Fault, Step } from './sequence.ts'

/** Resources that depend on each other, and entries that change their owner, need several rounds. */
const MAX_ROUNDS = 10

const describe = (entry: Entry) => `${contentOf(entry)}${entry.isClusterScoped ? ' (cluster scope)' : ''}`

class Player {
  readonly #world: World
  readonly #clusters: readonly TestCluster[]
  #seen = new Map<string, checks.Observation>()
  /** The datacenter that each running one follows. */
  #primaries = new Map<string, string>()
  readonly #blocks = new Blocks()
  #hasLostPrimary = false

  constructor(world: World, clusters: readonly TestCluster[]) {
    this.#world = world
    this.#clusters = clusters
  }

  get #running(): readonly TestCluster[] {
    return this.#clusters.filter(({ machine }) => machine.isRunning)
  }

  get #connected(): readonly TestCluster[] {
    return this.#running.filter(({ machine }) => !isIsolated(machine.host))
  }

  #cluster(name: string): TestCluster {
    return this.#clusters.find((each) => each.name === name) ?? assert.fail(`no cluster ${name}`)
  }

  /** Waits until the datacenters that can reach the primary do so. */
  async connect(): Promise<void> {
    const { primary } = this.#world
    const followers = this.#connected.some(({ name }) => name === primary) ? this.#connected : []
    await within(2 * MINUTE_MS, async () => {
      for (const cluster of this.#running) {
        await cluster.connect(this.#world)
        this.#primaries.set(cluster.name, await cluster.primary())
      }
      for (const cluster of followers) {
        assert.equal(this.#primaries.get(cluster.name), primary, `${cluster.name} follows another primary`)
        await cluster.get('/v1/config/service-defaults', { dc: primary })
      }
    })
  }

  async play(step: Step): Promise<void> {
    const edited = 'entries' in step ? step.entries : []
    const details =
      'prefixes' in step ? [JSON.stringify(step.prefixes)] : edited.map(step.verb === 'delete' ? keyOf : describe)
    if (step.verb === 'command') details.push(JSON.stringify(step.command))
    if ('block' in step) details.push(blockKeyOf(step.block))
    this.#world.note([`${step.cluster}: ${step.verb}`, ...details].join('\n    '))
    const isReturn = step.verb === 'start' || step.verb === 'reconnect'
    const isRollback = isReturn ? this.#hasLostPrimary : step.verb === 'restore' && step.cluster === this.#world.primary
    const assertLasts = step.verb === 'command' ? await this.#command(step.command) : await this.#act(step)
    // Intentions also decide the status of defaults.
    const kinds = new Set(edited.flatMap(({ Kind, Sources }) => (Sources ? [Kind, 'service-defaults'] : Kind)))
    if (step.verb === 'command' || 'block' in step) kinds.add('service-intentions').add('service-defaults')
    await this.#settle(kinds.size > 0 ? [...kinds] : KINDS)
    await assertLasts?.()
    if (isRollback) for (const cluster of this.#running) await cluster.noteOrphans()
    const blocks = await this.#replicatedBlocks()
    const [before, all] = [this.#seen, await Promise.all(this.#running.map(checks.observe))]
    this.#seen = new Map(all.map((seen) => [seen.name, seen]))
    for (const seen of all) {
      checks.assertFollowsModel(seen)
      await checks.assertBlocksHold(this.#cluster(seen.name), seen, blocks.get(seen.name) ?? [])
      checks.assertTrueStatus(this.#cluster(seen.name), seen)
      const old = before.get(seen.name)
      if (old && edited.length > 0 && seen.name !== step.cluster) checks.assertUnaffected(old, seen, edited)
      if (old && isReturn && !(isRollback && seen.name === step.cluster)) checks.assertUnchangedByReturn(old, seen)
    }
    if (this.#connected.length === this.#clusters.length) checks.assertPublished(all)
  }

  /** Describes the inputs of the model, for the report of a failure. */
  describe(): string {
    const lines = [...this.#seen.values()].flatMap(({ name, manifests, replicas, grants }) => [
      `${name}: grants ${JSON.stringify(grants)}; errors ${JSON.stringify(this.#cluster(name).errors)}`,
      ...[...manifests.values()].map((entry) => `  manifest ${describe(entry)}`),
      ...[...replicas.values()].map((entry) => `  replica ${JSON.stringify(entry)}`),
    ])
    return lines.join('\n')
  }

  /** @returns the check for after the controllers have run */
  async #command(command: Command): Promise<() => Promise<void>> {
    const primary = this.#cluster(this.#world.primary)
    const token = await this.#world.globalToken(primary.machine)
    const reachable = this.#connected.flatMap(({ name }) => this.#seen.get(name) ?? [])
    const { key, edited, outcome, assertLasts } = await runEdit(primary, token, command, reachable)
    this.#world.note(`    ${outcome}`)
    for (const cluster of this.#clusters) cluster.noteEdit(key, edited)
    return assertLasts
  }

  async #act(step: Exclude<Step, { verb: 'command' }>): Promise<void> {
    const cluster = this.#cluster(step.cluster)
    if (step.verb === 'grant') {
      await this.#inPrimary('/v1/federation/grant', { Datacenter: cluster.name, ConfigWritePrefixes: step.prefixes })
      return within(MINUTE_MS, async () => assert.deepEqual(await checks.grantsOf(cluster), step.prefixes))
    }
    if ('block' in step) return this.#block(cluster, step.verb, step.block)
    if (!('entries' in step)) return this.#fault(step.verb, cluster)
    for (const entry of step.entries) {
      if (step.verb === 'write') await this.#inPrimary('/v1/config', entry)
      else if (step.verb === 'erase') await cluster.client.expect('DELETE', `/v1/config/${keyOf(entry)}`)
      else cluster[step.verb](entry)
    }
  }

  async #block({ name, machine }: TestCluster, verb: 'block' | 'unblock', block: Block): Promise<void> {
    const { SourceName, SourceDatacenter, DestinationName, Local } = block
    const token = await (Local ? this.#world.adminToken(machine) : this.#world.globalToken(machine))
    const flags = [...(Local ? ['-local'] : []), ...(SourceDatacenter ? ['-source-datacenter', SourceDatacenter] : [])]
    await machine.hanse(token, 'intention', verb, ...flags, SourceName, DestinationName)
    this.#blocks.set(name, block, verb === 'block')
  }

  /** Waits until each running datacenter has the blocks that the model gives it. @returns those, by datacenter */
  async #replicatedBlocks(): Promise<ReadonlyMap<string, readonly Block[]>> {
    const isPrimaryUp = this.#connected.some(({ name }) => name === this.#world.primary)
    const all = new Map<string, readonly Block[]>()
    for (const cluster of this.#running) {
      const blocks = this.#blocks.in(cluster.name, isPrimaryUp && this.#connected.includes(cluster))
      await within(3 * MINUTE_MS, () => checks.assertHasBlocks(cluster, blocks))
      all.set(cluster.name, blocks)
    }
    return all
  }

  async #inPrimary(path: string, body: object): Promise<void> {
    const primary = this.#world.machine(this.#world.primary)
    await primary.api(await this.#world.globalToken(primary), 'PUT', path, { body })
  }

  async #fault(verb: Fault, { name, machine }: TestCluster): Promise<void> {
    const world = this.#world
    if (verb === 'promote') this.#hasLostPrimary = this.#connected.length < this.#clusters.length
    if (verb === 'stop' || verb === 'restart') await machine.stop()
    if (verb === 'start' || verb === 'restart') {
      await machine.startServer()
      await startWorkloads(world, machine)
    }
    if (verb === 'reconnect') reconnect(machine.host)
    if (['partition', 'backup', 'restore', 'promote'].includes(verb)) {
      // The first backup is from the join.
      await runStep(world, `${verb}:${name}${verb === 'restore' ? ':1' : ''}`)
      assert.doesNotMatch(world.story.pop() ?? '', /not done/)
    }
    if (this.#hasLostPrimary && (verb === 'start' || verb === 'reconnect')) {
      this.#hasLostPrimary = false
      world.isDisturbed = true
      await runStep(world, 'repair')
    }
    world.isDisturbed = this.#connected.length < this.#clusters.length
    await this.connect()
  }

  /** Runs the controllers until a round changes no entry and no resource. */
  async #settle(kinds: readonly string[]): Promise<void> {
    let last = await this.#replicated(kinds)
    for (let round = 0; round < MAX_ROUNDS; round++) {
      await Promise.all(this.#running.map((each) => each.reconcile(kinds, this.#primaries.get(each.name) ?? '')))
      const state = await this.#replicated(kinds)
      if (state === last) return
      last = state
    }
    assert.fail(`the controllers still make changes after ${MAX_ROUNDS} rounds`)
  }

  /** Waits for replication. @returns the state that a round can change, without the messages of conditions */
  async #replicated(kinds: readonly string[]): Promise<string> {
    const isPrimaryUp = this.#connected.some(({ name }) => name === this.#world.primary)
    const read = async (cluster: TestCluster) => JSON.stringify([...(await cluster.replicas(kinds))])
    for (let waitedMs = 0; ; waitedMs += 300) {
      const entries = await Promise.all(this.#running.map(read))
      const shared = entries.filter((_, at) => isPrimaryUp && this.#connected.includes(this.#running[at]!))
      const resources = this.#running.map((cluster) =>
        cluster.resources.map(({ metadata, status }) => [
          metadata.finalizers,
          status?.conditions?.map(({ status, reason, observedGeneration }) => [status, reason, observedGeneration]),
        ]),
      )
      if (new Set(shared).size <= 1) {
        const local = this.#running.flatMap((cluster) => kinds.map((kind) => cluster.localNames(kind)))
        return JSON.stringify([entries, resources, await Promise.all(local)])
      }
      assert.ok(waitedMs < 3 * MINUTE_MS, 'the datacenters do not replicate the entries of the primary')
      await pass(300)
    }
  }
}

export function playSteps(steps: readonly Step[], context: Parameters<typeof KubeServer.start>[0]): Promise<Outcome> {
  return playScenario(async (world) => {
    const dc1 = world.machine('dc1')
    for (const body of BASELINE) await dc1.api(await world.globalToken(dc1), 'PUT', '/v1/config', { body })
    for (const step of ['backup:dc1', 'join:dc2', 'join:dc3']) await runStep(world, step)
    const clusters: TestCluster[] = []
    for (const name of DATACENTERS) clusters.push(new TestCluster(world.machine(name), await KubeServer.start(context)))
    const player = new Player(world, clusters)
    try {
      await player.connect()
      for (const step of steps) await player.play(step)
    } catch (error) {
      throw new Error(`${errorMessageOf(error)}\n${player.describe()}`, { cause: error })
    } finally {
      for (const cluster of clusters) cluster.close()
    }
  })
}
