/**
 * Draws the history of a federation from a seed. A history is a list of words, such as `restore:dc1:0`, so that it can
 * be shortened and replayed. README.md lists the words.
 */
import { type Random, seededRandom } from '#base'

export const DATACENTERS = ['dc1', 'dc2', 'dc3'] as const
const TARGETS = ['all', 'all', 'all:compromised', 'server-ca', 'mesh-root', 'gossip', 'replication']
const STEPS = { least: 5, most: 10 }
/** Every tenth seed stores its data in etcd. */
const ETCD_EVERY = 10

/** A possible next step, and its effect on the model. */
type Choice = readonly [step: string, apply?: () => unknown]

/** Tracks just enough to draw steps that an operator could attempt. Hanse may still reject them. */
class Model {
  primary = 'dc1'
  readonly members = new Set(['dc1'])
  readonly lost = new Set<string>()
  readonly cut = new Set<string>()
  /** The number of backups of each datacenter that exists. The first one is taken when the datacenter is set up. */
  readonly backups = new Map([['dc1', 1]])
  readonly #random: Random

  constructor(random: Random) {
    this.#random = random
  }

  join(name: string, how = this.backups.has(name) ? '' : this.#sometimes(':in-use')): Choice {
    return [`join:${name}${how}`, () => this.members.add(name) && this.backups.set(name, this.backups.get(name) ?? 1)]
  }

  rebuild(name: string): Choice {
    return [`rebuild:${name}:${this.#anyBackup(name)}${this.#sometimes(':moved')}`, () => this.lost.delete(name)]
  }

  /** Returns the possible steps, grouped by operation. An operation that is listed twice is twice as likely. */
  choices(): readonly (readonly Choice[])[] {
    const { primary, members, lost, cut, backups } = this
    const running = [...backups.keys()].filter((name) => !lost.has(name))
    const secondaries = [...members].filter((name) => name !== primary)
    const isConnected = (name: string) => !lost.has(name) && !cut.has(name)
    const joins = DATACENTERS.filter((name) => !members.has(name) && isConnected(name) && isConnected(primary))
    const rotations = TARGETS.map((target): Choice => [`rotate:${target}`])
    const removals = (verb: string) =>
      secondaries.map((name): Choice => [`${verb}:${name}`, () => members.delete(name)])
    const promotions = secondaries
      .filter(isConnected)
      .map((name): Choice => [`promote:${name}`, () => Object.assign(this, { primary: name })])
    const restores = running.map(
      (name): Choice => [`restore:${name}:${this.#anyBackup(name)}${this.#sometimes(':full')}`],
    )
    const losses = running.map((name): Choice => [`lose:${name}`, () => lost.add(name)])
    const twice: Choice[][] = [
      joins.map((name) => this.join(name)),
      lost.has(primary) ? [] : rotations,
      [...lost].map((name) => this.rebuild(name)),
      running.map((name) => [`backup:${name}`, () => backups.set(name, (backups.get(name) ?? 0) + 1)]),
      promotions,
      restores,
      losses,
    ]
    const once: Choice[][] = [
      ...(lost.has(primary) ? [] : [removals('evict'), removals('leave')]),
      losses,
      running.filter(isConnected).map((name) => [`partition:${name}`, () => cut.add(name)]),
      [...cut].map((name) => [`reconnect:${name}`, () => cut.delete(name)]),
      lost.size + cut.size === 0 ? [['repair']] : [],
    ]
    return [...twice, ...twice, ...once].filter((group) => group.length > 0)
  }

  #sometimes(suffix: string): string {
    return this.#random.int(4) === 0 ? suffix : ''
  }

  #anyBackup(name: string): number {
    return this.#random.int(this.backups.get(name) ?? 1)
  }
}

/** Returns a seed's history. At its end, every lost datacenter is rebuilt and the network is whole. */
export function drawHistory(seed: number): readonly string[] {
  const random = seededRandom(seed)
  const model = new Model(random)
  const words = seed % ETCD_EVERY === 0 ? ['etcd'] : []
  const pick = <T>(items: readonly T[]): T => items[random.int(items.length)]!
  const take = ([step, apply]: Choice) => {
    words.push(step)
    apply?.()
  }
  const withSecret = pick([0, 0, 0, 0, 1, 2])
  take(model.join('dc2', withSecret > 0 ? ':secret' : undefined))
  if (random.int(5) > 0) take(model.join('dc3', withSecret > 1 ? ':secret' : undefined))
  if (random.int(2) === 0) take(['backup:dc1', () => model.backups.set('dc1', 2)])
  for (let left = STEPS.least + random.int(STEPS.most - STEPS.least + 1); left > 0; left--)
    take(pick(pick(model.choices())))
  for (const name of model.lost) take(model.rebuild(name))
  return [...words, ...[...model.cut].map((name) => `reconnect:${name}`)]
}
