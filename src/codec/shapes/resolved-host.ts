/**
 * The stored form of what a datacenter's servers have resolved for a Destination's host name.
 */
import { list, string, struct, uint } from '../schema/schema.ts'

const ResolvedAddress = struct('ResolvedAddress', {
  Address: string,
  /** Since when DNS has responded without the address, in Unix time; 0 if it was in the latest answers. */
  MissingSinceMs: uint,
})

/** The recent addresses of one host name. */
export const ResolvedHost = struct('ResolvedHost', {
  /** In lower case, without a final dot. */
  Host: string,
  /** The namespace to which the name's Destinations are confined; empty if they are not. */
  Namespace: string,
  /** Sorted. */
  Addresses: list(ResolvedAddress),
  /** Why there is no address. */
  Problem: string,
})
export type ResolvedHost = ReturnType<typeof ResolvedHost.of>

/** The fields that identify a record. */
export type ResolvedHostId = Pick<ResolvedHost, 'Host' | 'Namespace'>
