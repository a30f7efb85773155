/**
 * Maps the gRPC method paths that consul-dataplane and similar clients use to their handlers.
 */
import type { Endpoints } from '#endpoints'
import type { GrpcHandler } from '#net'
import type { State } from '#state'
import { envoyBootstrap, supportedFeatures } from './bootstrap.ts'
import { sign, watchRoots } from './connect-ca.ts'
import { type DnsMessageHandler, queryDns } from './dns.ts'
import { login, logout } from './logins.ts'
import { watchServers } from './server-discovery.ts'

/** Dependencies of the dataplane services. */
export interface DataplaneDependencies {
  readonly endpoints: Endpoints
  readonly state: State
  readonly dns: DnsMessageHandler
}

/** Creates the handler for each method. */
export function dataplaneServices({ endpoints, state, dns }: DataplaneDependencies): ReadonlyMap<string, GrpcHandler> {
  return new Map([
    ['/hashicorp.consul.serverdiscovery.ServerDiscoveryService/WatchServers', watchServers(endpoints)],
    ['/hashicorp.consul.dataplane.DataplaneService/GetSupportedDataplaneFeatures', supportedFeatures(endpoints)],
    ['/hashicorp.consul.dataplane.DataplaneService/GetEnvoyBootstrapParams', envoyBootstrap(endpoints, state)],
    ['/hashicorp.consul.acl.ACLService/Login', login(endpoints)],
    ['/hashicorp.consul.acl.ACLService/Logout', logout(endpoints)],
    ['/hashicorp.consul.dns.DNSService/Query', queryDns(dns)],
    ['/hashicorp.consul.connectca.ConnectCAService/WatchRoots', watchRoots(endpoints)],
    ['/hashicorp.consul.connectca.ConnectCAService/Sign', sign(endpoints)],
  ])
}
