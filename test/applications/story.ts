/**
 * Takes a program into the mesh with the commands of docs/guides/adopt.md, and out again, while its client writes.
 * After each phase, the client must get the results that it got without the mesh, and find every acknowledged write.
 */
import assert from 'node:assert/strict'
import { errorMessageOf } from '#base'
import type { Application } from './application.ts'
import { isAcknowledged, summaryOf, type Write } from './journal.ts'
import type { Program, Query } from './program.ts'

const INJECT = 'consul.hashicorp.com/connect-inject'
const AUDIT = 'hanse/audit'
const READ = '/client/read'

/** One run of the story for one program. */
export class Story {
  readonly #app: Application
  readonly #program: Program
  readonly #baseline = new Map<Query, string>()
  /** The story continues after a different result, so that one run shows all of them. */
  readonly #problems: string[] = []
  #skipsSlowQueries = false

  constructor(application: Application, program: Program) {
    this.#app = application
    this.#program = program
  }

  /** With `compare`, the program also restarts and fails over without the mesh. After a failure, its pods stay. */
  async run({ compare }: { readonly compare: boolean }): Promise<void> {
    const app = this.#app
    await app.everywhere(`delete namespace ${app.name} --ignore-not-found`)
    await app.everywhere(`create namespace ${app.name}`)
    try {
      await this.#withoutMesh(compare)
      await this.#withMesh()
    } catch (error) {
      this.#problems.push(errorMessageOf(error))
      this.#say(`${errorMessageOf(error)}\n${await app.diagnosis().catch(errorMessageOf)}`)
    }
    if (this.#problems.length > 0) throw new Error(this.#problems.join('\n'))
    await app.everywhere(`delete namespace ${app.name} --wait=false`)
  }

  async #withoutMesh(compare: boolean): Promise<void> {
    await this.#phase('start without the mesh', () => this.#form())
    this.#say(await this.#app.exec(this.#program.version))
    await this.#untilOutsiderReads()
    if (!compare) return
    await this.#phase('restart without the mesh', () => this.#restart({ hasSidecars: false }))
    await this.#phase('fail over without the mesh', () => this.#program.failOver(this.#app))
    await this.#phase('form again without the mesh', () => this.#formAgain())
  }

