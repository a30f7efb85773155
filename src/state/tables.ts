/**
 * All tables of a datacenter, and the joins that propagate a change in one table to the watch topics of another.
 *
 * An instance is read together with its node and checks, so a change to either marks the instance's lists as changed. A
 * batch is applied in one pass that collects the changed topics, and watches fire afterwards.
 */
import type {
  AbsentDatacenterExports,
  ACLAuthMethod,
  ACLBindingRule,
  ACLPolicy,
  ACLRole,
  ACLToken,
  AutopilotConfig,
  CheckServiceNode,
  ConfigEntry,
  ControllerLease,
  DirEntry,
  FederatedService,
  FederatedServiceKey,
  FederationState,
  FederationTrust,
  FollowedPrimary,
  HealthCheck,
  ImportedService,
  IntentionBlock,
  Json,
  KubernetesCluster,
  KubernetesGateway,
  KubernetesRoute,
  KubernetesService,
  LocalEntry,
  MemberTrustReport,
  MultiClusterSettings,
  NamespacePolicy,
  Node,
  NodeCoordinate,
  NodeService,
  Peering,
  PeeringSecrets,
  PeeringStream,
  PreparedQuery,
  ReplicationTerm,
  ReservedVirtualIps,
  ResolvedHost,
  ServiceExport,
  ServiceIntentions,
  ServiceVirtualIp,
  Session,
  StoreIdentity,
  TrustSecret,
} from '#codec'
import { type KeyChange, STORE_META_PREFIX, type StoredRecord } from '#store'
import {
  type ACLBootstrap,
  aclAuthMethodsTable,
  aclBindingRulesTable,
  aclMetaTable,
  aclPoliciesTable,
  aclRolesTable,
  aclTokensTable,
} from './acl/acl-declarations.ts'
import {
  checksByInstanceKey,
  checksTable,
  coordinatesTable,
  nodesTable,
  serviceKey,
  servicesTable,
  virtualIpsTable,
} from './catalog/catalog-declarations.ts'
import { preparedQueriesTable } from './catalog/prepared-query-declarations.ts'
import { SERVICE_NAMES_TOPIC, ServiceNameIndex } from './catalog/service-names.ts'
import { ChangeLog } from './federation/change-log.ts'
import { federatedServicesTable } from './federation/federated-service-declarations.ts'
import {
  autopilotTable,
  federationStatesTable,
  followedPrimaryTable,
  replicationTermTable,
  reservedVirtualIpsTable,
  storeIdTable,
} from './federation/operator-declarations.ts'
import { federationTrustTable, memberReportsTable, trustSecretsTable } from './federation/trust-declarations.ts'
import { copyStringSuffix, firstKeySegment, toUtf8SortKey } from './keys.ts'
import { controllerLeasesTable, kubernetesClustersTable } from './kubernetes/cluster-declarations.ts'
import { kubernetesGatewaysTable, kubernetesRoutesTable } from './kubernetes/gateway-api-declarations.ts'
import { kubernetesServicesTable } from './kubernetes/kubernetes-service-declarations.ts'
import {
  absentDatacenterExportsTable,
  multiClusterSettingsTable,
  serviceExportsTable,
} from './kubernetes/multi-cluster-declarations.ts'
import { namespacePoliciesTable } from './kubernetes/namespace-policy-declarations.ts'
import { kvTable, tombstoneSlotForKvPrefix } from './kv/kv-declarations.ts'
import {
  type LockDelay,
  lockDelaysTable,
  type SessionRenewal,
  sessionRenewalsTable,
  sessionsTable,
} from './kv/session-declarations.ts'
import { caRootsTable, type StoredRoots, type StoredSigningCa, signingCaTable } from './mesh/ca-declarations.ts'
import { configEntriesTable } from './mesh/config-entry-declarations.ts'
import { intentionBlocksTable } from './mesh/intention-block-declarations.ts'
import { localEntriesTable, localIntentionsTable } from './mesh/local-entry-declarations.ts'
import { resolvedHostsTable } from './mesh/resolved-host-declarations.ts'
import {
  importedServicesTable,
  peeringSecretsTable,
  peeringStreamsTable,
  peeringsTable,
} from './peering/peering-declarations.ts'
import { decodeRecord, withoutIndexFields } from './records.ts'
import { RevisionSlots } from './slots.ts'
import { type ChangeTracker, type Row, rowValues, Table, type TableDeclaration } from './table.ts'
import { prefixTopicId, type WatchTopic } from './watches.ts'

