/**
 * How the first servers of a datacenter agree to bootstrap an etcd together, and how later ones find it. Pure.
 *
 * Each server sees others by gossip, and tells them a proposal: a digest of all servers that it sees. When the proposals of
 * all servers that a server sees equal its own, it bootstraps etcd with the first `expect` of them by name, and never with
 * others. A server that sees others bootstrap takes part if it is one of these members; all others join once etcd runs.
 *
 * What a server sees may be old, so a proposal has to bind whoever made it:
 *
 * - Each server has a nonce that changes with the servers that it sees, and the digest is over all nonces. A server that has
 *   made a new proposal can no longer be counted for the one before it, because that has its old nonce.
 * - A server that made a proposal, and no longer sees most of its members, makes no other: they may have bootstrapped etcd.
 *
 * So of two proposals that share a server, at most one gets the quorum of etcd. Servers that have never seen each other
 * cannot know better: as with Consul, `bootstrap_expect` should be more than half of the servers.
 *
 * etcd makes the IDs of cluster and members from a token. It begins with a digest of the members, by which a server knows that it is
 * one of them, and ends with a part of the proposal, which never comes again: else a member of a cluster that was lost could be elected,
 * with its old log, in one that is bootstrapped under the same names.
 */
import { createHash } from 'node:crypto'
import type { EtcdCandidate } from './candidates.ts'

/** Proposals that are remembered. */
const MAX_PROPOSALS = 64
/** Begins each nonce but those of earlier releases, for which the token is the digest of the members alone. */
const NONCE_MARK = '+'
const UNIQUE_CHARACTERS = 8

/** A server that is a member of etcd from the beginning. */
export interface InitialMember {
  readonly name: string
  readonly peerUrl: string
}

/** What a server does next: it waits, bootstraps etcd with others, or joins an etcd that runs. */
export type Decision =
  /**
   * Tell this proposal (empty: none), and look again. `gone`: members of an earlier proposal that are not seen any more and
   * may have bootstrapped etcd.
   */
  | { readonly kind: 'wait'; readonly proposal: string; readonly present: number; readonly gone: readonly string[] }
  | { readonly kind: 'bootstrap'; readonly token: string; readonly members: readonly InitialMember[] }
  | { readonly kind: 'join'; readonly clientUrls: readonly string[] }

/** A proposal that this server has made. */
interface Proposal {
  readonly view: string
  readonly names: ReadonlySet<string>
  readonly members: readonly InitialMember[]
  /** How its token begins. */
  readonly digest: string
}

/** Decides, from what all servers tell by gossip, who bootstraps etcd. */
export class Bootstrap {
  readonly #self: InitialMember
  readonly #expect: number
  readonly #newNonce: () => string
  readonly #proposals: Proposal[] = []
  #view = ''
  #nonce = ''

  /**
   * @param expect - how many servers bootstrap etcd together; 0: this one only joins
   * @param newNonce - never returns the same twice
   */
  constructor(self: InitialMember, expect: number, newNonce: () => string) {
    this.#self = self
    this.#expect = expect
    this.#newNonce = newNonce
  }

  /** The nonce of this server, as of the last decision. */
  get nonce(): string {
    return this.#nonce
  }

  /** @param others - all servers that are alive and tell how far they are */
  decide(others: readonly EtcdCandidate[]): Decision {
    const running = others.filter(({ phase }) => phase === 'member')
    if (running.length > 0) return { kind: 'join', clientUrls: running.map(({ clientUrl }) => clientUrl) }
    const seen = [...others, this.#self].sort((a, b) => (a.name < b.name ? -1 : 1))
    const view = listOf(seen)
    if (view !== this.#view) this.#nonce = NONCE_MARK + this.#newNonce()
    this.#view = view
    const members = seen.slice(0, this.#expect).map(({ name, peerUrl }) => ({ name, peerUrl }))
    const names = new Set(seen.map(({ name }) => name))
    const own: Proposal = { view, names, members, digest: digest(listOf(members)) }
    const bootstrapping = others.filter(({ phase }) => phase === 'bootstrapping')
    if (bootstrapping.length > 0) return this.#adopted(bootstrapping, own) ?? this.#silent(names)
    const gone = this.#gone(names)
    if (this.#expect === 0 || seen.length < this.#expect || gone.length > 0) return this.#silent(names, gone)
    const proposal = digest(`${this.#expect}\n${seen.map((each) => this.#noted(each)).join('\n')}`)
    this.#remember(own)
    const unanimous = others.every((other) => other.proposal === proposal)
    if (!unanimous || !this.#isIn(members)) return { kind: 'wait', proposal, present: seen.length, gone: [] }
    const isUnique = others.every(({ nonce }) => nonce.startsWith(NONCE_MARK))
    return { kind: 'bootstrap', token: own.digest + (isUnique ? proposal.slice(0, UNIQUE_CHARACTERS) : ''), members }
  }

  #silent(names: ReadonlySet<string>, gone: readonly string[] = []): Decision {
    return { kind: 'wait', proposal: '', present: names.size, gone }
  }

  #noted(each: InitialMember | EtcdCandidate): string {
    return `${each.name} ${each.peerUrl} ${'nonce' in each ? each.nonce : this.#nonce}`
  }

  #isIn(members: readonly InitialMember[]): boolean {
    return members.some(({ name, peerUrl }) => name === this.#self.name && peerUrl === this.#self.peerUrl)
  }

  /**
   * The proposal by which others bootstrap already, where this server is one of its members: it has made that proposal, or
   * would make it now (after a restart), and none since then that could have been carried out without those others.
   */
  #adopted(bootstrapping: readonly EtcdCandidate[], own: Proposal): Decision | undefined {
    const [token = '', ...different] = new Set(bootstrapping.map(({ proposal }) => proposal))
    if (different.length > 0) return undefined
    const at = this.#proposals.findIndex((made) => token.startsWith(made.digest))
    const adopted = this.#proposals[at] ?? (token.startsWith(own.digest) ? own : undefined)
    const isWithout = ({ names }: Proposal) => bootstrapping.some(({ name }) => !names.has(name))
    if (adopted === undefined || this.#proposals.slice(at + 1).some(isWithout)) return undefined
    return this.#isIn(adopted.members) ? { kind: 'bootstrap', token, members: adopted.members } : undefined
  }

  /** The members that are gone of an earlier proposal, where these are most of its members. */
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

function listOf(servers: readonly InitialMember[]): string {
  return servers.map(({ name, peerUrl }) => `${name} ${peerUrl}`).join('\n')
}

function digest(text: string): string {
  return createHash('sha256').update(text).digest('hex').slice(0, 16)
}