  async #withMesh(): Promise<void> {
    const { gateways, failOver } = this.#program
    await this.#phase('join in audit mode', () => this.#audit())
    const writes = await this.#phase('enforce', async () => {
      await this.#enforce()
      await this.#untilOutsiderIsRefused(gateways?.strictCall)
    })
    if (!writes.every(isAcknowledged)) this.#problems.push(`enforce: no pod stopped, but ${summaryOf(writes)}`)
    this.#skipsSlowQueries = true
    if (gateways) {
      await this.#phase('move to mesh gateways', async () => {
        await gateways.enter(this.#app)
        await this.#untilOutsiderIsRefused()
      })
    }
    await this.#phase('fail over', () => failOver(this.#app))
    await this.#phase('form again', () => this.#formAgain())
    await this.#expectSidecars(true)
    await this.#phase('leave the mesh', () => this.#leave())
    await this.#untilOutsiderReads()
  }

  /** Runs an action, waits until the program has recovered, and checks it. @returns the writes of the phase */
  async #phase(title: string, action: () => Promise<unknown>): Promise<Write[]> {
    const app = this.#app
    const startedMs = Date.now()
    try {
      await action()
      await app.untilRolledOut()
      const readyMs = Date.now()
      await app.until('the members have converged', () => this.#expectBaseline(this.#program.members))
      const journal = await app.untilWritesSucceed(readyMs)
      for (const [name, query] of Object.entries(this.#program.queries)) {
        if (query.isSlow && this.#skipsSlowQueries) continue
        await this.#expectBaseline(query).catch((error) => {
          this.#problems.push(`${title}: ${name}: ${errorMessageOf(error)}`)
          this.#say(`${this.#problems.at(-1)}`)
        })
      }
      const stored = new Set((await app.exec(READ)).split(/\s+/))
      const lost = journal.filter((write) => isAcknowledged(write) && !stored.has(write.id))
      assert.equal(lost.length, 0, `acknowledged writes are lost: ${lost.map(({ id }) => id).join(' ')}`)
      const writes = journal.filter(({ id }) => Number(id) >= startedMs)
      this.#say(`${title}: ${Math.round((Date.now() - startedMs) / 1000)} s, ${summaryOf(writes)}`)
      return writes
    } catch (error) {
      throw new Error(`${title}: ${errorMessageOf(error)}`, { cause: error })
    }
  }

  /** The first expected result of a query becomes its baseline. The order of lines does not matter. */
  async #expectBaseline(query: Query): Promise<void> {
    const output = await (typeof query.run === 'string' ? this.#app.exec(query.run) : query.run(this.#app))
    const result = (await this.#app.withPodNames(output)).split('\n').sort().join('\n')
    assert.equal(result, this.#baseline.get(query) ?? result)
    assert.match(result, query.expected)
    this.#baseline.set(query, result)
  }

  async #form(): Promise<void> {
    const app = this.#app
    const { configure, initialize } = this.#program
    await Promise.all(app.contexts.map((context) => app.apply(app.name, context)))
    await configure?.(app)
    await app.apply('client')
    if (!initialize) return
    await app.untilRolledOut()
    await app.until('the program is initialized', () => initialize(app))
  }

  async #formAgain(): Promise<void> {
    await this.#app.erase()
    await this.#form()
  }

  async #restart({ hasSidecars }: { readonly hasSidecars: boolean }): Promise<void> {
    await this.#app.everywhere('rollout restart statefulset')
    await this.#app.untilRolledOut()
    await this.#expectSidecars(hasSidecars)
  }

  async #expectSidecars(areExpected: boolean): Promise<void> {
    for (const { metadata, spec } of await this.#app.pods()) {
      const hasSidecar = spec.initContainers?.some(({ name }) => name === 'envoy-sidecar') ?? false
      if (metadata.ownerReferences) assert.equal(hasSidecar, areExpected, `the sidecar of ${metadata.name}`)
    }
  }

  async #audit(): Promise<void> {
    const app = this.#app
    const preview = await app.sh(`hanse k8s check -context dc1 -preview ${app.name}`)
    assert.match(preview, new RegExp(`StatefulSet ${app.name}/\\S+: identity`))
    for (const warning of preview.match(/^WARNING.*/gm) ?? []) this.#say(warning)
    await this.#label(`${INJECT}=true ${AUDIT}=true`)
    await this.#restart({ hasSidecars: true })
  }

  async #enforce(): Promise<void> {
    const app = this.#app
    const file = `${app.name}-mesh.yaml`
    const suggest = `hanse intention suggest -context dc1 -namespace ${app.name} 2>&1 > ${file}`
    // Sidecars report their calls some seconds later.
    await app.until('the suggestion is complete', async () => {
      const table = (await app.sh(suggest)).replaceAll(`${app.name}/`, '').replace(/ +/g, ' ')
      for (const row of this.#program.suggestions) assert.match(table, new RegExp(`^ ${row}\\b`, 'm'))
    })
    const [applied = ''] = await app.everywhere(`apply --filename ${file} --output name`)
    this.#say(`suggested: ${applied.replaceAll('.consul.hashicorp.com', '').trim().replaceAll('\n', ', ')}`)
    await app.everywhere(`wait --for condition=Synced --filename ${file} --timeout=120s`)
    await this.#label(`${AUDIT}-`)
  }

  /** Audit mode lets the pods that have left call the remaining ones. */
  async #leave(): Promise<void> {
    await this.#label(`${INJECT}- ${AUDIT}=true`)
    await this.#untilOutsiderReads()
    await this.#program.gateways?.leave(this.#app)
    await this.#restart({ hasSidecars: false })
    await this.#app.everywhere('delete serviceintentions,portexceptions --all')
    await this.#label(`${AUDIT}-`)
  }

  #label(labels: string): Promise<unknown> {
    return this.#app.everywhere(`label namespace ${this.#app.name} ${labels}`)
  }

  #untilOutsiderReads(): Promise<number> {
    return this.#app.until('a client without a sidecar reads', async () =>
      assert.match(await this.#app.exec(READ, 'outsider'), /^\d+$/m),
    )
  }

  #untilOutsiderIsRefused(call = READ): Promise<number> {
    return this.#app.until('a client without a sidecar is refused', async () =>
      assert.equal(await this.#app.exec(`${call} > /dev/null || echo refused`, 'outsider'), 'refused'),
    )
  }

  #say(text: string): void {
    process.stdout.write(`${this.#app.name}: ${text}\n`)
  }
}
