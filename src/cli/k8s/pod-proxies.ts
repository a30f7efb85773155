/**
 * Waits for the controller to register a pod's proxies, and determines which registrations need their own Envoy.
 */
import { systemClock } from '#base'
import {
  type ApiResource,
  encodePathSegment,
  HttpClient,
  type HttpClientOptions,
  nonNullList,
  watchApiResource,
} from '#client'
import { any, int, map, string, struct } from '#codec'
import type { CommandContext } from '../command.ts'
import { cliError } from '../errors.ts'

/** How long a pod waits for its registration before it logs what it is waiting for. */
const EXPLAIN_AFTER_MS = 5_000

const RegisteredProxy = struct('NodeService', {
  ...{ ID: string, Address: string, Port: int },
  Proxy: struct('Proxy', { DestinationServiceName: string, Config: map(any) }),
})
export type RegisteredProxy = ReturnType<typeof RegisteredProxy.of>

const servicesOf = (node: string): ApiResource<{ readonly Services: readonly RegisteredProxy[] }> => ({
  path: `/v1/catalog/node-services/${encodePathSegment(node)}`,
  kind: struct('NodeServices', { Services: nonNullList(RegisteredProxy) }),
})

/** The proxy registrations of a pod. */
export interface PodProxies {
  /** The primary registration of each Envoy, in the order of the pod's sidecar containers. */
  readonly proxies: readonly RegisteredProxy[]
  /** Registrations that share the Envoy of a primary registration. Used only if service names include the namespace. */
  readonly additional: readonly RegisteredProxy[]
}

/** Waits until the controller has registered all of the pod's proxies. @throws the client's errors */
export async function waitForProxyRegistrations(
  http: HttpClientOptions,
  node: string,
  { flags, signal, warn }: CommandContext,
): Promise<PodProxies> {
  // Imported on demand, so that `hanse -help` does not load the mesh code.
  const { POD_UID_META_KEY, podFactsOf } = await import('#mesh')
  const [namespace = '', name = ''] = (flags.string('pod') ?? '').split('/')
  const uid = flags.string('pod-uid')
  // Match the pod UID as well as the pod name, to ignore stale registrations of an earlier pod with the same name.
  const own = [
    `Kind == "${flags.bool('gateway') ? 'api-gateway' : 'connect-proxy'}"`,
    `Meta["pod-name"] == "${name}"`,
    `Meta["k8s-namespace"] == "${namespace}"`,
    ...(uid === undefined ? [] : [`Meta["${POD_UID_META_KEY}"] == "${uid}"`]),
  ]
  const filter = flags.bool('gateway') && !flags.bool('namespaced') ? `ID == "${name}"` : own.join(' and ')
  const explanation = systemClock.after(EXPLAIN_AFTER_MS, () =>
    warn(
      `waiting: the controller has not registered the pod. Look for the reason in the events of \`kubectl describe pod --namespace ${namespace} ${name}\` and in the controller's log`,
    ),
  )
  const client = new HttpClient(http)
  try {
    const answers = watchApiResource(client, servicesOf(node), { query: { filter } }, { clock: systemClock, signal })
    for await (const { Services } of answers) {
      const listed = new Set(Services.flatMap((each) => podFactsOf(each).additionalProxyIds ?? []))
      const found = select(Services, flags.number('services') ?? 1, listed)
      if (found !== undefined) return found
    }
  } finally {
    explanation.cancel()
    client.close()
  }
  throw cliError('PROXY_UNKNOWN', { id: name, node })
}

/**
 * Splits a pod's proxy registrations into primary ones (one per Envoy) and additional ones. A registration is
 * additional if its ID is listed in another registration's `Proxy.Config`.
 *
 * @param count - the number of the pod's Envoys
 * @param listed - the IDs of the additional registrations
 * @returns undefined while the registrations are incomplete
 */
function select(all: readonly RegisteredProxy[], count: number, listed: ReadonlySet<string>): PodProxies | undefined {
  const additional = all.filter(({ ID }) => listed.has(ID))
  // Sort by port to get the order of the pod's services, because proxy ports are assigned in that order. The sidecar
  // containers expect their readiness and admin ports in the same order.
  const proxies = all.filter(({ ID }) => !listed.has(ID)).toSorted((a, b) => a.Port - b.Port)
  // If two primary registrations have the same port, the controller is still changing the pod's registrations.
  const hasSharedPort = new Set(proxies.map(({ Port }) => Port)).size < proxies.length
  const isComplete = proxies.length >= count && additional.length === listed.size && !hasSharedPort
  return isComplete ? { proxies, additional } : undefined
}
