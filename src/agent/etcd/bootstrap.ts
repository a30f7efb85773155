/**
 * The etcd bootstrap protocol. A datacenter's first servers use it to agree on the initial etcd cluster, and later
 * servers use it to find that cluster. No I/O.
 *
 * Each server gossips a proposal: a digest of all the servers that it sees. Once all of those servers gossip the same
 * proposal, the first `expect` of them, sorted by name, bootstrap etcd. A server that sees a bootstrap in progress
 * takes part if it is one of the chosen members. All other servers join once etcd is running.
 *
 * A server's view may be stale, so a proposal must be binding:
 *
 * - Each server has a nonce that changes whenever its view changes, and the digest covers all nonces. Once a server
 *   makes a new proposal, that server no longer counts towards the previous proposal, which covers the old nonce.
 * - A server stops proposing if it has lost contact with most members of an earlier proposal, because those members may
 *   have bootstrapped etcd.
 *
 * So if two proposals share a server, at most one of them reaches etcd quorum. Servers that have never seen each other
 * can still form separate clusters: as with Consul, `bootstrap_expect` should be more than half of the servers.
 *
 * etcd derives cluster and member IDs from the initial cluster token. The token starts with a digest of the member
 * list, from which a server can determine whether it is a member. The token ends with a suffix taken from the proposal,
 * which makes the token unique. Without that suffix, a rebuilt cluster with the same member names would get the same
 * IDs as its predecessor. A member of the old cluster could then return with its old log and be elected leader.
 */
import { createHash } from 'node:crypto'
import type { EtcdServerAdvertisement } from './candidates.ts'

/** Maximum number of past proposals to retain. */
const MAX_PROPOSALS = 64
/** Servers of 0.6.0 give the cluster token its unique suffix only if every nonce has this prefix. */
const NONCE_PREFIX = '+'
const TOKEN_SUFFIX_CHARACTERS = 8

/** An initial member of the etcd cluster. */
export interface InitialEtcdMember {
  readonly name: string
  readonly peerUrl: string
}

/** A server's next step: wait, bootstrap etcd with other servers, or join a running cluster. */
export type EtcdBootstrapDecision =
  /**
   * Wait: the caller gossips `proposal` (empty if there is none) and decides again later. `gone` lists the members of
   * an earlier proposal that have disappeared and may have bootstrapped etcd.
   */
  | { readonly kind: 'wait'; readonly proposal: string; readonly present: number; readonly gone: readonly string[] }
  | { readonly kind: 'bootstrap'; readonly token: string; readonly members: readonly InitialEtcdMember[] }
  | { readonly kind: 'join'; readonly clientUrls: readonly string[] }

/** A proposal, made by this server, for the set of servers that bootstrap etcd. */
interface Proposal {
  readonly view: string
  readonly names: ReadonlySet<string>
  readonly members: readonly InitialEtcdMember[]
  /** The digest of the proposal's member list, which is the prefix of the etcd cluster token. */
  readonly digest: string
}

/** Uses the servers' gossip tags to decide which servers bootstrap etcd. */
export class EtcdBootstrap {
  readonly #self: InitialEtcdMember
  readonly #expect: number
  readonly #newNonce: () => string
  readonly #proposals: Proposal[] = []
  #view = ''
  #nonce = ''

  /**
   * @param expect - number of servers that bootstrap etcd together; 0 means that this server only joins an existing
   *   cluster
   * @param newNonce - must return a unique value each time
   */
  constructor(self: InitialEtcdMember, expect: number, newNonce: () => string) {
    this.#self = self
    this.#expect = expect
    this.#newNonce = newNonce
  }

  /**
   * This server's current nonce. `decide()` generates a new nonce whenever this server's view of the other servers has
   * changed.
   */
  get nonce(): string {
    return this.#nonce
  }

