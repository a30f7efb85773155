/**
 * DataplaneService: gives consul-dataplane the parameters for the Envoy bootstrap configuration of a proxy in the
 * catalog.
 */
import { fromJson, type JsonObject, toBinary } from '@bufbuild/protobuf'
import { StructSchema } from '@bufbuild/protobuf/wkt'
import {
  ConnectProxyConfig,
  DataplaneFeatures,
  EnvoyBootstrapRequest,
  EnvoyBootstrapResponse,
  type NodeService,
} from '#codec'
import { configEntrySourceForReads, type RpcEndpoints, requireServiceWrite } from '#endpoints'
import { resolveServiceConfig } from '#mesh'
import { GRPC_STATUS, GrpcError, type GrpcHandler } from '#net'
import type { State } from '#state'
import { networkFilterAccessLogs } from '../resources/access-logs.ts'
import { authenticateGrpcCall, createUnaryHandler, requireDefaultTenancy } from './handlers.ts'

/** Feature enum values: server discovery, edge certificate management, Envoy bootstrap configuration. */
const SUPPORTED_FEATURES = [1, 2, 3]
/** Feature enum value for FIPS 140 certified cryptography. */
const FIPS_FEATURE = 4

/** Handles GetSupportedDataplaneFeatures. */
export const supportedFeaturesHandler = (endpoints: RpcEndpoints): GrpcHandler =>
  createUnaryHandler(async (call) => {
    await authenticateGrpcCall(endpoints, call)
    const Features = [...SUPPORTED_FEATURES, FIPS_FEATURE].map((Feature) => ({
      Feature,
      Supported: Feature !== FIPS_FEATURE,
    }))
    return DataplaneFeatures.encode({ Features })
  })

/**
 * Handles GetEnvoyBootstrapParams: returns a proxy's identity and configuration. Requires `service:write` on the
 * proxy's service.
 */
export const bootstrapParamsHandler = (endpoints: RpcEndpoints, state: State): GrpcHandler =>
  createUnaryHandler(async (call) => {
    const rights = await authenticateGrpcCall(endpoints, call)
    const request = EnvoyBootstrapRequest.decode(call.message)
    requireDefaultTenancy(request)
    const { node, proxy, defaults } = state.read((tx) => {
      const found = request.NodeID === '' ? tx.nodes.get(request.NodeName) : tx.nodes.byId(request.NodeID.toLowerCase())
      const service = found && tx.services.get(found.Node, request.ProxyID || request.ServiceID)
      const query = { service: service ? serviceOf(service) : '', mode: '', meshGatewayMode: '', upstreams: [] }
      return { node: found, proxy: service, defaults: resolveServiceConfig(configEntrySourceForReads(tx), query) }
    }).value
    // A client without `service:read` on the service must not learn that the service exists.
    if (!node || !proxy || !rights.allows.serviceRead(serviceOf(proxy))) {
      throw new GrpcError(GRPC_STATUS.notFound, 'Service not found')
    }
    const service = serviceOf(proxy)
    requireServiceWrite(rights, service)
    const logs = proxy.Proxy.AccessLogs.Enabled ? proxy.Proxy.AccessLogs : defaults.AccessLogs
    const Config = { ...defaults.ProxyConfig, ...proxy.Proxy.Config }
    const { Config: json } = ConnectProxyConfig.toJson({ ...proxy.Proxy, Config }) as { readonly Config?: JsonObject }
    return EnvoyBootstrapResponse.encode({
      Service: service,
      Namespace: 'default',
      Partition: 'default',
      Datacenter: endpoints.datacenter,
      Config: Buffer.from(toBinary(StructSchema, fromJson(StructSchema, json ?? {}))),
      NodeName: node.Node,
      AccessLogs: networkFilterAccessLogs(logs).map((log) => JSON.stringify(log)),
      Identity: service,
    })
  })

/** Returns the name of the service that a proxy represents; for a gateway, the gateway's own service name. */
const serviceOf = ({ Proxy: proxy, Service }: NodeService): string => proxy.DestinationServiceName || Service
