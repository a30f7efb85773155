/**
 * Maps the gRPC method paths that consul-dataplane and similar clients use to their handlers.
 */
import type { RpcEndpoints } from '#endpoints'
import type { GrpcHandler } from '#net'
import type { State } from '#state'
import { bootstrapParamsHandler, supportedFeaturesHandler } from './bootstrap.ts'
import { signCsrHandler, watchRootsHandler } from './connect-ca.ts'
import { type DnsMessageHandler, dnsQueryHandler } from './dns.ts'
import { grpcLoginHandler, grpcLogoutHandler } from './logins.ts'
import { watchServersHandler } from './server-discovery.ts'

/** Dependencies of the dataplane services. */
export interface DataplaneDependencies {
  readonly endpoints: RpcEndpoints
  readonly state: State
  readonly dns: DnsMessageHandler
}

/** Creates the handler for each method. */
export function createDataplaneHandlers({
  endpoints,
  state,
  dns,
}: DataplaneDependencies): ReadonlyMap<string, GrpcHandler> {
  return new Map([
    ['/hashicorp.consul.serverdiscovery.ServerDiscoveryService/WatchServers', watchServersHandler(endpoints)],
    ['/hashicorp.consul.dataplane.DataplaneService/GetSupportedDataplaneFeatures', supportedFeaturesHandler(endpoints)],
    ['/hashicorp.consul.dataplane.DataplaneService/GetEnvoyBootstrapParams', bootstrapParamsHandler(endpoints, state)],
    ['/hashicorp.consul.acl.ACLService/Login', grpcLoginHandler(endpoints)],
    ['/hashicorp.consul.acl.ACLService/Logout', grpcLogoutHandler(endpoints)],
    ['/hashicorp.consul.dns.DNSService/Query', dnsQueryHandler(dns)],
    ['/hashicorp.consul.connectca.ConnectCAService/WatchRoots', watchRootsHandler(endpoints)],
    ['/hashicorp.consul.connectca.ConnectCAService/Sign', signCsrHandler(endpoints)],
  ])
}
