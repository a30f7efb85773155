/**
 * Remembers for an hour where the calls of this server's sidecars have left the mesh, or were blocked from leaving it.
 */
import { isNamespaceName } from '#base'
import type { EgressCall } from '#codec'
import { findHostNameProblem } from '#mesh'
import { ConnectionRecords, mergeRecords } from './connection-records.ts'
import type { ReachedLimitsOptions } from './reached-limits.ts'
import { isValidPeerAddress, isValidTrafficPeer } from './samples.ts'

/** Logged connections to one destination. `Connections` is 0 if they were logged before. */
export type EgressSample = Omit<EgressCall, 'Datacenter' | 'FirstMs' | 'LastMs'>

/** Further destinations share one record, so that a scan of one port cannot hide the caller's other ports. */
const MAX_PER_PORT = { addresses: 64, serverNames: 200 }
const QUOTA = { perService: 500, total: 20_000 }

const groupOf = ({ Service, Namespace, Port, IsBlocked, ServerName }: EgressSample) =>
  [Service, Namespace, Port, IsBlocked, ServerName !== ''].join('\0')
const keyOf = (sample: EgressSample) =>
  `${groupOf(sample)}\0${sample.RouteBackend || sample.ServerName || sample.Address}`

/**
 * Returns an application's TLS server name in lower case, or nothing if it is not a host name. The last label must
 * start with a letter, because resolvers read names such as `127.1` as IP addresses.
 */
export const toEgressServerName = (text: string): string =>
  findHostNameProblem(text) === undefined && /(?:^|\.)[a-z][^.]*$/i.test(text) ? text.toLowerCase() : ''

/** Adds up and sorts the records of one datacenter's servers. */
export const mergeEgressCalls = (records: readonly EgressCall[]): EgressCall[] => mergeRecords(records, keyOf)

/** Whether a record from a proxy, another datacenter or a file is well-formed. */
export const isValidEgressCall = (record: EgressCall): boolean =>
  isValidTrafficPeer(record.Service, record.Datacenter) &&
  (record.Namespace === '' || isNamespaceName(record.Namespace)) &&
  record.ServerName === toEgressServerName(record.ServerName) &&
  (record.RouteBackend === '' || isValidTrafficPeer(record.RouteBackend, record.Datacenter)) &&
  (record.Port === 0 ? record.Address + record.ServerName === '' : isValidPeerAddress(record))

/** One record for each caller, port, and server name or address. */
export class EgressCalls extends ConnectionRecords<EgressSample> {
  constructor(options: ReachedLimitsOptions) {
    super(options, {
      keyOf,
      groupOf,
      maxGroupSize: ({ ServerName }) => (ServerName === '' ? MAX_PER_PORT.addresses : MAX_PER_PORT.serverNames),
      withoutPeer: (sample) => ({ ...sample, ServerName: '', Address: '', RouteBackend: '' }),
      isValid: isValidEgressCall,
      wasClosed: ({ IsBlocked }) => IsBlocked,
      quotas: { passed: QUOTA, closed: QUOTA },
      needsClosed: true,
    })
  }
}
