/**
 * Waits for other servers until this server can either bootstrap an etcd cluster with them or join an existing one.
 */
import type { Clock, Logger, Random } from '#base'
import { EtcdBootstrap, type EtcdBootstrapDecision, type InitialEtcdMember } from './bootstrap.ts'
import type { EtcdPeerDiscovery } from './peers.ts'

/** Maximum time between evaluations of the bootstrap decision, if the LAN pool reports no change. */
const POLL_INTERVAL_MS = 1_000
/** Interval between log messages while this server waits for the other servers. */
const LOG_INTERVAL_MS = 10_000
const NONCE_BYTES = 6

export interface EtcdBootstrapDependencies {
  readonly peers: EtcdPeerDiscovery
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly signal: AbortSignal
}

/**
 * Gossips a digest of the servers that this server sees, until there is an etcd cluster to bootstrap or join.
 *
 * @param expect - number of servers that bootstrap together; 0 means that this server only joins an existing cluster
 * @throws the signal's reason
 */
export async function awaitBootstrapDecision(
  self: InitialEtcdMember,
  expect: number,
  { peers, clock, random, log, signal }: EtcdBootstrapDependencies,
): Promise<Exclude<EtcdBootstrapDecision, { kind: 'wait' }>> {
  const bootstrap = new EtcdBootstrap(self, expect, () => random.bytes(NONCE_BYTES).toString('hex'))
  let lastLoggedMs = -LOG_INTERVAL_MS
  for (;;) {
    const decision = bootstrap.decide(peers.others())
    if (decision.kind !== 'wait') return decision
    const { proposal, present, gone } = decision
    await peers.announce('waiting', bootstrap.nonce, proposal)
    if (clock.nowMs() - lastLoggedMs >= LOG_INTERVAL_MS) {
      lastLoggedMs = clock.nowMs()
      if (gone.length > 0) {
        log.warn(
          'waiting for missing servers to return, because they may already have bootstrapped etcd; if they are permanently gone, restart this server',
          {
            servers: gone.join(','),
          },
        )
      } else if (expect === 0) {
        log.info(
          'waiting for an existing etcd cluster to join; to create a new cluster, set bootstrap_expect on the first server',
          {
            present,
          },
        )
      } else log.info('waiting for other servers to bootstrap etcd', { present, expect })
    }
    await peers.changed(POLL_INTERVAL_MS, signal)
  }
}
