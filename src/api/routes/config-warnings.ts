/**
 * Finds the warnings for a written config entry.
 */
import { HanseError } from '#base'
import {
  type ConfigEntry,
  DCSpecificRequest,
  LocalEntryQuery,
  type NodeService,
  PortProtocol,
  ServiceSpecificRequest,
} from '#codec'
import { catalog, configEntry, health } from '#endpoints'
import {
  egressCounterpartOf,
  findEgressWarnings,
  findNoEffectOnService,
  findNoEffectWarnings,
  readOpaqueString,
} from '#mesh'
import type { ApiRequest } from '../http/request.ts'
import {
  readExportedRoutingWarnings,
  readIgnoredModeWarnings,
  readUncallableExportWarnings,
  readUnknownPeerWarnings,
} from './export-warnings.ts'
import type { RouteContext } from './read-route.ts'

const READERS = [
  readServiceWarnings,
  readEgressWarnings,
  readExportedRoutingWarnings,
  readUncallableExportWarnings,
  readUnknownPeerWarnings,
  readIgnoredModeWarnings,
]

/** It reads with the request's token, so a warning reveals nothing that the token may not read. */
export async function findWriteWarnings(
  context: RouteContext,
  request: ApiRequest,
  entry: ConfigEntry,
): Promise<readonly string[]> {
  const found = await Promise.all(
    READERS.map((read) =>
      read(context, request, entry).catch((error) => {
        // The write has succeeded, and must not look failed.
        if (!(error instanceof HanseError)) throw error
        return []
      }),
    ),
  )
  return [...findNoEffectWarnings(entry), ...found.flat()]
}

function readServiceWarnings({ endpoints }: RouteContext, request: ApiRequest, entry: ConfigEntry) {
  const target = { Datacenter: request.datacenter, AllowStale: true }
  return findNoEffectOnService(entry, {
    async instances(ServiceName) {
      const query = ServiceSpecificRequest.of({ ...target, ServiceName })
      return (await endpoints.call(health.serviceNodes, query, request)).Nodes ?? []
    },
    async ports(ServiceName) {
      const query = ServiceSpecificRequest.of({ ...target, ServiceName })
      const { Ports } = await endpoints.call(catalog.listPortProtocols, query, request)
      if (Ports?.length) return Ports
      const { Nodes } = await endpoints.call(
        health.serviceNodes,
        { ...query, Connect: true, MergeCentralConfig: true },
        request,
      )
      return (Nodes ?? []).flatMap(({ Service }) => (Service?.Kind === 'connect-proxy' ? mainPortOf(Service) : []))
    },
    async serviceDefaults(Name) {
      const query = LocalEntryQuery.of({ ...target, Kind: 'service-defaults', Name })
      return (await endpoints.call(configEntry.listEffectiveEntries, query, request)).Entries?.[0]?.Entry
    },
    kubernetesServices: async () =>
      (await endpoints.call(catalog.listKubernetesServices, DCSpecificRequest.of(target), request)).Services ?? [],
  })
}

/** Describes the port of a sidecar without a Kubernetes Service. */
const mainPortOf = ({ Proxy: proxy }: NodeService): PortProtocol =>
  PortProtocol.of({
    Port: proxy.LocalServicePort,
    IsMain: true,
    Protocol: readOpaqueString(proxy.Config ?? {}, 'protocol') || 'tcp',
    Reason: 'neither an entry nor its registration gives it an HTTP protocol',
    Fix: 'set Protocol to http, http2 or grpc',
  })

async function readEgressWarnings(
  { endpoints }: RouteContext,
  request: ApiRequest,
  entry: ConfigEntry,
): Promise<readonly string[]> {
  const Kind = egressCounterpartOf(entry)
  if (Kind === undefined) return []
  const query = LocalEntryQuery.of({ Kind, Datacenter: request.datacenter, AllowStale: true })
  const { Entries } = await endpoints.call(configEntry.listEffectiveEntries, query, request)
  return findEgressWarnings(entry, Entries?.map(({ Entry }) => Entry) ?? [])
}
