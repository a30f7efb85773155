/** `hanse connect proxy -sidecar-for`: runs the sidecar of one service. */
import { type Logger, Metrics, RetryLoop, type RetryPolicy, systemClock, systemRandom } from '#base'
import type { HttpClient } from '#client'
import {
  CONFIG_GRACE_PERIODS_MS,
  type ConfigGracePeriods,
  fetchSidecarConfig,
  notifyAgentOfShutdown,
  reportSidecarTraffic,
  Sidecar,
  type SidecarConfigConsumer,
  unsupportedSettings,
  watchSidecarConfig,
} from '#proxy'
import { createApiClient } from '../api-flags.ts'
import type { CommandContext } from '../command.ts'
import { cliError } from '../errors.ts'
import { DEFAULT_DRAIN_TIMEOUT_MS, drainGracefully, proxyLogger } from './proxy-run.ts'
import { AGENT_SERVICES_RESOURCE, findSidecarIds } from './registered-proxy.ts'

const AGENT_RETRY: RetryPolicy = { name: 'sidecar_lookup', minMs: 100, maxMs: 1_000 }

/**
 * Finds the sidecar's ID. Retries while the agent is unavailable, for example during the agent's startup. @throws
 * NO_SIDECAR
 */
async function findSidecar(client: HttpClient, serviceId: string, log: Logger, signal: AbortSignal): Promise<string> {
  const find = async () => findSidecarIds(serviceId, Object.entries(await client.get(AGENT_SERVICES_RESOURCE)))[0]
  const loop = new RetryLoop(AGENT_RETRY, { clock: systemClock, random: systemRandom })
  return loop.untilSuccess(signal, find, ({ error, reason, isRepeated }) => {
    if (cliError.is(error, 'NO_SIDECAR')) throw error
    if (!isRepeated) log.warn('waiting for the agent', { reason })
  })
}

/** Runs the sidecar until it is stopped. @returns the exit status */
export async function runSidecar(context: CommandContext): Promise<number> {
  const { flags, signal } = context
  const drainMs = flags.durationMs('drain-timeout') ?? DEFAULT_DRAIN_TIMEOUT_MS
  const graceMs: ConfigGracePeriods = {
    refused: flags.durationMs('refused-grace') ?? CONFIG_GRACE_PERIODS_MS.refused,
    unreachable: flags.durationMs('unreachable-grace') ?? CONFIG_GRACE_PERIODS_MS.unreachable,
  }
  const log = proxyLogger(context, 'proxy')
  const client = createApiClient(context)
  const dependencies = { client, clock: systemClock, log }
  const sidecar = new Sidecar({ clock: systemClock, random: systemRandom, log, metrics: new Metrics() })
  const service = flags.string('sidecar-for')
  const stopped = new AbortController()
  let reporting: Promise<void> | undefined
  try {
    const proxyId = flags.string('proxy-id') ?? (await findSidecar(client, service ?? '', log, signal))
    if (flags.bool('check')) return await check(proxyId, client, context)
    const consumer: SidecarConfigConsumer = {
      apply: (proxyConfig) => {
        // Start traffic reporting when the first config arrives, which proves that the sidecar is registered and that
        // its token is valid.
        reporting ??= reportSidecarTraffic(proxyId, sidecar.traffic, { ...dependencies, signal: stopped.signal })
        return sidecar.apply(proxyConfig)
      },
      close: () => sidecar.close(),
    }
    await watchSidecarConfig(proxyId, consumer, { ...dependencies, random: systemRandom, graceMs, signal })
    log.info('stopping')
    await notifyAgentOfShutdown(proxyId, dependencies)
    await drainGracefully(drainMs, (leftMs) => sidecar.drain(leftMs))
  } finally {
    sidecar.close()
    stopped.abort()
    await reporting
    client.close()
  }
  return 0
}

/** Prints the settings that the built-in sidecar ignores. @returns exit status 1 if any setting is ignored */
async function check(proxyId: string, client: HttpClient, { stdout }: CommandContext): Promise<number> {
  const unsupported = unsupportedSettings(await fetchSidecarConfig(proxyId, client))
  for (const setting of unsupported) stdout.write(`No effect on the built-in sidecar: ${setting}\n`)
  if (unsupported.length === 0) stdout.write('The built-in sidecar supports all configured settings.\n')
  return unsupported.length === 0 ? 0 : 1
}