/**
 * WITH_NODE lists the watch topics of the services table that fire when an instance's node changes. WITH_CHECKS lists
 * the topics that also fire when one of the instance's checks changes.
 */
const WITH_NODE = ['name', 'kind', 'connect', 'health', 'connectHealth']
const WITH_CHECKS = ['health', 'connectHealth']

/** Applies changes to a table, independently of its record type. */
interface Applier {
  load(key: string, record: StoredRecord): void
  prepare(key: string, change: KeyChange, touch: ChangeTracker): () => void
  /** Returns a record in its API form. */
  json(key: string, value: Uint8Array): Json
}

/**
 * Links another table to the services table: finds the instances whose query results include a record, and names the
 * watch topics to fire when that record changes.
 */
interface Join<T> {
  affected(row: Row<T>): readonly Row<NodeService>[]
  readonly lists: readonly string[]
  changed?(old: Row<T> | undefined, next: Row<T> | undefined, index: number): void
  /** Returns the index of the last change to a row or its related records. See TableOptions. */
  lastChange?(row: Row<T>, list: string): number
}

/** All tables of one datacenter. Changes are applied in place, and a reload creates a new instance. */
export class Tables {
  /** The index base: the offset that is added to a store revision to form a Raft-style index. */
  readonly base: number
  /** See StateHeader. */
  readonly hasOwnIndexes: boolean
  /** The header's revision at the load. Only an upper bound for the last restore, because upgrades rewrite it too. */
  headerRevision = 0
  readonly tombstones = new RevisionSlots('left')
  readonly guards = new RevisionSlots('guard')
  readonly nodes: Table<Node>
  readonly services: Table<NodeService>
  readonly checks: Table<HealthCheck>
  readonly kv: Table<DirEntry>
  readonly coordinates: Table<NodeCoordinate>
  readonly federationStates: Table<FederationState>
  readonly federatedServices: Table<FederatedService>
  readonly federatedServiceLog = new ChangeLog<FederatedServiceKey>()
  readonly aclTokens: Table<ACLToken>
  readonly aclPolicies: Table<ACLPolicy>
  readonly aclRoles: Table<ACLRole>
  readonly aclAuthMethods: Table<ACLAuthMethod>
  readonly aclBindingRules: Table<ACLBindingRule>
  readonly aclMeta: Table<ACLBootstrap>
  readonly configEntries: Table<ConfigEntry>
  readonly localEntries: Table<LocalEntry>
  readonly localIntentions: Table<ServiceIntentions>
  readonly intentionBlocks: Table<IntentionBlock>
  readonly resolvedHosts: Table<ResolvedHost>
  readonly caRoots: Table<StoredRoots>
  readonly caAuthority: Table<StoredSigningCa>
  readonly autopilot: Table<AutopilotConfig>
  readonly followedPrimary: Table<FollowedPrimary>
  readonly replicationTerm: Table<ReplicationTerm>
  readonly dataSet: Table<StoreIdentity>
  readonly reservedVirtualIps: Table<ReservedVirtualIps>
  readonly sessions: Table<Session>
  readonly sessionRenewals: Table<SessionRenewal>
  readonly lockDelays: Table<LockDelay>
  readonly preparedQueries: Table<PreparedQuery>
  readonly virtualAddresses: Table<ServiceVirtualIp>
  readonly controllerLeases: Table<ControllerLease>
  readonly kubernetesClusters: Table<KubernetesCluster>
  readonly kubernetesServices: Table<KubernetesService>
  readonly namespacePolicies: Table<NamespacePolicy>
  readonly kubernetesGateways: Table<KubernetesGateway>
  readonly kubernetesRoutes: Table<KubernetesRoute>
  readonly multiClusterSettings: Table<MultiClusterSettings>
  readonly serviceExports: Table<ServiceExport>
  readonly absentExports: Table<AbsentDatacenterExports>
  readonly federationTrust: Table<FederationTrust>
  readonly memberReports: Table<MemberTrustReport>
  readonly trustSecrets: Table<TrustSecret>
  readonly peerings: Table<Peering>
  readonly peeringSecrets: Table<PeeringSecrets>
  readonly peeringStreams: Table<PeeringStream>
  readonly importedServices: Table<ImportedService>
  readonly names: ServiceNameIndex
  readonly #appliers = new Map<string, Applier>()

