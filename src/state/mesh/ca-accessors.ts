/**
 * Read and write accessors for the mesh CA records.
 */

import type { WritePlan } from '../plan.ts'
import type { Tables } from '../tables.ts'
import type { WatchTopic } from '../watches.ts'
import { caRootsRecordKey, type StoredRoots, type StoredSigningCa, signingCaRecordKey } from './ca-declarations.ts'

export interface CaReaders {
  /** Returns the public CA roots, or undefined until this datacenter knows the federation's CA. */
  caRoots(): StoredRoots | undefined
  /** Returns this datacenter's signing CA, including its private key. */
  caAuthority(): StoredSigningCa | undefined
}

/** Write accessors for the CA records. Puts return whether anything changed. */
export interface CaWriters {
  putCaRoots(roots: StoredRoots): boolean
  putCaAuthority(authority: StoredSigningCa): boolean
}

export function createCaReaders(source: { tables(): Tables; see(topic: WatchTopic): void }): CaReaders {
  const tables = () => source.tables()
  return {
    caRoots: () => {
      source.see(tables().caRoots.recordTopic(caRootsRecordKey))
      return tables().caRoots.get(caRootsRecordKey)?.value
    },
    caAuthority: () => {
      source.see(tables().caAuthority.recordTopic(signingCaRecordKey))
      return tables().caAuthority.get(signingCaRecordKey)?.value
    },
  }
}

export function createCaWriters(plan: WritePlan): CaWriters {
  return {
    putCaRoots: (roots) => plan.put(plan.tables().caRoots, caRootsRecordKey, roots),
    putCaAuthority: (authority) => plan.put(plan.tables().caAuthority, signingCaRecordKey, authority),
  }
}
