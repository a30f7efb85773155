/**
 * Remembers for an hour whose requests the rate limits of this server's proxies have rejected.
 */
import type { RateLimitRecord } from '#codec'
import { ConnectionRecords, mergeRecords } from './connection-records.ts'
import type { ReachedLimitsOptions } from './reached-limits.ts'
import { isValidTrafficPeer } from './samples.ts'

type Sample = Omit<RateLimitRecord, 'Datacenter' | 'FirstMs' | 'LastMs'>

const QUOTA = { perService: 200, total: 5_000 }

const keyOf = ({ Service, Caller, CallerDatacenter }: Sample) => [Service, Caller, CallerDatacenter].join('\0')

/** Adds up and sorts the records of one datacenter's servers. */
export const mergeRateLimitRecords = (records: readonly RateLimitRecord[]): RateLimitRecord[] =>
  mergeRecords(records, keyOf)

/** Whether a record from a proxy or from another datacenter is well-formed. */
export const isValidRateLimitRecord = ({ Service, Datacenter, Caller, CallerDatacenter, ...times }: RateLimitRecord) =>
  isValidTrafficPeer(Service, Datacenter) &&
  (Caller + CallerDatacenter === '' || isValidTrafficPeer(Caller, CallerDatacenter)) &&
  [times.FirstMs, times.LastMs].every((ms) => !Number.isNaN(new Date(ms).getTime()))

/** One record for each service and caller, and one for each service's total. */
export class LimitedCallers extends ConnectionRecords<Sample> {
  constructor(options: ReachedLimitsOptions) {
    super(options, {
      keyOf,
      groupOf: keyOf,
      maxGroupSize: () => 1,
      withoutPeer: (sample) => sample,
      isValid: isValidRateLimitRecord,
      // Totals have a quota of their own, so that callers cannot displace them.
      wasClosed: ({ Caller }) => Caller !== '',
      quotas: { passed: QUOTA, closed: QUOTA },
      needsClosed: false,
    })
  }
}
