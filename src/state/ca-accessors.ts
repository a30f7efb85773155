/**
 * Read and write accessors for the mesh CA records.
 */
import { rootsKey, type StoredRoots, type StoredSigningCa, signingCaRecordKey } from './ca-declarations.ts'
import type { WritePlan } from './plan.ts'
import type { Tables } from './tables.ts'
import type { Topic } from './watches.ts'

export interface CAReads {
  /** Returns the public CA roots, or undefined until this datacenter knows the federation's CA. */
  caRoots(): StoredRoots | undefined
  /** Returns this datacenter's signing CA, including its private key. */
  caAuthority(): StoredSigningCa | undefined
}

/** Write accessors for the CA records. Puts return whether anything changed. */
export interface CAWrites {
  putCaRoots(roots: StoredRoots): boolean
  putCaAuthority(authority: StoredSigningCa): boolean
}

export function caReads(source: { tables(): Tables; see(topic: Topic): void }): CAReads {
  const tables = () => source.tables()
  return {
    caRoots: () => {
      source.see(tables().caRoots.recordTopic(rootsKey))
      return tables().caRoots.get(rootsKey)?.value
    },
    caAuthority: () => {
      source.see(tables().caAuthority.recordTopic(signingCaRecordKey))
      return tables().caAuthority.get(signingCaRecordKey)?.value
    },
  }
}

export function caWrites(plan: WritePlan): CAWrites {
  return {
    putCaRoots: (roots) => plan.put(plan.tables().caRoots, rootsKey, roots),
    putCaAuthority: (authority) => plan.put(plan.tables().caAuthority, signingCaRecordKey, authority),
  }
}
