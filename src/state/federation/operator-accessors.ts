/**
 * Read and write accessors for datacenter-level records: federation states, autopilot settings and replication state.
 */
import {
  type AutopilotConfig,
  type FederationState,
  type FollowedPrimary,
  ReplicationTerm,
  type ReservedVirtualIps,
  type StoreIdentity,
} from '#codec'
import type { WritePlan } from '../plan.ts'
import { rowValues } from '../table.ts'
import type { ReadSource } from '../tables.ts'
import {
  autopilotKey,
  followedPrimaryKey,
  replicationTermKey,
  reservedVirtualIpsKey,
  storeIdKey,
} from './operator-declarations.ts'

/** Looks up each datacenter's announced mesh gateways by datacenter name. */
export interface FederationStatesReader {
  get(datacenter: string): FederationState | undefined
  all(): readonly FederationState[]
  /** The states without `HasServiceRecords`. */
  withInlineServices(): readonly FederationState[]
  /** The index at which a state was last written or deleted. */
  index(): number
}

export interface OperatorReaders {
  readonly federationStates: FederationStatesReader
  /** Returns undefined if the autopilot configuration has never been set. */
  autopilotConfig(): AutopilotConfig | undefined
  /**
   * Returns the primary datacenter that this secondary replicates from, or undefined if the secondary has never
   * contacted a primary.
   */
  followedPrimary(): FollowedPrimary | undefined
  /** Returns the index at which a server last started replicating from the primary, or 0 if none has. */
  replicationTermIndex(): number
  /**
   * Returns the record that uniquely identifies this datacenter's store, or undefined until the first server has
   * created it.
   */
  dataSet(): StoreIdentity | undefined
  /** Returns undefined until a virtual IP is allocated or imported. */
  reservedVirtualIps(): ReservedVirtualIps | undefined
}

/** Write accessors for the datacenter-level records. Puts return whether anything changed. */
export interface OperatorWriters {
  putFederationState(state: FederationState): boolean
  deleteFederationState(datacenter: string): boolean
  putAutopilotConfig(config: AutopilotConfig): boolean
  putFollowedPrimary(followed: FollowedPrimary): boolean
  putDataSet(dataSet: StoreIdentity): boolean
  putReservedVirtualIps(reserved: ReservedVirtualIps): boolean
  /**
   * Records that a server has started replicating from the primary datacenter. replicationTermIndex() then returns the
   * index of this transaction.
   */
  beginReplicationTerm(): void
}

export function createOperatorReaders(source: ReadSource): OperatorReaders {
  return {
    federationStates: federationStatesReader(source),
    autopilotConfig: () => {
      const { autopilot } = source.tables()
      source.see(autopilot.recordTopic(autopilotKey))
      return autopilot.get(autopilotKey)?.value
    },
    followedPrimary: () => {
      const { followedPrimary } = source.tables()
      source.see(followedPrimary.recordTopic(followedPrimaryKey))
      return followedPrimary.get(followedPrimaryKey)?.value
    },
    replicationTermIndex: () => {
      const { replicationTerm: copyingTerm } = source.tables()
      source.see(copyingTerm.recordTopic(replicationTermKey))
      return copyingTerm.get(replicationTermKey)?.value.ModifyIndex ?? 0
    },
    reservedVirtualIps: () => {
      const { reservedVirtualIps } = source.tables()
      source.see(reservedVirtualIps.recordTopic(reservedVirtualIpsKey))
      return reservedVirtualIps.get(reservedVirtualIpsKey)?.value
    },
    dataSet: () => {
      const { dataSet } = source.tables()
      source.see(dataSet.recordTopic(storeIdKey))
      return dataSet.get(storeIdKey)?.value
    },
  }
}

function federationStatesReader(source: ReadSource): FederationStatesReader {
  return {
    get(datacenter) {
      const { federationStates } = source.tables()
      source.see(federationStates.recordTopic(datacenter))
      return federationStates.get(datacenter)?.value
    },
    all() {
      const { federationStates } = source.tables()
      source.see(federationStates.allTopic())
      return rowValues(federationStates.rows)
    },
    withInlineServices() {
      const { federationStates } = source.tables()
      source.see(federationStates.bucketTopic('inline', ''))
      return rowValues(federationStates.bucket('inline', ''))
    },
    index() {
      const topic = source.tables().federationStates.allTopic()
      source.see(topic)
      return topic.index()
    },
  }
}

export function createOperatorWriters(plan: WritePlan): OperatorWriters {
  return {
    putFederationState: (state) => plan.put(plan.tables().federationStates, state.Datacenter, state),
    deleteFederationState: (datacenter) => plan.delete(plan.tables().federationStates, datacenter),
    putAutopilotConfig: (config) => plan.put(plan.tables().autopilot, autopilotKey, config),
    putFollowedPrimary: (followed) => plan.put(plan.tables().followedPrimary, followedPrimaryKey, followed),
    putDataSet: (dataSet) => plan.put(plan.tables().dataSet, storeIdKey, dataSet),
    putReservedVirtualIps: (reserved) => plan.put(plan.tables().reservedVirtualIps, reservedVirtualIpsKey, reserved),
    beginReplicationTerm() {
      const { replicationTerm: copyingTerm } = plan.tables()
      const before = copyingTerm.get(replicationTermKey)?.value.Number ?? 0
      plan.put(copyingTerm, replicationTermKey, ReplicationTerm.of({ Number: before + 1 }))
    },
  }
}
