/**
 * Schemas of the lease that each Kubernetes controller holds at its servers.
 */
import { bool, int, list, string, struct } from '../schema/schema.ts'
import { queryOptions } from './common.ts'
import { KubernetesCluster } from './kubernetes-cluster.ts'

/** One replica's time as the leader, and the last renewal of the Kubernetes Lease in it, on that replica's clock. */
export const ControllerTerm = struct('ControllerTerm', { ID: string, RenewedMs: int })
export type ControllerTerm = ReturnType<typeof ControllerTerm.of>

/** The stored part of a lease. The cluster that runs the servers has the empty name. */
export const ControllerLease = struct('ControllerLease', {
  Cluster: string,
  Pod: string,
  Term: ControllerTerm,
  IsReleased: bool,
})
export type ControllerLease = ReturnType<typeof ControllerLease.of>

/** A kind of object that a controller cannot watch. */
export const FailingWatch = struct('FailingWatch', { Kind: string, AgeMs: int, Error: string })
export type FailingWatch = ReturnType<typeof FailingWatch.of>

/** Acquires, renews or releases a lease. */
export const ControllerRenewal = struct('ControllerRenewal', {
  Cluster: KubernetesCluster,
  Pod: string,
  /** The terms in the cluster's Kubernetes Lease. The last is the sender's. */
  Terms: list(ControllerTerm),
  Releases: bool,
  /** The time since the quietest watch last heard from the API server. */
  WatchAgeMs: int,
  FailingWatches: list(FailingWatch),
  /** The last `CatchUp` that the controller has completed, and what delays the next. */
  CaughtUp: string,
  Obstacle: string,
  /** Whether each of the cluster's resources of a local kind has a local entry. */
  StoresResources: bool,
})
export type ControllerRenewal = ReturnType<typeof ControllerRenewal.of>

/** The RPC request with a `ControllerRenewal`. */
export const ControllerRenewalRequest = struct('ControllerRenewalRequest', {
  Datacenter: string,
  Renewal: ControllerRenewal,
  ...queryOptions,
})

/** The response to a `ControllerRenewal`. */
export const ControllerGrant = struct('ControllerGrant', {
  IsGranted: bool,
  /** The controller pod of another copy of the cluster, which holds or requests the lease. */
  Rival: string,
  /** If set, a client waits until the controller has published everything that is in its cluster now. */
  CatchUp: string,
})
export type ControllerGrant = ReturnType<typeof ControllerGrant.of>

/** What the servers' leader has observed of a cluster's controller. An age of -1 is unknown. */
export const ControllerStatus = struct('ControllerStatus', {
  Cluster: string,
  Pod: string,
  Term: string,
  /** `current`, `stale`, `unknown`, `stopped` or `expired`. */
  State: string,
  RenewalAgeMs: int,
  WatchAgeMs: int,
  FailingWatches: list(FailingWatch),
  Rival: string,
  /** The servers have everything that was written to the cluster before this time. */
  CaughtUpAgeMs: int,
  Obstacle: string,
})
export type ControllerStatus = ReturnType<typeof ControllerStatus.of>

/** Lists the controllers. With `CatchUp`, also asks that of `Cluster` to get its `CaughtUpAgeMs` below `MaxAgeMs`. */
export const ControllersRequest = struct('ControllersRequest', {
  Datacenter: string,
  CatchUp: bool,
  Cluster: string,
  MaxAgeMs: int,
  ...queryOptions,
})

/** The controllers that hold or have held a lease. */
export const ControllersReply = struct('ControllersReply', { Controllers: list(ControllerStatus) })
export type ControllersReply = ReturnType<typeof ControllersReply.of>

/** The output of `hanse operator kubernetes wait`. Without an obstacle, the controller of that term has caught up. */
export const ControllerWaitResult = struct('ControllerWaitResult', {
  Obstacle: string,
  Term: string,
})
export type ControllerWaitResult = ReturnType<typeof ControllerWaitResult.of>
