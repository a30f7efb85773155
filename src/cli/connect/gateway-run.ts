/** `hanse connect proxy -gateway=mesh`: runs the mesh gateway. */
import { formatHostPort, Metrics, systemClock, systemRandom, waitForAbort } from '#base'
import { AutoLoginHttpClient, serviceInstancesResource } from '#client'
import { podFactsIn } from '#mesh'
import { createGatewayConfigSource, GatewayRegistration, MeshGateway, reportTraffic } from '#proxy'
import { createLongRunningApiClient } from '../api-flags.ts'
import type { CommandContext } from '../command.ts'
import { cliError } from '../errors.ts'
import { advertisedAddresses, parseAddressFlag } from './addresses.ts'
import { DEFAULT_DRAIN_TIMEOUT_MS, drainGracefully, LOGOUT_TIMEOUT_MS, proxyLogger } from './proxy-run.ts'
import { resolveTunnelRole } from './tunnel-role.ts'
import { isBindableLocalAddress, needsWanListener } from './wan-address.ts'

const DEFAULT_SERVICE = 'mesh-gateway'
const READ_TIMEOUT_MS = 5_000

/** Runs the mesh gateway until it is stopped. @returns the exit status */
export async function runMeshGateway(context: CommandContext): Promise<number> {
  const { flags, signal } = context
  const { lan, wan } = advertisedAddresses(flags)
  const bind = parseAddressFlag(flags, 'bind-address', lan)
  const further = !flags.has('bind-address') && needsWanListener(bind, wan) ? [wan] : []
  const [alsoAt, whenAvailable] =
    further.length > 0 && (await isBindableLocalAddress(wan.host)) ? [further, []] : [[], further]
  const log = proxyLogger(context, 'gateway')
  const client = createLongRunningApiClient(context)
  const drainMs = flags.durationMs('drain-timeout') ?? DEFAULT_DRAIN_TIMEOUT_MS
  const waitMs = flags.durationMs('wait-timeout') ?? 0
  const service = flags.string('service') ?? DEFAULT_SERVICE
  const gateway = new MeshGateway({
    host: bind.host,
    port: bind.port,
    alsoAt,
    whenAvailable,
    ownAddresses: [lan, wan],
    source: createGatewayConfigSource(service, client, {
      clock: systemClock,
      address: formatHostPort(lan.host, lan.port),
    }),
    clock: systemClock,
    log,
    metrics: new Metrics(),
  })
  const stopping = waitForAbort(signal)
  await Promise.race([gateway.start(), stopping])
  // Only now is the agent known to respond.
  if (await resolveTunnelRole(context, client, !signal.aborted)) {
    await gateway.close()
    client.close()
    const reason =
      'its datacenter is outbound-only, and the built-in gateway has no tunnels. Run: hanse connect envoy -gateway=mesh -register'
    throw cliError('TUNNEL_NOT_POSSIBLE', { reason })
  }
  const registration = new GatewayRegistration(
    { service, id: flags.string('proxy-id') ?? service, lan, wan, exposeServers: flags.bool('expose-servers') },
    { client, clock: systemClock, random: systemRandom, log },
  )
  if (!signal.aborted) {
    const listening = [bind, ...alsoAt].map(({ host, port }) => formatHostPort(host, port)).join(' ')
    log.info('mesh gateway listening', { address: listening, lan: formatHostPort(lan.host, lan.port) })
    if (flags.bool('register')) registration.start()
    const { traffic } = gateway.gateway
    void reportTraffic({ service, lan, traffic }, { client, clock: systemClock, log, signal })
  }
  await stopping
  log.info('stopping')
  await gateway.waitForCalls(waitMs, async () => {
    const instances = await client.get(serviceInstancesResource(service), { timeoutMs: READ_TIMEOUT_MS })
    const own = instances.find(({ ServiceAddress }) => ServiceAddress === lan.host)
    return podFactsIn(own?.ServiceProxy?.Config).waitsForConnections
  })
  await registration.stop()
  await drainGracefully(drainMs, (leftMs) => gateway.drain(leftMs))
  await gateway.close()
  if (client instanceof AutoLoginHttpClient) await client.logout(LOGOUT_TIMEOUT_MS)
  client.close()
  return 0
}