  /** Chooses this server's next step. @param others - all other live servers that advertise their etcd phase */
  decide(others: readonly EtcdServerAdvertisement[]): EtcdBootstrapDecision {
    const running = others.filter(({ phase }) => phase === 'member')
    if (running.length > 0) return { kind: 'join', clientUrls: running.map(({ clientUrl }) => clientUrl) }
    const seen = [...others, this.#self].sort((a, b) => (a.name < b.name ? -1 : 1))
    const view = listOf(seen)
    if (view !== this.#view) this.#nonce = NONCE_PREFIX + this.#newNonce()
    this.#view = view
    const members = seen.slice(0, this.#expect).map(({ name, peerUrl }) => ({ name, peerUrl }))
    const names = new Set(seen.map(({ name }) => name))
    const own: Proposal = { view, names, members, digest: digest(listOf(members)) }
    const bootstrapping = others.filter(({ phase }) => phase === 'bootstrapping')
    if (bootstrapping.length > 0)
      return this.#joinBootstrapInProgress(bootstrapping, own) ?? this.#waitWithoutProposal(names)
    const gone = this.#gone(names)
    if (this.#expect === 0 || seen.length < this.#expect || gone.length > 0)
      return this.#waitWithoutProposal(names, gone)
    const proposal = digest(`${this.#expect}\n${seen.map((each) => this.#digestLine(each)).join('\n')}`)
    this.#remember(own)
    const unanimous = others.every((other) => other.proposal === proposal)
    if (!unanimous || !this.#isIn(members)) return { kind: 'wait', proposal, present: seen.length, gone: [] }
    return { kind: 'bootstrap', token: own.digest + proposal.slice(0, TOKEN_SUFFIX_CHARACTERS), members }
  }

  #waitWithoutProposal(names: ReadonlySet<string>, gone: readonly string[] = []): EtcdBootstrapDecision {
    return { kind: 'wait', proposal: '', present: names.size, gone }
  }

  #digestLine(each: InitialEtcdMember | EtcdServerAdvertisement): string {
    return `${each.name} ${each.peerUrl} ${'nonce' in each ? each.nonce : this.#nonce}`
  }

  #isIn(members: readonly InitialEtcdMember[]): boolean {
    return members.some(({ name, peerUrl }) => name === this.#self.name && peerUrl === this.#self.peerUrl)
  }

  /**
   * Joins an etcd bootstrap that other servers have already begun. All of these conditions must hold:
   * - This server is one of the initial members.
   * - This server has made the same proposal, or would make it now (after a restart).
   * - This server has made no later proposal that could reach quorum without the servers that are bootstrapping.
   */
  #joinBootstrapInProgress(
    bootstrapping: readonly EtcdServerAdvertisement[],
    own: Proposal,
  ): EtcdBootstrapDecision | undefined {
    const [token = '', ...different] = new Set(bootstrapping.map(({ proposal }) => proposal))
    if (different.length > 0) return undefined
    const at = this.#proposals.findIndex((made) => token.startsWith(made.digest))
    const adopted = this.#proposals[at] ?? (token.startsWith(own.digest) ? own : undefined)
    const isWithout = ({ names }: Proposal) => bootstrapping.some(({ name }) => !names.has(name))
    if (adopted === undefined || this.#proposals.slice(at + 1).some(isWithout)) return undefined
    return this.#isIn(adopted.members) ? { kind: 'bootstrap', token, members: adopted.members } : undefined
  }

  /**
   * Looks for an earlier bootstrap proposal in which a majority of the members have since disappeared, and returns
   * those missing members.
   */
  #gone(names: ReadonlySet<string>): readonly string[] {
    for (const { members } of this.#proposals) {
      const gone = members.map(({ name }) => name).filter((name) => !names.has(name))
      if (gone.length > members.length / 2) return gone
    }
    return []
  }

  #remember(proposal: Proposal): void {
    if (this.#proposals.some(({ view }) => view === proposal.view)) return
    this.#proposals.push(proposal)
    if (this.#proposals.length > MAX_PROPOSALS) this.#proposals.shift()
  }
}

function listOf(servers: readonly InitialEtcdMember[]): string {
  return servers.map(({ name, peerUrl }) => `${name} ${peerUrl}`).join('\n')
}

function digest(text: string): string {
  return createHash('sha256').update(text).digest('hex').slice(0, 16)
}
