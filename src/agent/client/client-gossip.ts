/**
 * A client agent's membership in the LAN pool: its tags, finding servers, and announcing a restart.
 *
 * Source: docs/protocol/gossip.md §15.
 */

import {
  CONSUL_VERSION,
  formatDuration,
  HANSE_BUILD_SUFFIX,
  NS_PER_MS,
  PROTOCOL_VERSION,
  RetryLoop,
  sleep,
} from '#base'
import { type GossipPool, startGossipOnThisThread } from '#gossip'
import { agentError } from '../agent-errors.ts'
import type { ProcessDependencies } from '../assembly.ts'
import { withCloudJoin } from '../cloud-join/cloud-join.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { LOCAL_CA_TAG, localCaTagOf } from '../members/client-members.ts'
import { INITIAL_JOIN_BACKOFF_MS } from '../members/lan-join.ts'
import { RESTART_TAG } from '../members/restart-grace.ts'
import type { ConfigWithTlsIdentities } from '../settings.ts'
import type { ServerList } from './server-list.ts'

/** How many rounds of gossip the agent spreads its last message for. */
const ANNOUNCEMENT_ROUNDS = 2
const MAX_ANNOUNCEMENT_MS = 1_000

/** @throws GOSSIP_ codes */
export function startClientGossip(
  settings: ConfigWithTlsIdentities,
  { nodeId, dataDir }: { readonly nodeId: string; readonly dataDir: string },
  { logSink, metrics }: ProcessDependencies,
): ReturnType<typeof startGossipOnThisThread> {
  const { config } = settings
  const { nodeName, datacenter, encrypt, advertisedReconnectTimeoutMs: reconnectMs } = config
  const tags = {
    role: 'node',
    dc: datacenter,
    segment: '',
    id: nodeId,
    vsn: String(PROTOCOL_VERSION.current),
    vsn_min: String(PROTOCOL_VERSION.min),
    vsn_max: String(PROTOCOL_VERSION.max),
    build: `${CONSUL_VERSION}${HANSE_BUILD_SUFFIX}`,
    [LOCAL_CA_TAG]: localCaTagOf(settings),
    ...(reconnectMs > 0 && { rc_tm: formatDuration(reconnectMs * NS_PER_MS) }),
  }
  return startGossipOnThisThread({
    ...{ nodeName, datacenter, nodeId, dataDir, metrics },
    lan: {
      bindAddress: config.listen.serfLan,
      bindPort: config.ports.serfLan,
      advertiseAddress: config.advertiseAddress,
      tags,
      allowedNetworks: config.serfLanAllowedCidrs,
      timing: { ...config.gossipLan, reconnectTimeoutMs: config.reconnectTimeoutLanMs },
    },
    ...(encrypt ? { keyrings: { lan: [encrypt] } } : {}),
    disableKeyringFile: config.disableKeyringFile,
    rejoinAfterLeave: config.rejoinAfterLeave,
    log: logSink.logger('agent.gossip'),
  })
}

type JoinSettings = Pick<
  RuntimeConfig,
  'startJoin' | 'retryJoin' | 'retryJoinIntervalMs' | 'retryJoinMaxAttempts' | 'cloudJoin'
>

/**
 * Joins the configured addresses at the start, and the `retry_join` addresses again whenever no server is known. Gossip
 * never reconnects to servers that left, and cannot find servers that replace the old ones at other addresses.
 *
 * @returns a promise that resolves once the signal is aborted
 * @throws NO_SERVER_JOINED if `retry_max` is exceeded before the first server was found
 */
export async function joinServers(
  config: JoinSettings,
  { lan, servers }: { readonly lan: Pick<GossipPool, 'join'>; readonly servers: Pick<ServerList, 'all' | 'onChange'> },
  dependencies: ProcessDependencies,
  signal: AbortSignal,
): Promise<void> {
  const { retryJoin, retryJoinIntervalMs: intervalMs, retryJoinMaxAttempts: attempts } = config
  const log = dependencies.logSink.logger('agent')
  const policy = { name: 'lan_join', minMs: Math.min(INITIAL_JOIN_BACKOFF_MS, intervalMs), maxMs: intervalMs }
  const loop = new RetryLoop(policy, dependencies)
  const pool = withCloudJoin(lan, config.cloudJoin.lan, log, signal)
  const hasServer = () => servers.all().length > 0
  let hasHadServer = hasServer()
  let isFirst = true
  const addresses = [...new Set([...config.startJoin, ...retryJoin])]
  if (addresses.length === 0) return
  const unsubscribe = servers.onChange(() => {
    hasHadServer = true
    if (!hasServer()) loop.trigger()
  })
  const attempt = async () => {
    // The first attempt always joins, because the configuration may name members that the rejoin did not find.
    if (!isFirst && retryJoin.length === 0) return 'done'
    if (!isFirst && hasServer()) return intervalMs
    const tried = isFirst ? addresses : retryJoin
    isFirst = false
    const { errors } = await pool.join(tried, { ignoreOld: true })
    if (!hasServer()) throw new Error(errors.join('; ') || 'the members that responded know no server')
    return intervalMs
  }
  await loop
    .run(signal, attempt, ({ reason, failingForMs, count }) => {
      log[count === 1 ? 'info' : 'warn']('no server is known, joining again', { error: reason })
      const isOver = attempts > 0 && retryJoin.length > 0 && failingForMs >= attempts * intervalMs
      if (isOver && !hasHadServer) throw agentError('NO_SERVER_JOINED', { attempts, reason })
    })
    .finally(unsubscribe)
}

/** Tells the servers that this agent expects to be back soon. See members/restart-grace.ts. */
export async function announceRestart(
  lan: GossipPool,
  { gossipLan }: RuntimeConfig,
  { clock }: ProcessDependencies,
): Promise<void> {
  await lan.setTags({ ...lan.member(lan.localName)?.tags, [RESTART_TAG]: '1' })
  await sleep(clock, Math.min(MAX_ANNOUNCEMENT_MS, ANNOUNCEMENT_ROUNDS * gossipLan.gossipIntervalMs))
}
