/**
 * Test fixture: a proxy config watcher on a datacenter with real state, and helpers that register services.
 */
import { type Clock, seededRandom, silentLogger, systemClock } from '#base'
import { ConnectProxyConfig, HealthCheck, IssuedCert, Node, NodeService, Upstream } from '#codec'
import type { RpcEndpoints } from '#endpoints'
import type { State } from '#state'
import { ProxyConfigWatcher } from '../proxy-config-watcher.ts'

export const NODE = 'a1'
export const KEY = 'the key of the service'

/** A datacenter under test, as created by the fixture in endpoints/. */
interface Datacenter {
  readonly name: string
  readonly state: State
  readonly endpoints: RpcEndpoints
}

/** Creates a datacenter's proxy config watcher, and records its calls to dependencies. */
export function proxyWatcherFor(
  { name, state, endpoints }: Datacenter,
  clock: Clock = systemClock,
  defaultAllow = false,
): {
  readonly proxies: ProxyConfigWatcher
  /** The sidecar presence events that were reported. */
  readonly presence: readonly string[]
  /** The services whose leaf certificates are being watched. */
  readonly followed: ReadonlySet<string>
  /** Functions that run before a service's leaf certificate is issued, and delay it. */
  readonly beforeLeaf: Map<string, () => Promise<unknown>>
  /** Replaces the keys of the sidecars that admit no peer. */
  readonly setRefusing: (keys: readonly string[]) => void
} {
  const presence: string[] = []
  const followed = new Set<string>()
  const beforeLeaf = new Map<string, () => Promise<unknown>>()
  const listeners = new Set<() => void>()
  let refusing = new Set<string>()
  const setRefusing = (keys: readonly string[]) => {
    refusing = new Set(keys)
    for (const listener of listeners) listener()
  }
  const proxies = new ProxyConfigWatcher(
    { datacenter: name, domain: 'consul', nodeName: NODE, defaultAllow },
    {
      state,
      endpoints,
      leafs: {
        async get(service, { minIndex, signal }) {
          // The certificate never changes.
          followed.add(service)
          if (minIndex === 0 && beforeLeaf.has(service)) await beforeLeaf.get(service)?.()
          if (minIndex > 0) await new Promise((resolve) => signal.addEventListener('abort', resolve))
          if (minIndex > 0) followed.delete(service)
          return { certificate: IssuedCert.of({ CertPEM: `of ${service}`, PrivateKeyPEM: KEY }), index: 1 }
        },
      },
      presence: {
        trackRequest(id) {
          presence.push(`${id} asks`)
          return () => {}
        },
        markStopping: async (id) => void presence.push(`${id} stops`),
      },
      sidecars: {
        refusingPeers: () => refusing,
        onRefusingPeersChange(listener) {
          listeners.add(listener)
          return () => listeners.delete(listener)
        },
      },
      clock,
      random: seededRandom(1),
      log: silentLogger,
    },
  )
  return { proxies, presence, followed, beforeLeaf, setRefusing }
}

/** Registers a sidecar for `service`. */
export async function registerSidecar(
  { state }: Datacenter,
  service: string,
  change: {
    readonly port?: number
    readonly upstreams?: readonly string[]
    readonly meta?: Record<string, string>
  } = {},
): Promise<void> {
  const { port = 21_000, upstreams = [], meta = {} } = change
  const Upstreams = upstreams.map((upstream, index) => {
    const [DestinationName = '', Datacenter = ''] = upstream.split('.')
    return Upstream.of({ DestinationName, Datacenter, LocalBindPort: 9_000 + index })
  })
  await state.write((tx) => {
    tx.putNode(Node.of({ Node: NODE, Address: '10.0.0.1' }))
    tx.putService(
      NODE,
      NodeService.of({
        Kind: 'connect-proxy',
        ID: `${service}-sidecar-proxy`,
        Service: `${service}-sidecar-proxy`,
        Port: port,
        Meta: meta,
        Proxy: ConnectProxyConfig.of({ DestinationServiceName: service, LocalServicePort: 80, Upstreams }),
      }),
    )
  })
}

/** Sets the status of a sidecar's health check. */
export async function check({ state }: Datacenter, service: string, Status: string): Promise<void> {
  const ServiceID = `${service}-sidecar-proxy`
  await state.write((tx) => tx.putCheck(HealthCheck.of({ Node: NODE, CheckID: `of ${service}`, ServiceID, Status })))
}

/** Options that request the current config, or the next config after `hash`. */
export const watchOptions = (token = '', hash = '') => ({
  isKnown: (answer: { readonly hash: string }) => hash !== '' && answer.hash === hash,
  waitMs: hash === '' ? 0 : 60_000,
  signal: new AbortController().signal,
  token,
})
