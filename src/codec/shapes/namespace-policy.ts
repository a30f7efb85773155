/**
 * Schemas of audit mode and port exceptions, which the Kubernetes controller publishes to the servers of its datacenter.
 */
import { bool, jsonOmitEmpty, list, string, struct, uint, wireOmitEmpty } from '../schema/schema.ts'
import { queryMeta, queryOptions } from './common.ts'

/** A port on which the pods of a mesh service accept plaintext. */
export const ExceptedPort = struct('ExceptedPort', { Service: string, Port: uint })
export type ExceptedPort = ReturnType<typeof ExceptedPort.of>

/** A pod that has no sidecar yet, but whose replacement will have one. */
export const JoiningPod = struct('JoiningPod', { Name: string, Addresses: list(string), IsTerminating: bool })
export type JoiningPod = ReturnType<typeof JoiningPod.of>

/** What the pods of one Kubernetes namespace accept beyond their intentions. */
export const NamespacePolicy = struct('NamespacePolicy', {
  Namespace: string,
  /** Whether the pods accept plaintext on all ports, and calls that no intention covers. */
  Audit: bool,
  Exceptions: list(ExceptedPort),
  /** Listed only in audit mode. */
  JoiningPods: list(JoiningPod),
  /** `audit` or `enforce`: whether sidecars report or block the connections that leave the mesh. */
  Egress: wireOmitEmpty(jsonOmitEmpty(string)),
  /** The addresses of cluster DNS. Only the record of `kube-system` has them. */
  NameServers: wireOmitEmpty(jsonOmitEmpty(list(string))),
  /** The cluster that published the record. The servers set it. */
  Cluster: wireOmitEmpty(jsonOmitEmpty(string)),
})
export type NamespacePolicy = ReturnType<typeof NamespacePolicy.of>

/** Replaces a namespace's policy. A policy that accepts nothing is deleted. */
export const NamespacePolicyRequest = struct('NamespacePolicyRequest', {
  Datacenter: string,
  Policy: NamespacePolicy,
  ...queryOptions,
})
export type NamespacePolicyRequest = ReturnType<typeof NamespacePolicyRequest.of>

/** Response with all namespace policies of a datacenter. */
export const IndexedNamespacePolicies = struct('IndexedNamespacePolicies', {
  Policies: list(NamespacePolicy),
  ...queryMeta,
})
export type IndexedNamespacePolicies = ReturnType<typeof IndexedNamespacePolicies.of>

/** The request rules of one service that an excepted port gets around. */
export const ExceptionBypass = struct('ExceptionBypass', {
  /** The exception's service. */
  Service: string,
  Port: uint,
  /** The name of the pods whose intentions have the rules. */
  Destination: string,
  RequiresJWT: bool,
  HasL7Deny: bool,
  /** The exception's cluster. */
  Cluster: wireOmitEmpty(jsonOmitEmpty(string)),
})
export type ExceptionBypass = ReturnType<typeof ExceptionBypass.of>

/** Response with the bypasses of all port exceptions of a datacenter. */
export const IndexedExceptionBypasses = struct('IndexedExceptionBypasses', {
  Bypasses: list(ExceptionBypass),
  ...queryMeta,
})
export type IndexedExceptionBypasses = ReturnType<typeof IndexedExceptionBypasses.of>

/** The plaintext connections from one address to one port. */
export const OutsideCaller = struct('OutsideCaller', {
  /** The identity of the called pods. */
  Service: string,
  Datacenter: string,
  Port: uint,
  /** The mesh services that the called pod serves on this port. */
  PortServices: list(string),
  /** Empty in the record that sums up the addresses beyond the limit. */
  Address: string,
  /** `outside`; `joining` for a `JoiningPod`; or `mesh` for a pod with a sidecar. */
  Origin: string,
  /** The identity of a caller with a sidecar, if the token may read it. */
  Caller: string,
  /** Whether the sidecar closed the connections. Otherwise audit mode or a port exception admitted them. */
  IsRefused: jsonOmitEmpty(wireOmitEmpty(bool)),
  /** The connections since `FirstMs`, whatever the query's window. */
  Connections: uint,
  FirstMs: uint,
  /** When a connection was last known to be open. */
  LastMs: uint,
})
export type OutsideCaller = ReturnType<typeof OutsideCaller.of>
