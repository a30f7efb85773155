/**
 * Schemas of the Kubernetes Services that the controller publishes to the servers.
 *
 * A Service's addresses and ports are stored separately from its instances, so that proxies can route them even while
 * the Service has no pods.
 */
import { bool, int, jsonOmitEmpty, list, string, struct, wireOmitEmpty } from '../schema/schema.ts'
import { queryMeta, queryOptions } from './common.ts'

/** A TCP port of a Kubernetes Service. */
export const KubernetesServicePort = struct('KubernetesServicePort', {
  /** The port that clients dial. */
  Port: int,
  /**
   * The name of the destination port on the service's sidecars. Only instances that have a port with this name receive
   * traffic. If empty, the traffic goes to the default port of every instance.
   */
  Name: string,
  /** `http`, `http2`, `grpc` or `tcp`, from `appProtocol` or the port's name; empty if the Service specifies none. */
  Protocol: string,
  /**
   * Whether this is the Service's main port. The main port takes its protocol from the service's config entries. If the
   * discovery chain routes its traffic to another service or datacenter, the traffic goes to that target's default
   * port.
   */
  Default: bool,
  /** The port's name in the Service, or else its number. Stored records may lack it. */
  PortName: jsonOmitEmpty(wireOmitEmpty(string)),
  /** What decided `Protocol`, or why it is empty; see mesh/port-protocols.ts. Stored records may lack it. */
  ProtocolSource: jsonOmitEmpty(wireOmitEmpty(string)),
})
export type KubernetesServicePort = ReturnType<typeof KubernetesServicePort.of>

/** Maps the addresses and ports of a Kubernetes Service to a mesh service. */
export const KubernetesService = struct('KubernetesService', {
  /** The record's ID, which the controller chooses. It is unique within the cluster. */
  ID: string,
  /** The name of the Service's cluster; empty for the cluster that runs the servers. */
  Cluster: jsonOmitEmpty(wireOmitEmpty(string)),
  /** The namespace and name of the Kubernetes object. */
  Namespace: string,
  Name: string,
  /** The mesh service that receives the traffic. */
  Service: string,
  /**
   * The Service's ClusterIPs. Empty if the Service is headless, or if all pods that can serve it are outside the mesh.
   */
  ClusterIPs: list(string),
  /** The load balancer and external IPs. Unlike a ClusterIP, each belongs to the Service only on its `Ports`. */
  ExternalIPs: jsonOmitEmpty(wireOmitEmpty(list(string))),
  /** The ports at which every node's address leads to one of `Ports`. */
  NodePorts: jsonOmitEmpty(wireOmitEmpty(list(struct('KubernetesNodePort', { Port: int, NodePort: int })))),
  /** The ports whose target no pod redirects to its sidecar, and which thus need no intention. */
  ExcludedPorts: jsonOmitEmpty(wireOmitEmpty(list(int))),
  /** Whether the ClusterIPs lead only to pods on the caller's node: `internalTrafficPolicy: Local`. */
  NodeLocal: jsonOmitEmpty(wireOmitEmpty(bool)),
  Ports: list(KubernetesServicePort),
  /**
   * If true, a connection to a ClusterIP on a port that is not in `Ports` is routed to the main port. If false, such a
   * connection is refused.
   */
  AnyPort: bool,
  /** Whether `Ports` and `Hosts` also apply to the virtual IPs of `Service`, in every datacenter. */
  AppliesToVirtualIPs: bool,
  /** Whether clients may dial the pods' own IPs, as they do when a headless Service publishes those IPs. */
  DialedDirectly: bool,
  /** The host names of pods that can be called individually, such as `redis-0`. */
  Hosts: list(string),
  /** Whether the Service has `sessionAffinity: ClientIP`. */
  SessionAffinity: bool,
  /** The identities of the Service's pods, and their other services on its ports, whose allows it can inherit. */
  SharesIntentionsWith: jsonOmitEmpty(wireOmitEmpty(list(string))),
  /** Those of `SharesIntentionsWith` whose allows do not apply on every port of every pod. */
  SharesPartlyWith: jsonOmitEmpty(wireOmitEmpty(list(string))),
  /** The Service's `trafficDistribution`; empty unless zone-aware routing is enabled. */
  TrafficDistribution: jsonOmitEmpty(wireOmitEmpty(string)),
  /** Whether the Service has no pods, or only its first pods in the mesh, none of which is ready yet. */
  IsVacant: jsonOmitEmpty(wireOmitEmpty(bool)),
})
export type KubernetesService = ReturnType<typeof KubernetesService.of>

