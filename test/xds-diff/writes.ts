/**
 * Applies a scenario's writes to the datacenters of the tree under test.
 */
import {
  ConfigEntryRequest,
  DeregisterRequest,
  FederatedKubernetesService,
  FederationState,
  FederationTrust,
  GatewayApiRequest,
  KubernetesServicesRequest,
  NamespacePolicyRequest,
  PreparedQueryRequest,
  RegisterRequest,
  ServiceDumpRequest,
  ServiceExport,
  ServiceExportsRequest,
} from '#codec'
import { catalog, configEntry, internal, preparedQuery } from '#endpoints'
import { decodeEntryJson } from '#mesh'
import type { Datacenter, Federation } from '../../src/endpoints/testing/datacenters-fixture.ts'
import type { Write } from './scenario.ts'

const parse = <T>(
  schema: { fromJson(json: unknown, path: string, options: { unknownKeys: 'skip' }): T },
  json: object,
) => schema.fromJson(json, '', { unknownKeys: 'skip' })

/** @throws if the server rejects the write */
export async function applyWrite(datacenters: Federation, { type, at = 'dc1', body }: Write): Promise<unknown> {
  const { endpoints, state } = datacenters.of(at)
  const request = { Datacenter: at, ...body }
  switch (type) {
    case 'entry': {
      const Entry = decodeEntryJson(JSON.stringify(body))
      return endpoints.call(configEntry.apply, {
        ...ConfigEntryRequest.zero(),
        Datacenter: at,
        Kind: Entry.Kind,
        Op: 'upsert',
        Entry,
      })
    }
    case 'storedEntry':
      return state.write((tx) => tx.putConfigEntry(decodeEntryJson(JSON.stringify(body))))
    case 'register':
      return endpoints.call(catalog.register, parse(RegisterRequest, request))
    case 'deregister':
      return endpoints.call(catalog.deregister, parse(DeregisterRequest, request))
    case 'namespacePolicy':
      return endpoints.call(catalog.applyNamespacePolicy, parse(NamespacePolicyRequest, request))
    case 'query':
      return endpoints.call(preparedQuery.apply, parse(PreparedQueryRequest, { Op: 'create', Query: body }))
    case 'services':
      return endpoints.call(catalog.applyKubernetesServices, parse(KubernetesServicesRequest, request))
    case 'exports':
      return endpoints.call(catalog.applyServiceExports, parse(ServiceExportsRequest, request))
    case 'gatewayApi':
      return endpoints.call(catalog.applyGatewayApi, parse(GatewayApiRequest, request))
    case 'trust':
      return state.write((tx) => tx.putFederationTrust(parse(FederationTrust, body)))
    case 'federationState': {
      const published = await federationStateOf(datacenters.of(at), body)
      return datacenters.of('dc1').state.write((tx) => tx.putFederationState(published))
    }
  }
}

/** Builds the federation state that a datacenter's leader would publish. */
async function federationStateOf(
  { name, endpoints }: Datacenter,
  { Services = [], records = [], exported = [] }: { Services?: string[]; records?: object[]; exported?: object[] },
): Promise<FederationState> {
  const request = ServiceDumpRequest.of({ Datacenter: name, ServiceKind: 'mesh-gateway', UseServiceKind: true })
  return FederationState.of({
    Datacenter: name,
    MeshGateways: (await endpoints.call(internal.serviceDump, request)).Nodes,
    Services,
    KubernetesServices: records.map((each) => parse(FederatedKubernetesService, each)),
    ServiceExports: exported.map((each) => parse(ServiceExport, each)),
  })
}
