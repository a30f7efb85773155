/**
 * Runs a mesh gateway with tunnels on a machine: the tunnel agent in this process, and Envoy as its child. If either
 * ends, both end.
 */
import { errorMessageOf, SECOND_MS, waitForAbort } from '#base'
import type { HttpClient } from '#client'
import { markGatewayStopping } from '#proxy'
import type { CommandContext } from '../command.ts'
import { ignoreHangups } from '../signals.ts'
import { parseAddressFlag } from './addresses.ts'
import { type EnvoyChild, spawnEnvoy } from './envoy-binary.ts'
import { TUNNEL_READY_ADDRESS, TunnelRunner } from './tunnel-run.ts'

/** Long enough for the sidecars of other datacenters to move to another gateway. */
const DRAIN_TIMEOUT_MS = 5 * SECOND_MS

/** @param register - registers the gateway with its agent's port @returns Envoy's exit status */
export async function runEnvoyWithTunnels(
  context: CommandContext,
  client: HttpClient,
  program: string,
  register: (agentPort: number) => Promise<{ readonly id: string; readonly bootstrap: string }>,
): Promise<number> {
  const { flags, args, env, signal } = context
  const drainMs = flags.durationMs('drain-timeout') ?? DRAIN_TIMEOUT_MS
  ignoreHangups()
  const runner = new TunnelRunner(context)
  const { agent, log } = runner
  let envoy: EnvoyChild | undefined
  try {
    const flag = 'tunnel-ready-bind'
    if (flags.has(flag)) await runner.serveStatus(parseAddressFlag(flags, flag, TUNNEL_READY_ADDRESS), `-${flag}`)
    const { id, bootstrap } = await register(await agent.listen(0))
    envoy = spawnEnvoy(program, bootstrap, args, env)
    await Promise.race([envoy.exited, runner.watch(client), waitForAbort(signal)])
    if (signal.aborted) {
      log.info('stopping')
      const marked = markGatewayStopping(id, client, flags.string('deregister-after-critical')).catch((error) =>
        log.warn('failed to mark the gateway as stopping', { error: errorMessageOf(error) }),
      )
      await Promise.all([marked, Promise.race([envoy.exited, agent.drain(drainMs)])])
    } else log.error('Envoy has exited', { status: await envoy.exited })
  } finally {
    runner.close()
    envoy?.stop()
  }
  return envoy.exited
}
