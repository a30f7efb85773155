/**
 * An answer before it is cut to size: units that may be shuffled and dropped, and what goes with all of them.
 */
import { ipToBytes } from '#base'
import type { Validity } from '#endpoints'
import { type DnsRecord, RCODE, type RecordData, TYPE, type WireName, wireName } from './message.ts'

/** One answer with the records that go with it: dropped together. `extra` goes first when room is short. */
export interface Unit {
  readonly answer: DnsRecord
  readonly essential: readonly DnsRecord[]
  readonly extra: readonly DnsRecord[]
}

export interface Resolution {
  readonly rcode: number
  readonly authoritative: boolean
  readonly units: readonly Unit[]
  readonly authority: readonly DnsRecord[]
  /** The additional records that belong to no unit. */
  readonly additional: readonly DnsRecord[]
  /** Which answers are given when they are limited in number: any of them, or the first. `no`: they are not limited. */
  readonly choice: 'any' | 'first' | 'no'
  /** What it was made from; it may be used again until one of these fires. Undefined: not at all. */
  readonly sources: readonly Validity[] | undefined
}

const EMPTY: Resolution = {
  rcode: RCODE.NOERROR,
  authoritative: true,
  units: [],
  authority: [],
  additional: [],
  choice: 'no',
  sources: [],
}

export function resolution(given: Partial<Resolution>): Resolution {
  return { ...EMPTY, ...given }
}

export function alone(answer: DnsRecord): Unit {
  return { answer, essential: [], extra: [] }
}

export function record(name: WireName | undefined, type: number, ttlSeconds: number, data: RecordData): DnsRecord {
  return { name, type, ttlSeconds, data }
}

/** An address as an A or AAAA record; a host name as a CNAME. */
export function addressRecord(name: WireName | undefined, address: string, ttlSeconds: number): DnsRecord {
  const bytes = ipToBytes(address)
  if (bytes === undefined) return record(name, TYPE.CNAME, ttlSeconds, { kind: 'name', name: wireName(address) })
  return record(name, bytes.length === 4 ? TYPE.A : TYPE.AAAA, ttlSeconds, { kind: 'bytes', bytes })
}

/** Whether a record of type `held`, an address or an alias, answers a question of `type`. An alias answers all types. */
export function wants(type: number, held: number): boolean {
  return held === type || held === TYPE.CNAME || type === TYPE.ANY || type === TYPE.TXT
}
