/**
 * Schemas of the Kubernetes Services that the controller publishes to the servers.
 *
 * A Service's addresses and ports are stored apart from its instances, so that they stay routable without any pod.
 */
import { bool, int, jsonOmitEmpty, list, string, struct, wireOmitEmpty } from '../schema/schema.ts'
import { queryMeta, queryOptions } from './common.ts'

/** A TCP port of a Kubernetes Service. */
export const KubernetesServicePort = struct('KubernetesServicePort', {
  /** The port that clients dial. */
  Port: int,
  /**
   * The named port of the sidecars that receives the traffic. Only instances with that named port are endpoints. If
   * empty, the traffic goes to the default port of every instance.
   */
  Name: string,
  /** `http`, `http2`, `grpc` or `tcp`, from `appProtocol`; empty if the Service specifies none. */
  Protocol: string,
  /**
   * Whether this is the Service's main port. It uses the protocol of the service's config entries, and reaches the
   * default port of any other service or datacenter that the discovery chain leads to.
   */
  Default: bool,
})
export type KubernetesServicePort = ReturnType<typeof KubernetesServicePort.of>

/** Maps the addresses and ports of a Kubernetes Service to a mesh service. */
export const KubernetesService = struct('KubernetesService', {
  /** Unique in the datacenter, and chosen by the controller. */
  ID: string,
  /** The namespace and name of the Kubernetes object. */
  Namespace: string,
  Name: string,
  /** The mesh service that receives the traffic. */
  Service: string,
  /** Empty for a headless Service, and while only pods outside the mesh can serve the Service. */
  ClusterIPs: list(string),
  Ports: list(KubernetesServicePort),
  /** Whether a ClusterIP port that is not in `Ports` reaches the main port. Otherwise the connection is refused. */
  AnyPort: bool,
  /** Whether `Ports` and `Hosts` also apply to the virtual IPs of `Service`, in every datacenter. */
  AppliesToVirtualIPs: bool,
  /** Whether clients may dial the pods' own IPs, as they do when a headless Service publishes those IPs. */
  DialedDirectly: bool,
  /** The host names of pods that can be called individually, such as `redis-0`. */
  Hosts: list(string),
  /** Whether the Service has `sessionAffinity: ClientIP`. */
  SessionAffinity: bool,
  /** The Service's `trafficDistribution`; empty unless zone-aware routing is enabled. */
  TrafficDistribution: jsonOmitEmpty(wireOmitEmpty(string)),
})
export type KubernetesService = ReturnType<typeof KubernetesService.of>

/** The fields of a record that other datacenters need. Only records with `AppliesToVirtualIPs` are published. */
export const FederatedKubernetesService = struct('FederatedKubernetesService', {
  Service: string,
  Ports: wireOmitEmpty(list(KubernetesServicePort)),
  Hosts: wireOmitEmpty(list(string)),
  SessionAffinity: wireOmitEmpty(bool),
})
export type FederatedKubernetesService = ReturnType<typeof FederatedKubernetesService.of>

/** Deletes records by ID and then puts records, in one transaction. */
export const KubernetesServicesRequest = struct('KubernetesServicesRequest', {
  Datacenter: string,
  Put: list(KubernetesService),
  Delete: list(string),
  ...queryOptions,
})
export type KubernetesServicesRequest = ReturnType<typeof KubernetesServicesRequest.of>

/** Response with all records of a datacenter. */
export const IndexedKubernetesServices = struct('IndexedKubernetesServices', {
  Services: list(KubernetesService),
  ...queryMeta,
})
export type IndexedKubernetesServices = ReturnType<typeof IndexedKubernetesServices.of>
