/**
 * Lists, tracks and removes the members of the managed etcd cluster.
 */
import { type Clock, errorMessageOf, type Logger } from '#base'
import type { EtcdMemberInfo, EtcdMembership } from '#store'

/** How often the member list is refreshed. */
const REFRESH_MS = 10_000

export interface EtcdMembersDependencies {
  readonly membership: EtcdMembership
  readonly clock: Clock
  readonly log: Logger
}

/** Tracks the current etcd members and their client endpoints. */
export class EtcdMembers {
  readonly #own: string
  readonly #dependencies: EtcdMembersDependencies
  readonly #listeners = new Set<(endpoints: readonly string[]) => void>()
  #endpoints: readonly string[]
  #stop = () => {}

  /** Creates the tracker. @param own - client URL of the local etcd member */
  constructor(own: string, dependencies: EtcdMembersDependencies) {
    this.#own = own
    this.#dependencies = dependencies
    this.#endpoints = [own]
  }

  /** Client URLs of all voting members, with the local member first. */
  get endpoints(): readonly string[] {
    return this.#endpoints
  }

  /** Calls the listener when the endpoints change. */
  onEndpoints(listener: (endpoints: readonly string[]) => void): void {
    this.#listeners.add(listener)
  }

  /** Reads the member list immediately, and again every `REFRESH_MS`. */
  async startPolling(): Promise<void> {
    const timer = this.#dependencies.clock.every(REFRESH_MS, () => void this.#refresh())
    this.#stop = () => timer.cancel()
    await this.#refresh()
  }

  stop(): void {
    this.#stop()
  }

  list(): Promise<readonly EtcdMemberInfo[]> {
    return this.#dependencies.membership.list()
  }

  /** Removes a server's member, if enough running members remain. @throws STORE_REFUSED, STORE_UNREACHABLE */
  async remove(name: string): Promise<void> {
    const { membership } = this.#dependencies
    const member = (await membership.list()).find((each) => each.name === name)
    if (member) await membership.remove(member.id)
    await this.#refresh()
  }

  /** Refreshes the member list. A failure is retried at the next interval. */
  async #refresh(): Promise<void> {
    const { membership, log } = this.#dependencies
    try {
      const members = await membership.list()
      // Skip learners, which reject most requests.
      const voters = members.filter(({ learner }) => !learner).map(({ clientUrl }) => clientUrl)
      const others = voters.filter((url) => url !== '' && url !== this.#own)
      this.#use([this.#own, ...others.sort()])
    } catch (error) {
      log.debug('failed to list etcd members', { error: errorMessageOf(error) })
    }
  }

  #use(endpoints: readonly string[]): void {
    this.#dependencies.membership.useEndpoints(endpoints)
    if (endpoints.join() === this.#endpoints.join()) return
    this.#endpoints = endpoints
    for (const listener of this.#listeners) listener(endpoints)
  }
}
