/**
 * Hanse extension: the healthy instances that callers in other datacenters can select by SNI.
 */
import { bool, int, list, string, struct } from '../schema/schema.ts'

/** One port of a service or subset. `Version` is the one that the caller already has, if any. */
export const WatchedTarget = struct('WatchedTarget', { Service: string, Subset: string, Port: string, Version: string })
export type WatchedTarget = ReturnType<typeof WatchedTarget.of>

/** All targets that one server needs from a datacenter. */
export const RoutableInstancesRequest = struct('RoutableInstancesRequest', {
  Datacenter: string,
  Targets: list(WatchedTarget),
})

/** A healthy instance. `Key` identifies it in an SNI. */
export const RoutableInstance = struct('RoutableInstance', { Key: string, Weight: int })
export type RoutableInstance = ReturnType<typeof RoutableInstance.of>

/** The current instances of a target. */
export const ChangedTarget = struct('ChangedTarget', {
  /** The target's index in the request. */
  Position: int,
  Version: string,
  /** If false, callers must leave the choice of the instance to the mesh gateway. */
  Routable: bool,
  Instances: list(RoutableInstance),
  /** Whether not even a terminating pod is left, to which a mesh gateway would fall back. */
  IsDown: bool,
})
export type ChangedTarget = ReturnType<typeof ChangedTarget.of>

/** The targets whose version differs from the caller's. */
export const RoutableInstancesReply = struct('RoutableInstancesReply', { Changed: list(ChangedTarget) })
