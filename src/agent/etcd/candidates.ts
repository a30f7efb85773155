/**
 * How servers tell each other, in a tag of the LAN pool, how far they are with their members of etcd. Pure.
 */
import { asServer } from '#federation'
import type { Member } from '#gossip'

/** LAN tag that says how far a server is. */
export const ETCD_TAG = 'etcd'

/** Servers that know only earlier schemas are of releases that do not look after the members of etcd. */
const UPKEEP_SCHEMA = 2

const PHASES = ['waiting', 'bootstrapping', 'member'] as const
/** How far a server has come with its member of etcd. */
export type EtcdPhase = (typeof PHASES)[number]

/** What a server says of itself. */
export interface EtcdCandidate {
  readonly name: string
  readonly phase: EtcdPhase
  readonly clientUrl: string
  readonly peerUrl: string
  /** Changes with the servers that it sees. */
  readonly nonce: string
  /** While it waits, what it proposes; while it bootstraps, the token of the new etcd; otherwise empty. */
  readonly proposal: string
}

/** Short, because all tags together have 512 bytes: the peer URL is the client URL with another port. */
export function tagOf({ phase, clientUrl, peerUrl, nonce, proposal }: Omit<EtcdCandidate, 'name'>): string {
  return [phase, clientUrl, /\d+$/.exec(peerUrl)?.[0] ?? '', nonce, proposal].join(' ')
}

/** The servers of this datacenter that are alive and tell how far they are. */
export function candidatesAmong(members: readonly Member[], datacenter: string): readonly EtcdCandidate[] {
  return members.flatMap(({ name, tags, status }) => {
    if (status !== 'alive' || tags['role'] !== 'consul' || tags['dc'] !== datacenter) return []
    const candidate = parseTag(name, tags[ETCD_TAG] ?? '')
    return candidate ? [candidate] : []
  })
}

/**
 * Whether a server is the one that looks after the members of etcd for all: by its address the first of those that do so at all.
 *
 * @param others - all members of the LAN pool but this server
 */
export function looksAfterEtcd(clientUrl: string, others: readonly Member[], datacenter: string): boolean {
  const able = others.filter((member) => (asServer(member)?.schema ?? 0) >= UPKEEP_SCHEMA)
  return candidatesAmong(able, datacenter).every((other) => other.phase !== 'member' || clientUrl < other.clientUrl)
}

/** Reads what a server says of its member of etcd in its gossip tag; undefined for a text that says nothing of it. */
export function parseTag(name: string, tag: string): EtcdCandidate | undefined {
  const [said, clientUrl = '', peerPort = '', nonce = '', proposal = ''] = tag.split(' ')
  const phase = PHASES.find((each) => each === said)
  if (phase === undefined || !/^https?:\/\/[^/,]+:\d{1,5}$/.test(clientUrl) || !/^\d{1,5}$/.test(peerPort)) return
  return { name, phase, clientUrl, peerUrl: clientUrl.replace(/\d+$/, peerPort), nonce, proposal }
}
