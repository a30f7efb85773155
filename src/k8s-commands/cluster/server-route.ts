/**
 * Chooses the pod through which a command reaches a release's servers, and keeps a tunnel to it.
 */
import type { Duplex } from 'node:stream'
import type { HanseError } from '#base'
import {
  type ControllerSettings,
  hasExternalServers,
  isPodReady,
  kubernetesError,
  type Lease,
  type Pod,
} from '#kubernetes'
import type { ClusterTools } from './cluster-tools.ts'
import { isForbidden, listObjects } from './mesh-pods.ts'
import type { PodTunnel, TunnelTarget } from './pod-tunnel.ts'

const SERVER_CONTAINER = 'consul'
const CONTROLLER_CONTAINER = 'controller'

type PodWithEnvironment = Pod & {
  readonly spec?: {
    readonly containers?: readonly {
      readonly name: string
      readonly env?: readonly { readonly name: string; readonly value?: string }[]
    }[]
  }
}

/** Says why findRoutePod() has found nothing. */
export const missingPodReason = (settings: ControllerSettings): string =>
  hasExternalServers(settings)
    ? 'no controller pod is running, and commands reach external servers through one'
    : 'no server pod is ready'

/**
 * Picks a ready server pod or, with external servers, a running controller. That need not be ready, because one that
 * the servers refuse never is. A standby is preferred, because it uses less of its memory limit.
 *
 * @param name - selects this pod, even if it is not ready
 * @throws TOOL_FAILED, TOOL_MISSING
 */
export async function findRoutePod(
  settings: ControllerSettings,
  tools: ClusterTools,
  name?: string,
): Promise<PodWithEnvironment | undefined> {
  const isExternal = hasExternalServers(settings)
  const selector = `app=consul,component=${isExternal ? 'controller' : 'server'},release=${settings.release}`
  const pods = await listObjects<PodWithEnvironment>(tools, 'pods', '--selector', selector)
  if (name !== undefined) return pods.find(({ metadata }) => metadata.name === name)
  const staying = pods.filter(({ metadata }) => !metadata.deletionTimestamp)
  if (!isExternal) return staying.find(isPodReady) ?? pods.find(isPodReady)
  // The user may lack the right to read it, and the leader will do then.
  const lease = await tools.get<Lease>(['lease', `${settings.name}-controller`]).catch(() => undefined)
  const isLeader = ({ metadata }: Pod) => metadata.name === lease?.spec?.holderIdentity
  // The containers of a lost node still count as running, so readiness comes first.
  return staying
    .filter(({ status }) => status?.containerStatuses?.every(({ state }) => state?.running))
    .sort((a, b) => Number(isPodReady(b)) - Number(isPodReady(a)) || Number(isLeader(a)) - Number(isLeader(b)))[0]
}

/** Reads the pod, because a rollout that turns on TLS changes the settings first. */
function apiPortOf({ spec }: PodWithEnvironment, { servers, tls }: ControllerSettings) {
  const { env } = spec?.containers?.find(({ name }) => name === SERVER_CONTAINER) ?? {}
  const url = URL.parse(env?.find(({ name }) => name === 'CONSUL_HTTP_ADDR')?.value ?? '')
  return url ? { port: Number(url.port), isTls: url.protocol === 'https:' } : { port: servers.port, isTls: tls.enabled }
}

interface OpenRoute {
  readonly target: TunnelTarget
  readonly tunnel: PodTunnel
}

/** Opens its tunnel on first use, and again, possibly to another pod, after kubectl has exited. */
export class ServerRoute {
  readonly #tools: ClusterTools
  readonly #settings: () => Promise<ControllerSettings>
  readonly #wantedPod: string | undefined
  #route: Promise<OpenRoute> | undefined
  #isClosed = false

  constructor(tools: ClusterTools, settings: () => Promise<ControllerSettings>, pod: string | undefined) {
    this.#tools = tools
    this.#settings = settings
    this.#wantedPod = pod
  }

  /** @throws SERVERS_NOT_READY, TUNNEL_FAILED, TOOL_FAILED, TOOL_MISSING */
  async pod(): Promise<string> {
    return (await this.#current()).target.pod
  }

  /** @throws like pod() */
  async connect(): Promise<Duplex> {
    const { tunnel } = await this.#current()
    // One reset connection can end kubectl. Nothing has been sent yet, so a second attempt is safe.
    return tunnel.connect().catch(async (error: unknown) => {
      if (tunnel.isOpen) throw error
      return (await this.#current()).tunnel.connect()
    })
  }

  close(): void {
    this.#isClosed = true
    this.#route?.then(
      ({ tunnel }) => tunnel.close(),
      () => undefined,
    )
  }

  async #current(): Promise<OpenRoute> {
    const known = this.#route
    const route = await known
    if (route?.tunnel.isOpen) return route
    if (this.#isClosed) throw kubernetesError('SERVERS_NOT_READY', { reason: 'the connection was closed' })
    if (this.#route !== undefined && this.#route !== known) return this.#route
    const opening = this.#open(route?.target)
    this.#route = opening
    opening.catch(() => {
      this.#route = undefined
    })
    return opening
  }

  async #open(last: TunnelTarget | undefined): Promise<OpenRoute> {
    const settings = await this.#settings()
    const tools = this.#tools
    // Ctrl-C also ends kubectl. The logout that follows needs a new tunnel, but cannot list pods any more.
    if (tools.signal.aborted && last !== undefined) return { target: last, tunnel: await tools.openTunnel(last) }
    const found = await findRoutePod(settings, tools, this.#wantedPod)
    if (found === undefined) {
      const reason = this.#wantedPod ? `the release has no pod "${this.#wantedPod}"` : missingPodReason(settings)
      throw kubernetesError('SERVERS_NOT_READY', { reason })
    }
    const pod = found.metadata.name
    const targets: readonly TunnelTarget[] = hasExternalServers(settings)
      ? [{ kind: 'exec', pod, container: CONTROLLER_CONTAINER }]
      : [
          { kind: 'port-forward', pod, ...apiPortOf(found, settings) },
          { kind: 'exec', pod, container: SERVER_CONTAINER },
        ]
    let failure: HanseError | undefined
    for (const target of targets) {
      try {
        return { target, tunnel: await tools.openTunnel(target) }
      } catch (error) {
        if (!kubernetesError.is(error, 'TUNNEL_FAILED')) throw error
        // A way that the user may take explains more than one that is forbidden.
        if (failure === undefined || (isForbidden(failure) && !isForbidden(error))) failure = error
      }
    }
    if (!isForbidden(failure)) throw failure
    const hint = hasExternalServers(settings)
      ? 'without the right to exec into the controller, add -http-addr and -ca-file to an API command, such as "hanse federation status", to reach the external servers directly'
      : 'ask for one of the roles in docs/guides/team-access.md'
    throw kubernetesError('TUNNEL_FAILED', { pod, reason: String(failure?.facts['reason']), hint })
  }
}
