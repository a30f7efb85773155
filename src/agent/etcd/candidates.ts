/**
 * Encodes and parses the LAN gossip tag in which each server advertises the phase of its etcd member. No I/O.
 */
import type { Member } from '#gossip'

/** Name of the LAN gossip tag. */
export const ETCD_GOSSIP_TAG = 'etcd'

const PHASES = ['waiting', 'bootstrapping', 'member'] as const
/** The startup phase of a server's etcd member. */
export type EtcdStartupPhase = (typeof PHASES)[number]

/** A server that advertises an etcd phase in the LAN pool, with the fields of its etcd gossip tag. */
export interface EtcdServerAdvertisement {
  readonly name: string
  readonly phase: EtcdStartupPhase
  readonly clientUrl: string
  readonly peerUrl: string
  /** A random value that changes whenever the server sees a different set of servers. */
  readonly nonce: string
  /**
   * In the waiting phase, a digest of the servers that the advertising server proposes to bootstrap with. In the
   * bootstrapping phase, etcd's initial cluster token. Otherwise empty.
   */
  readonly proposal: string
}

/**
 * Encodes the etcd gossip tag. The encoding is compact, because all of a node's tags must fit in 512 bytes. Only the
 * port of the peer URL is encoded, since the peer URL has the same host as the client URL.
 */
export function encodeEtcdTag({
  phase,
  clientUrl,
  peerUrl,
  nonce,
  proposal,
}: Omit<EtcdServerAdvertisement, 'name'>): string {
  return [phase, clientUrl, /\d+$/.exec(peerUrl)?.[0] ?? '', nonce, proposal].join(' ')
}

/** Returns this datacenter's live servers that advertise an etcd phase. */
export function findEtcdAdvertisements(
  members: readonly Member[],
  datacenter: string,
): readonly EtcdServerAdvertisement[] {
  return members.flatMap(({ name, tags, status }) => {
    if (status !== 'alive' || tags['role'] !== 'consul' || tags['dc'] !== datacenter) return []
    const candidate = parseEtcdTag(name, tags[ETCD_GOSSIP_TAG] ?? '')
    return candidate ? [candidate] : []
  })
}

/**
 * Whether this server is responsible for reconciling etcd membership. The responsible server is the etcd member with
 * the lowest client URL.
 *
 * @param others - all members of the LAN pool except this server
 */
export function shouldReconcileEtcdMembers(clientUrl: string, others: readonly Member[], datacenter: string): boolean {
  return findEtcdAdvertisements(others, datacenter).every(
    (other) => other.phase !== 'member' || clientUrl < other.clientUrl,
  )
}

/** Parses a server's etcd gossip tag. Returns undefined if it is missing or malformed. */
export function parseEtcdTag(name: string, tag: string): EtcdServerAdvertisement | undefined {
  const [said, clientUrl = '', peerPort = '', nonce = '', proposal = ''] = tag.split(' ')
  const phase = PHASES.find((each) => each === said)
  if (phase === undefined || !/^https?:\/\/[^/,]+:\d{1,5}$/.test(clientUrl) || !/^\d{1,5}$/.test(peerPort)) return
  return { name, phase, clientUrl, peerUrl: clientUrl.replace(/\d+$/, peerPort), nonce, proposal }
}
