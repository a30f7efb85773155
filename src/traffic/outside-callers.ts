/**
 * Remembers for an hour who has connected in plaintext to which port of this server's sidecars.
 */
import type { OutsideCaller } from '#codec'
import { ConnectionRecords, mergeRecords } from './connection-records.ts'
import type { ReachedLimitsOptions } from './reached-limits.ts'
import { isValidPeerAddress, isValidTrafficPeer } from './samples.ts'

/** One logged connection. `Connections` is 0 if it was logged before. */
export type OutsideCallerSample = Omit<OutsideCaller, 'Datacenter' | 'FirstMs' | 'LastMs'>

const MAX_PORT_SERVICES = 8
/** Further addresses share one record, so that the clients of a public port cannot hide another port. */
const MAX_ADDRESSES_PER_PORT = 16
const QUOTAS = { passed: { perService: 500, total: 20_000 }, closed: { perService: 100, total: 2_000 } }
const ORIGINS = ['outside', 'joining', 'mesh']

const groupOf = ({ Service, Port, Origin, Caller, IsRefused }: OutsideCallerSample) =>
  [Service, Port, Origin, Caller, IsRefused].join('\0')
const keyOf = (sample: OutsideCallerSample) => `${groupOf(sample)}\0${sample.Address}`

/** Adds up and sorts the records of one datacenter's servers. */
export const mergeOutsideCallers = (records: readonly OutsideCaller[]): OutsideCaller[] => mergeRecords(records, keyOf)

/** Whether a record from a proxy or from another datacenter is well-formed. */
export const isValidOutsideCaller = (record: OutsideCaller): boolean =>
  [record.Service, record.Caller || record.Service, ...(record.PortServices ?? [])].every((name) =>
    isValidTrafficPeer(name, record.Datacenter),
  ) &&
  isValidPeerAddress(record) &&
  ORIGINS.includes(record.Origin)

/** One record for each service, port and address. */
export class OutsideCallers extends ConnectionRecords<OutsideCallerSample> {
  constructor(options: ReachedLimitsOptions) {
    super(options, {
      keyOf,
      groupOf,
      maxGroupSize: () => MAX_ADDRESSES_PER_PORT,
      withoutPeer: (sample) => ({ ...sample, Address: '' }),
      isValid: isValidOutsideCaller,
      wasClosed: ({ IsRefused }) => IsRefused,
      quotas: QUOTAS,
      // Exceptions are suggested only for admitted callers.
      needsClosed: false,
    })
  }

  override report(sample: OutsideCallerSample): void {
    super.report({ ...sample, PortServices: (sample.PortServices ?? []).slice(0, MAX_PORT_SERVICES) })
  }
}
