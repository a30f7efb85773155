/**
 * Waiting for the other servers until there is an etcd to bootstrap with them or to join.
 */
import type { Clock, Logger, Random } from '#base'
import { Bootstrap, type Decision, type InitialMember } from './bootstrap.ts'
import type { EtcdPeers } from './peers.ts'

/** How long the LAN pool may be silent before it is looked at again. */
const LOOK_MS = 1_000
/** How often the log says which servers are waited for. */
const SAY_MS = 10_000
const NONCE_BYTES = 6

export interface AgreementDependencies {
  readonly peers: EtcdPeers
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly signal: AbortSignal
}

/**
 * Tells the others what this server sees, until there is an etcd to bootstrap or to join.
 *
 * @param expect - how many servers bootstrap it together; 0: this one only joins
 * @throws the reason of the signal
 */
export async function agree(
  self: InitialMember,
  expect: number,
  { peers, clock, random, log, signal }: AgreementDependencies,
): Promise<Exclude<Decision, { kind: 'wait' }>> {
  const bootstrap = new Bootstrap(self, expect, () => random.bytes(NONCE_BYTES).toString('hex'))
  let toldMs = -SAY_MS
  for (;;) {
    const decision = bootstrap.decide(peers.others())
    if (decision.kind !== 'wait') return decision
    const { proposal, present, gone } = decision
    await peers.announce('waiting', bootstrap.nonce, proposal)
    if (clock.nowMs() - toldMs >= SAY_MS) {
      toldMs = clock.nowMs()
      if (gone.length > 0) {
        log.warn(
          'waiting for servers that may have bootstrapped etcd before they went; restart this one if they never return',
          {
            servers: gone.join(','),
          },
        )
      } else if (expect === 0) {
        log.info('waiting for a server that is a member of etcd, to join it; the first server needs bootstrap_expect', {
          present,
        })
      } else log.info('waiting for other servers, to bootstrap etcd with them', { present, expect })
    }
    await peers.changed(LOOK_MS, signal)
  }
}
