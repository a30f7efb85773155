/**
 * The first stage of a client agent's start: it rejoins the LAN pool, and only then loads client-agent.ts. The other
 * members declare a silent agent failed after about five seconds, which invalidates its sessions. Keep the imports few.
 */
import { Metrics, sleep } from '#base'
import type { GossipEvent, GossipPool } from '#gossip'
import type { AgentDependencies, AgentOptions, RunningAgent } from '../assembly.ts'
import { ComponentStack } from '../component-stack.ts'
import { loadOrCreateNodeId } from '../node-id.ts'
import { loadConfigTlsIdentities } from '../settings.ts'
import { openDataDirectory } from '../store/data-directory.ts'
import { guardSwitches } from '../switch-record.ts'
import { MAX_BUFFERED_EVENTS } from '../user-events.ts'
import { startClientGossip } from './client-gossip.ts'

/** The start is this much slower if no known member responds. */
const REJOIN_WAIT_MS = 1_000

/**
 * Starts a client agent and resolves once it is serving.
 *
 * @throws HanseError for a problem with the configuration, certificates, data directory or ports, after stopping the
 *   components already started
 */
export async function startClientAgent(options: AgentOptions, given: AgentDependencies): Promise<RunningAgent> {
  const { config } = options
  const { logSink, clock, random, signal = new AbortController().signal } = given
  const settings = loadConfigTlsIdentities(config, clock)
  const started = new ComponentStack(logSink.logger('agent'))
  const dataDir = started.add(openDataDirectory(config.dataDir), (opened) => opened.release()).path
  try {
    const recordSwitches = guardSwitches(config, logSink.logger('agent'))
    const node = { nodeId: loadOrCreateNodeId(dataDir, config.nodeId, random, config.nodeName), dataDir }
    const dependencies = { logSink, clock, random, metrics: new Metrics() }
    const { gossip, rejoined } = await startClientGossip(settings, node, dependencies)
    started.add(gossip, (pools) => pools.shutdown())
    const takeEarlyEvents = collectUserEvents(gossip.lan)
    // Loading blocks the thread that gossip runs on.
    await Promise.race([rejoined, sleep(clock, REJOIN_WAIT_MS)])
    const { assembleClientAgent } = await import('./client-agent.ts')
    const member = { ...dependencies, ...node, settings, gossip, takeEarlyEvents, started }
    const agent = await assembleClientAgent(options, member, signal)
    recordSwitches()
    return agent
  } catch (error) {
    // The data directory stays, because other members may already know the node ID.
    await started.stop()
    throw error
  }
}

/** The rejoin delivers the events that the agent missed. Their filters need the services, which are not loaded yet. */
function collectUserEvents(lan: GossipPool): () => readonly GossipEvent[] {
  const events: GossipEvent[] = []
  const stop = lan.on((event) => {
    if (event.type === 'user' && events.push(event) > MAX_BUFFERED_EVENTS) events.shift()
  })
  return () => {
    stop()
    return events.splice(0)
  }
}
