/**
 * Read and write accessors for federation trust: the trust record (which lists the member datacenters), their status
 * reports, and this datacenter's own secrets.
 */

import { FederationTrust, type MemberTrustReport, TrustSecret } from '#codec'
import type { WritePlan } from '../plan.ts'
import { isSameRecord } from '../records.ts'
import { rowValues } from '../table.ts'
import type { ReadSource } from '../tables.ts'
import { federationTrustRecordKey } from './trust-declarations.ts'
import { withTrustChangeRecorded } from './trust-history.ts'

export interface TrustReaders {
  /**
   * Returns the federation's trust record, or undefined if it has not yet been created (in the primary) or replicated
   * (in a secondary).
   */
  federationTrust(): FederationTrust | undefined
  /** The latest status report from each member datacenter. Only the primary stores reports. */
  readonly memberReports: {
    get(datacenter: string): MemberTrustReport | undefined
    all(): readonly MemberTrustReport[]
  }
  readonly trustSecrets: {
    get(name: string): string | undefined
    withPrefix(prefix: string): readonly TrustSecret[]
  }
}

/** Write accessors for the federation trust tables. Each write returns whether anything changed. */
export interface TrustWriters {
  /** Changes the trust record in the primary, and raises its version if anything changed. */
  updateFederationTrust(change: (trust: FederationTrust) => FederationTrust): boolean
  /** Stores a trust record as given, without incrementing its version. Used for replication, for example. */
  putFederationTrust(trust: FederationTrust): boolean
  putMemberReport(report: MemberTrustReport): boolean
  deleteMemberReport(datacenter: string): boolean
  putTrustSecret(name: string, value: string): boolean
  deleteTrustSecret(name: string): boolean
}

export function createTrustReaders(source: ReadSource): TrustReaders {
  return {
    federationTrust() {
      const { federationTrust } = source.tables()
      source.see(federationTrust.recordTopic(federationTrustRecordKey))
      return federationTrust.get(federationTrustRecordKey)?.value
    },
    memberReports: {
      get(datacenter) {
        const { memberReports } = source.tables()
        source.see(memberReports.recordTopic(datacenter))
        return memberReports.get(datacenter)?.value
      },
      all() {
        const { memberReports } = source.tables()
        source.see(memberReports.allTopic())
        return rowValues(memberReports.rows)
      },
    },
    trustSecrets: {
      get(name) {
        const { trustSecrets } = source.tables()
        source.see(trustSecrets.recordTopic(name))
        return trustSecrets.get(name)?.value.SecretValue
      },
      withPrefix(prefix) {
        const { trustSecrets } = source.tables()
        source.see(trustSecrets.allTopic())
        return rowValues(trustSecrets.rows).filter(({ Name }) => Name.startsWith(prefix))
      },
    },
  }
}

export function createTrustWriters(plan: WritePlan): TrustWriters {
  const putFederationTrust = (trust: FederationTrust) =>
    plan.put(plan.tables().federationTrust, federationTrustRecordKey, trust)
  return {
    putFederationTrust,
    updateFederationTrust(change) {
      const before = plan.tables().federationTrust.get(federationTrustRecordKey)?.value ?? FederationTrust.of()
      const after = { ...change(before), Version: before.Version }
      if (isSameRecord(before, after)) return false
      return putFederationTrust(withTrustChangeRecorded({ ...after, Version: before.Version + 1 }))
    },
    putMemberReport: (report) => plan.put(plan.tables().memberReports, report.Datacenter, report),
    deleteMemberReport: (datacenter) => plan.delete(plan.tables().memberReports, datacenter),
    putTrustSecret: (Name, SecretValue) =>
      plan.put(plan.tables().trustSecrets, Name, TrustSecret.of({ Name, SecretValue })),
    deleteTrustSecret: (name) => plan.delete(plan.tables().trustSecrets, name),
  }
}