  constructor(base: number, hasOwnIndexes = false) {
    this.base = base
    this.hasOwnIndexes = hasOwnIndexes
    this.services = this.#add(servicesTable, {
      affected: (row) => [row],
      lists: [],
      changed: (old, next) => this.names.markDirty(old, next),
      lastChange: (row, list) => this.#lastChange(row, list),
    })
    this.nodes = this.#add(nodesTable, { affected: ({ key }) => this.#onNode(key), lists: WITH_NODE })
    this.checks = this.#add(checksTable, { affected: (row) => this.#checked(row), lists: WITH_CHECKS })
    this.kv = this.#add(kvTable)
    this.coordinates = this.#add(coordinatesTable)
    this.federationStates = this.#add(federationStatesTable)
    this.federatedServices = this.#add(federatedServicesTable, {
      affected: () => [],
      lists: [],
      changed: (old, next, index) => {
        const record = (next ?? old)?.value
        if (record === undefined) return
        const { Datacenter, Service, Shard } = record
        this.federatedServiceLog.add(index, { Datacenter, Service, Shard })
      },
    })
    this.aclTokens = this.#add(aclTokensTable)
    this.aclPolicies = this.#add(aclPoliciesTable)
    this.aclRoles = this.#add(aclRolesTable)
    this.aclAuthMethods = this.#add(aclAuthMethodsTable)
    this.aclBindingRules = this.#add(aclBindingRulesTable)
    this.aclMeta = this.#add(aclMetaTable)
    this.configEntries = this.#add(configEntriesTable)
    this.localEntries = this.#add(localEntriesTable)
    this.localIntentions = this.#add(localIntentionsTable)
    this.intentionBlocks = this.#add(intentionBlocksTable)
    this.resolvedHosts = this.#add(resolvedHostsTable)
    this.caRoots = this.#add(caRootsTable)
    this.caAuthority = this.#add(signingCaTable)
    this.autopilot = this.#add(autopilotTable)
    this.followedPrimary = this.#add(followedPrimaryTable)
    this.replicationTerm = this.#add(replicationTermTable)
    this.dataSet = this.#add(storeIdTable)
    this.reservedVirtualIps = this.#add(reservedVirtualIpsTable)
    this.sessions = this.#add(sessionsTable)
    this.sessionRenewals = this.#add(sessionRenewalsTable)
    this.lockDelays = this.#add(lockDelaysTable)
    this.preparedQueries = this.#add(preparedQueriesTable)
    this.virtualAddresses = this.#add(virtualIpsTable)
    this.controllerLeases = this.#add(controllerLeasesTable)
    this.kubernetesClusters = this.#add(kubernetesClustersTable)
    this.kubernetesServices = this.#add(kubernetesServicesTable)
    this.namespacePolicies = this.#add(namespacePoliciesTable)
    this.kubernetesGateways = this.#add(kubernetesGatewaysTable)
    this.kubernetesRoutes = this.#add(kubernetesRoutesTable)
    this.multiClusterSettings = this.#add(multiClusterSettingsTable)
    this.serviceExports = this.#add(serviceExportsTable)
    this.absentExports = this.#add(absentDatacenterExportsTable)
    this.federationTrust = this.#add(federationTrustTable)
    this.memberReports = this.#add(memberReportsTable)
    this.trustSecrets = this.#add(trustSecretsTable)
    this.peerings = this.#add(peeringsTable)
    this.peeringSecrets = this.#add(peeringSecretsTable)
    this.peeringStreams = this.#add(peeringStreamsTable)
    this.importedServices = this.#add(importedServicesTable)
    this.names = new ServiceNameIndex(this.services)
  }

  #add<T extends object>(declaration: TableDeclaration<T>, join?: Join<T>): Table<T> {
    const invalidate = (row: Row<T>) => {
      for (const shown of join?.affected(row) ?? []) shown.instance = undefined
    }
    const table = new Table(declaration, {
      slots: this.tombstones,
      base: this.base,
      hasOwnIndexes: this.hasOwnIndexes,
      onSet: join && invalidate,
      lastChange: join?.lastChange,
    })
    const touchJoined = (row: Row<T>, touch: ChangeTracker) => {
      if (join === undefined || join.lists.length === 0) return
      const affected = join.affected(row)
      for (const instance of affected) this.services.touchLists(instance, touch, join.lists)
      if (join.lists === WITH_NODE && affected.length > 0) this.services.touchAll(touch)
    }
    const changed = (old: Row<T> | undefined, next: Row<T> | undefined, touch: ChangeTracker) => {
      for (const row of [old, next]) {
        if (row === undefined) continue
        table.touch(row, touch)
        touchJoined(row, touch)
      }
      if (old) table.leave(old, next, touch.revision)
    }
    this.#appliers.set(declaration.name, {
      load: (key, { value, createRevision, modRevision }) => {
        table.load(table.stamp(table.decode(key, value), key, createRevision, modRevision))
      },
      prepare: (key, { value, record, createRevision, modRevision }, touch) => {
        // The cast is safe: a record attached to a change of this table was encoded by this table.
        const decoded = value === null ? undefined : ((record as T | undefined) ?? table.decode(key, value))
        const next = decoded && table.stamp(decoded, key, createRevision, modRevision)
        return () => {
          const old = table.set(key, next)
          touch.touchPrefixes?.(table.name, key)
          touch.feed?.add(table.name, key, old?.value, next?.value)
          join?.changed?.(old, next, touch.index)
          changed(old, next, touch)
        }
      },
      json: (key, value) => {
        const { schema: shape, name } = declaration
        return withoutIndexFields(shape.toJson(decodeRecord(shape, name, key, value)))
      },
    })
    return table
  }

  #onNode(key: string): readonly Row<NodeService>[] {
    return [...(this.services.bucket('node', key) ?? [])]
  }

  #checked({ key, value }: Row<HealthCheck>): readonly Row<NodeService>[] {
    const node = firstKeySegment(key)
    if (value.ServiceID === '') return this.#onNode(node)
    const row = this.services.get(serviceKey(node, value.ServiceID))
    return row ? [row] : []
  }

  /**
   * Returns the highest ModifyIndex of an instance and its node. For the health lists, the instance's checks are
   * included too.
   */
  #lastChange(row: Row<NodeService>, list: string): number {
    const node = firstKeySegment(row.key)
    const shown = [row.revision + this.base]
    if (WITH_NODE.includes(list)) shown.push(this.nodes.get(node)?.value.ModifyIndex ?? 0)
    if (WITH_CHECKS.includes(list)) {
      shown.push(this.checks.slotIndex(`checks.node:${node}`))
      for (const { ModifyIndex } of this.instance(row)?.Checks ?? []) shown.push(ModifyIndex)
    }
    return shown.reduce((highest, index) => Math.max(highest, index))
  }

  /** Adds one record during a load. Call settle() after the last record. @throws STATE_RECORD_CORRUPT */
  load(record: StoredRecord): void {
    if (this.tombstones.take(record.key, record.modRevision) || this.guards.take(record.key, record.modRevision)) return
    const { applier, key } = this.#find(record.key)
    applier?.load(key, record)
  }

  /** Validates that a record can be loaded. @throws STATE_RECORD_CORRUPT */
  check(storedKey: string, value: Uint8Array): void {
    const { applier, key } = this.#find(storedKey)
    applier?.prepare(key, { key: storedKey, value, createRevision: 1, modRevision: 1 }, { index: 1, revision: 1 })
  }

  /** Returns a stored record in its API form, or undefined if it belongs to no table. @throws STATE_RECORD_CORRUPT */
  json(storedKey: string, value: Uint8Array): Json | undefined {
    const { applier, key } = this.#find(storedKey)
    return applier?.json(key, value)
  }

  #find(storedKey: string): { applier: Applier | undefined; key: string } {
    const slash = storedKey.indexOf('/')
    return { applier: this.#appliers.get(storedKey.slice(0, slash)), key: copyStringSuffix(storedKey, slash + 1) }
  }

  /** Computes the derived service data after the last record of a load. */
  settle(): void {
    this.federatedServiceLog.startAt(this.federatedServices.allTopic().index())
    for (const { key, revision } of this.nodes.rows) {
      if (this.services.bucket('node', key)) this.services.touchAll({ index: revision + this.base, revision })
    }
    for (const row of this.services.rows) this.names.markDirty(undefined, row)
    // The index at which the list of service names last changed is not stored, so use the last change to any instance
    // as an upper bound.
    this.names.update(this.services.allTopic().index())
    this.names.raise(this.services.allTopic().index())
  }

  /** Decodes one change and returns a function that applies it. @throws STATE_RECORD_CORRUPT */
  prepare(change: KeyChange, touch: ChangeTracker): (() => void) | undefined {
    const { key: stored, modRevision } = change
    if (stored.startsWith(STORE_META_PREFIX)) {
      return () => void (this.tombstones.take(stored, modRevision) || this.guards.take(stored, modRevision))
    }
    const { applier, key } = this.#find(stored)
    return applier?.prepare(key, change, touch)
  }

  /** Updates the list of services after the last change of a batch. */
  finish(touch: ChangeTracker): void {
    if (this.names.update(touch.index)) touch.touched?.add(SERVICE_NAMES_TOPIC)
  }

  /** Returns the watch topic of all KV entries whose keys begin with `prefix`. */
  kvPrefixTopic(prefix: string): WatchTopic {
    const slot = tombstoneSlotForKvPrefix(prefix)
    return {
      id: prefixTopicId(this.kv.name, prefix),
      index: () => {
        let revision = this.tombstones.revisionOf(slot)
        this.kv.rows.visit(toUtf8SortKey(prefix), (row) => {
          revision = Math.max(revision, row.revision)
          return true
        })
        return revision === 0 ? 0 : revision + this.base
      },
    }
  }

  /** Returns the checks that apply to an instance: the node-level checks, then the service checks. */
  checksOf(node: string, serviceId: string): readonly HealthCheck[] {
    const ofNode = rowValues(this.checks.bucket('instance', checksByInstanceKey(node, '')))
    if (serviceId === '') return ofNode
    const own = rowValues(this.checks.bucket('instance', checksByInstanceKey(node, serviceId)))
    return ofNode.length === 0 ? own : ofNode.concat(own)
  }

  /**
   * Returns an instance with its node and checks. The result is memoized until the instance, the node or a check
   * changes.
   */
  instance(row: Row<NodeService>): CheckServiceNode | undefined {
    // Flush first, so that a write's tentative changes invalidate the memoized instances.
    this.nodes.flushTentative()
    this.checks.flushTentative()
    if (row.instance) return row.instance
    const nodeKey = firstKeySegment(row.key)
    const node = this.nodes.get(nodeKey)?.value
    if (node === undefined) return undefined
    const checks = this.checksOf(nodeKey, row.value.ID)
    // Use null for an instance without checks, because Consul's servers send null rather than an empty list.
    const Checks = checks.length === 0 ? null : Object.freeze(checks)
    row.instance = Object.freeze({ Node: node, Service: row.value, Checks })
    return row.instance
  }
}

/**
 * The data source of the read accessors: the tables, and a `see` callback that records each watch topic that the read
 * depends on. The read's index and watch are computed from those topics.
 */
export interface ReadSource {
  /** Returns the current tables. @throws STATE_TRANSACTION_OVER */
  tables(): Tables
  see(topic: WatchTopic): void
  /**
   * True while a write has uncommitted changes in the tables. Derived data, such as the list of service names, does not
   * include those changes.
   */
  readonly trying: boolean
}