/**
 * The fields of a KubernetesService record that other datacenters need. Only records with `AppliesToVirtualIPs` are
 * published.
 */
export const FederatedKubernetesService = struct('FederatedKubernetesService', {
  Service: string,
  Ports: wireOmitEmpty(list(KubernetesServicePort)),
  Hosts: wireOmitEmpty(list(string)),
  SessionAffinity: wireOmitEmpty(bool),
  SharesIntentionsWith: jsonOmitEmpty(wireOmitEmpty(list(string))),
  /** Whether the Service's namespace is in audit mode, so that callers need no intention to get it as an upstream. */
  Audit: jsonOmitEmpty(wireOmitEmpty(bool)),
})
export type FederatedKubernetesService = ReturnType<typeof FederatedKubernetesService.of>

/** Updates KubernetesService records in one transaction. The IDs in `Delete` are removed before `Put` is written. */
export const KubernetesServicesRequest = struct('KubernetesServicesRequest', {
  Datacenter: string,
  /** The cluster whose records change. It replaces the `Cluster` of those in `Put`. */
  Cluster: jsonOmitEmpty(wireOmitEmpty(string)),
  Put: list(KubernetesService),
  Delete: list(string),
  ...queryOptions,
})
export type KubernetesServicesRequest = ReturnType<typeof KubernetesServicesRequest.of>

/** Response with all KubernetesService records of a datacenter. */
export const IndexedKubernetesServices = struct('IndexedKubernetesServices', {
  Services: list(KubernetesService),
  ...queryMeta,
})
export type IndexedKubernetesServices = ReturnType<typeof IndexedKubernetesServices.of>

/** The protocol that sidecars use for a port of a Kubernetes Service. */
export const PortProtocol = struct('PortProtocol', {
  Service: string,
  Port: int,
  Name: string,
  Protocol: string,
  /** Whether this is the Service's main port. */
  IsMain: jsonOmitEmpty(wireOmitEmpty(bool)),
  /** Whether the port applies only to calls to the ClusterIP, and not to explicit upstreams or virtual IPs. */
  IsClusterIPOnly: jsonOmitEmpty(wireOmitEmpty(bool)),
  /** A code for `Reason`. */
  Source: string,
  Reason: string,
  /** How to make the mesh parse the port's requests; empty if it already does. */
  Fix: string,
})
export type PortProtocol = ReturnType<typeof PortProtocol.of>

/** Response with the protocols of ports. */
export const IndexedPortProtocols = struct('IndexedPortProtocols', { Ports: list(PortProtocol), ...queryMeta })
export type IndexedPortProtocols = ReturnType<typeof IndexedPortProtocols.of>

/** Where a service exists. */
export const ServiceLocation = struct('ServiceLocation', {
  /** The case-folded name. */
  Service: string,
  /** The datacenters that have an instance or a Kubernetes Service. Other datacenters publish only their mesh services. */
  Datacenters: list(string),
  /** Whether it is a Destination, or behind a terminating gateway. */
  IsExternal: bool,
})
export type ServiceLocation = ReturnType<typeof ServiceLocation.of>

/** The reply of Hanse.ServiceLocations. */
export const IndexedServiceLocations = struct('IndexedServiceLocations', {
  Services: list(ServiceLocation),
  ...queryMeta,
})
export type IndexedServiceLocations = ReturnType<typeof IndexedServiceLocations.of>
