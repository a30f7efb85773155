/** What proxies ask at the gRPC ports. */
import { GRPC_STATUS, type GrpcCall, GrpcError, type GrpcHandler } from '#net'
import { DELTA_PATH, loadAnswers } from '#xds'
import type { CoreDependencies, CoreOptions } from './core/options.ts'
import type { ServerCore } from './core/server-core.ts'
import type { OwnServices } from './own-services.ts'
import { ServerCertificate } from './server-certificate.ts'
import type { Started } from './started.ts'
import type { UserServers } from './user-servers.ts'

/**
 * Prepares the services. Who brings no token is nobody: a token of this agent would hand out the keys of services.
 *
 * @returns what begins to answer
 */
export function startGrpcServices(
  options: CoreOptions,
  { clock, logSink }: CoreDependencies,
  { grpc, endpoints, state }: ServerCore,
  { proxies: rulesets, envoys: proxies, leafs }: OwnServices,
  { dns }: Pick<UserServers, 'dns'>,
  started: Started,
): () => void {
  const load = async (): Promise<ReadonlyMap<string, GrpcHandler>> => {
    const { dataplaneServices, ResourceEncoder, serveDelta } = await loadAnswers()
    const encoder = loadedOnce(() => ResourceEncoder.load())
    const delta = { rulesets, proxies, encoder, clock, log: logSink.logger('agent.envoy') }
    return new Map([
      ...dataplaneServices({ endpoints, state, dns: (...question) => dns.respond(...question) }),
      [DELTA_PATH, (call) => serveDelta(delta, call)],
    ])
  }
  const loaded = loadedOnce(load)
  // Not a generator with `yield*`, which would keep the last answer of each Envoy until there is another.
  const serve = async (call: GrpcCall) => {
    const methods = await loaded()
    const method = methods.get(call.path)
    if (!method) throw new GrpcError(GRPC_STATUS.unimplemented, unknown(call.path, methods))
    return method(call)
  }
  // Proxies go elsewhere while all parts still answer.
  started.add(grpc.ports, (ports) => ports.close())
  const certificate = new ServerCertificate(options, { leafs, clock, log: logSink.logger('agent.grpc') })
  started.add(certificate, (running) => running.stop())
  if (grpc.addresses.grpcTls.length > 0) certificate.start()
  return () => grpc.ports.open({ serve, streamed: new Set([DELTA_PATH]), tls: () => certificate.shown() })
}

/** Loads for all who ask, and anew after a failure: the process may have had too many files open just then. */
function loadedOnce<T>(load: () => Promise<T>): () => Promise<T> {
  let loading: Promise<T> | undefined
  return () => {
    loading ??= load().catch((error: unknown) => {
      loading = undefined
      throw error
    })
    return loading
  }
}

/** As all servers of gRPC say it: clients find out by the text what there is. */
function unknown(path: string, methods: ReadonlyMap<string, unknown>): string {
  const [, service = '', method = ''] = path.split('/')
  const isKnown = [...methods.keys()].some((each) => each.startsWith(`/${service}/`))
  return isKnown ? `unknown method ${method} for service ${service}` : `unknown service ${service}`
}
