/**
 * Entry point for starting a server. The server code is imported lazily, so that commands that only read a
 * configuration do not load that code.
 */
import type { Agent, AgentDependencies, AgentOptions } from './agent.ts'

/**
 * Starts a server and resolves once it is serving.
 *
 * @throws HanseError for a problem with the configuration, certificates, data directory or ports, after stopping the
 *   components already started
 */
export async function startAgent(options: AgentOptions, dependencies: AgentDependencies): Promise<Agent> {
  const { startServer } = await import('./agent.ts')
  return startServer(options, dependencies)
}
