/**
 * ServerDiscoveryService: streams the datacenter's servers, so that consul-dataplane can fail over to another server.
 */
import { ServiceSpecificRequest, WatchServersRequest, WatchServersResponse } from '#codec'
import { health, type RpcEndpoints } from '#endpoints'
import type { GrpcHandler } from '#net'
import { createWatchHandler } from './handlers.ts'

/** The catalog service that all servers are registered under. */
const SERVER_SERVICE = 'consul'

/** Handles WatchServers: sends the healthy servers immediately and after each change. */
export const watchServersHandler = (endpoints: RpcEndpoints): GrpcHandler =>
  createWatchHandler(
    endpoints,
    (wait, { signal, remote }) => {
      const args = ServiceSpecificRequest.of({ ...wait, ServiceName: SERVER_SERVICE })
      return endpoints.call(health.serviceNodes, args, { internal: true, signal, remoteAddress: remote.address })
    },
    ({ Nodes }, { message }) => {
      const { Wan } = WatchServersRequest.decode(message)
      const alive = (Nodes ?? []).filter(({ Checks }) => (Checks ?? []).every(({ Status }) => Status !== 'critical'))
      const Servers = alive.flatMap(({ Node, Service }) => {
        if (!Node) return []
        const Address = (Wan && Node.TaggedAddresses?.['wan']) || Node.Address
        return [{ ID: Node.ID, Address, Version: (Service?.Meta?.['version'] ?? '').replace(/[^\d.].*$/, '') }]
      })
      // Do not send an empty list. The list can be briefly empty, because a server that has just started is not in the
      // catalog yet.
      return Servers.length === 0 ? undefined : WatchServersResponse.encode({ Servers })
    },
  )
