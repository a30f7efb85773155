/**
 * All tables of a datacenter, and what a change in one means for what is read through another.
 *
 * An instance is read with its node and its checks, so a change of these touches its lists. Applying is one pass over
 * a batch; who waits is told afterwards, from the topics that were collected.
 */
import type {
  ACLAuthMethod,
  ACLBindingRule,
  ACLPolicy,
  ACLRole,
  ACLToken,
  AutopilotConfig,
  CheckServiceNode,
  ConfigEntry,
  CopyingTerm,
  DataSet,
  DirEntry,
  FederationState,
  FollowedPrimary,
  HealthCheck,
  Json,
  Node,
  NodeCoordinate,
  NodeService,
  PreparedQuery,
  Session,
  VirtualAddress,
} from '#codec'
import { type Change, META_PREFIX, type StoredRecord } from '#store'
import {
  type ACLBootstrap,
  aclAuthMethodsTable,
  aclBindingRulesTable,
  aclMetaTable,
  aclPoliciesTable,
  aclRolesTable,
  aclTokensTable,
} from './acl-declarations.ts'
import { caAuthorityTable, caRootsTable, type StoredAuthority, type StoredRoots } from './ca-declarations.ts'
import {
  checksTable,
  coordinatesTable,
  instanceKey,
  nodesTable,
  serviceKey,
  servicesTable,
  virtualAddressesTable,
} from './catalog-declarations.ts'
import { configEntriesTable } from './config-entry-declarations.ts'
import { firstPart, orderOf, restOf } from './keys.ts'
import { kvPrefixSlot, kvTable } from './kv-declarations.ts'
import {
  autopilotTable,
  copyingTermTable,
  dataSetTable,
  federationStatesTable,
  followedPrimaryTable,
} from './operator-declarations.ts'
import { preparedQueriesTable } from './prepared-query-declarations.ts'
import { decodeRecord, withoutIndexes } from './records.ts'
import { NAMES_TOPIC, ServiceNames } from './service-names.ts'
import {
  type LockDelay,
  lockDelaysTable,
  type SessionRenewal,
  sessionRenewalsTable,
  sessionsTable,
} from './session-declarations.ts'
import { Slots } from './slots.ts'
import { type Row, Table, type TableDeclaration, type Touch, values } from './table.ts'
import { prefixTopicId, type Topic } from './watches.ts'

/** The indexes whose lists show an instance with its node, and those whose lists show it with its checks too. */
const WITH_NODE = ['name', 'kind', 'connect', 'health', 'connectHealth']
const WITH_CHECKS = ['health', 'connectHealth']

/** Applies changes to a table, whatever the type of its records. */
interface Applier {
  load(key: string, record: StoredRecord): void
  prepare(key: string, change: Change, touch: Touch): () => void
  /** Returns a record as the API shows it. */
  json(key: string, value: Uint8Array): Json
}

/** The service instances that show a record, and the lists in which they do. */
interface Join<T> {
  affected(row: Row<T>): readonly Row<NodeService>[]
  readonly lists: readonly string[]
  changed?(old: Row<T> | undefined, next: Row<T> | undefined): void
  /** See TableOptions. */
  lastChange?(row: Row<T>, list: string): number
}

/** All tables of one datacenter. Changes are applied to them in place; loading anew makes a new object. */
export class Tables {
  /** Added to a revision to make an index. */
  readonly base: number
  readonly left = new Slots('left')
  readonly guards = new Slots('guard')
  readonly nodes: Table<Node>
  readonly services: Table<NodeService>
  readonly checks: Table<HealthCheck>
  readonly kv: Table<DirEntry>
  readonly coordinates: Table<NodeCoordinate>
  readonly federationStates: Table<FederationState>
  readonly aclTokens: Table<ACLToken>
  readonly aclPolicies: Table<ACLPolicy>
  readonly aclRoles: Table<ACLRole>
  readonly aclAuthMethods: Table<ACLAuthMethod>
  readonly aclBindingRules: Table<ACLBindingRule>
  readonly aclMeta: Table<ACLBootstrap>
  readonly configEntries: Table<ConfigEntry>
  readonly caRoots: Table<StoredRoots>
  readonly caAuthority: Table<StoredAuthority>
  readonly autopilot: Table<AutopilotConfig>
  readonly followedPrimary: Table<FollowedPrimary>
  readonly copyingTerm: Table<CopyingTerm>
  readonly dataSet: Table<DataSet>
  readonly sessions: Table<Session>
  readonly sessionRenewals: Table<SessionRenewal>
  readonly lockDelays: Table<LockDelay>
  readonly preparedQueries: Table<PreparedQuery>
  readonly virtualAddresses: Table<VirtualAddress>
  readonly names: ServiceNames
  readonly #appliers = new Map<string, Applier>()

  constructor(base: number) {
    this.base = base
    this.services = this.#add(servicesTable, {
      affected: (row) => [row],
      lists: [],
      changed: (old, next) => this.names.suspect(old, next),
      lastChange: (row, list) => this.#lastChange(row, list),
    })
    this.nodes = this.#add(nodesTable, { affected: ({ key }) => this.#onNode(key), lists: WITH_NODE })
    this.checks = this.#add(checksTable, { affected: (row) => this.#checked(row), lists: WITH_CHECKS })
    this.kv = this.#add(kvTable)
    this.coordinates = this.#add(coordinatesTable)
    this.federationStates = this.#add(federationStatesTable)
    this.aclTokens = this.#add(aclTokensTable)
    this.aclPolicies = this.#add(aclPoliciesTable)
    this.aclRoles = this.#add(aclRolesTable)
    this.aclAuthMethods = this.#add(aclAuthMethodsTable)
    this.aclBindingRules = this.#add(aclBindingRulesTable)
    this.aclMeta = this.#add(aclMetaTable)
    this.configEntries = this.#add(configEntriesTable)
    this.caRoots = this.#add(caRootsTable)
    this.caAuthority = this.#add(caAuthorityTable)
    this.autopilot = this.#add(autopilotTable)
    this.followedPrimary = this.#add(followedPrimaryTable)
    this.copyingTerm = this.#add(copyingTermTable)
    this.dataSet = this.#add(dataSetTable)
    this.sessions = this.#add(sessionsTable)
    this.sessionRenewals = this.#add(sessionRenewalsTable)
    this.lockDelays = this.#add(lockDelaysTable)
    this.preparedQueries = this.#add(preparedQueriesTable)
    this.virtualAddresses = this.#add(virtualAddressesTable)
    this.names = new ServiceNames(this.services)
  }

  #add<T extends object>(declaration: TableDeclaration<T>, join?: Join<T>): Table<T> {
    const forget = (row: Row<T>) => {
      for (const shown of join?.affected(row) ?? []) shown.instance = undefined
    }
    const table = new Table(declaration, {
      slots: this.left,
      base: this.base,
      onSet: join && forget,
      lastChange: join?.lastChange,
    })
    const touchJoined = (row: Row<T>, touch: Touch) => {
      if (join === undefined || join.lists.length === 0) return
      const affected = join.affected(row)
      for (const instance of affected) this.services.touchLists(instance, touch, join.lists)
      if (join.lists === WITH_NODE && affected.length > 0) this.services.touchAll(touch)
    }
    const changed = (old: Row<T> | undefined, next: Row<T> | undefined, touch: Touch) => {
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
        // What comes with a change of this table was encoded by it.
        const decoded = value === null ? undefined : ((record as T | undefined) ?? table.decode(key, value))
        const next = decoded && table.stamp(decoded, key, createRevision, modRevision)
        return () => {
          const old = table.set(key, next)
          touch.touchPrefixes?.(table.name, key)
          join?.changed?.(old, next)
          changed(old, next, touch)
        }
      },
      json: (key, value) => {
        const { shape, name } = declaration
        return withoutIndexes(shape.toJson(decodeRecord(shape, name, key, value)))
      },
    })
    return table
  }

  #onNode(key: string): readonly Row<NodeService>[] {
    return [...(this.services.bucket('node', key) ?? [])]
  }

  #checked({ key, value }: Row<HealthCheck>): readonly Row<NodeService>[] {
    const node = firstPart(key)
    if (value.ServiceID === '') return this.#onNode(node)
    const row = this.services.get(serviceKey(node, value.ServiceID))
    return row ? [row] : []
  }

  /** The highest index of what a list shows of an instance: of itself, its node and, in some, its checks. */
  #lastChange(row: Row<NodeService>, list: string): number {
    const node = firstPart(row.key)
    const shown = [row.revision + this.base]
    if (WITH_NODE.includes(list)) shown.push(this.nodes.get(node)?.value.ModifyIndex ?? 0)
    if (WITH_CHECKS.includes(list)) {
      shown.push(this.checks.slotIndex(`checks.node:${node}`))
      for (const { ModifyIndex } of this.instance(row)?.Checks ?? []) shown.push(ModifyIndex)
    }
    return shown.reduce((highest, index) => Math.max(highest, index))
  }

  /** Takes in one record of a load; settle() ends it. @throws STATE_RECORD_CORRUPT */
  load(record: StoredRecord): void {
    if (this.left.take(record.key, record.modRevision) || this.guards.take(record.key, record.modRevision)) return
    const { applier, key } = this.#find(record.key)
    applier?.load(key, record)
  }

  /** Whether a record could be taken in. @throws STATE_RECORD_CORRUPT */
  check(storedKey: string, value: Uint8Array): void {
    const { applier, key } = this.#find(storedKey)
    applier?.prepare(key, { key: storedKey, value, createRevision: 1, modRevision: 1 }, { index: 1, revision: 1 })
  }

  /** A stored record as the API shows it; undefined for what is in none of the tables. @throws STATE_RECORD_CORRUPT */
  json(storedKey: string, value: Uint8Array): Json | undefined {
    const { applier, key } = this.#find(storedKey)
    return applier?.json(key, value)
  }

  #find(storedKey: string): { applier: Applier | undefined; key: string } {
    const slash = storedKey.indexOf('/')
    return { applier: this.#appliers.get(storedKey.slice(0, slash)), key: restOf(storedKey, slash + 1) }
  }

  /** Finds out what is known of all services, after the last record was loaded. */
  settle(): void {
    for (const { key, revision } of this.nodes.rows) {
      if (this.services.bucket('node', key)) this.services.touchAll({ index: revision + this.base, revision })
    }
    for (const row of this.services.rows) this.names.suspect(undefined, row)
    // No later than the last change of any instance; when the list itself changed last is not stored.
    this.names.update(this.services.allTopic().index())
    this.names.raise(this.services.allTopic().index())
  }

  /** Decodes one change; what is returned applies it. @throws STATE_RECORD_CORRUPT */
  prepare(change: Change, touch: Touch): (() => void) | undefined {
    const { key: stored, modRevision } = change
    if (stored.startsWith(META_PREFIX)) {
      return () => void (this.left.take(stored, modRevision) || this.guards.take(stored, modRevision))
    }
    const { applier, key } = this.#find(stored)
    return applier?.prepare(key, change, touch)
  }

  /** Updates the list of services after the last change of a batch. */
  finish(touch: Touch): void {
    if (this.names.update(touch.index)) touch.touched?.add(NAMES_TOPIC)
  }

  /** The topic of all entries whose keys begin with `prefix`. */
  kvPrefixTopic(prefix: string): Topic {
    const slot = kvPrefixSlot(prefix)
    return {
      id: prefixTopicId(this.kv.name, prefix),
      index: () => {
        let revision = this.left.revisionOf(slot)
        this.kv.rows.visit(orderOf(prefix), (row) => {
          revision = Math.max(revision, row.revision)
          return true
        })
        return revision === 0 ? 0 : revision + this.base
      },
    }
  }

  /** The checks of an instance: its node's, then its own. */
  checksOf(node: string, serviceId: string): readonly HealthCheck[] {
    const ofNode = values(this.checks.bucket('instance', instanceKey(node, '')))
    if (serviceId === '') return ofNode
    const own = values(this.checks.bucket('instance', instanceKey(node, serviceId)))
    return ofNode.length === 0 ? own : ofNode.concat(own)
  }

  /** An instance with its node and its checks; the same object until one of them changes. */
  instance(row: Row<NodeService>): CheckServiceNode | undefined {
    // With them, what a write tries out reaches the instances that show it.
    this.nodes.listTried()
    this.checks.listTried()
    if (row.instance) return row.instance
    const nodeKey = firstPart(row.key)
    const node = this.nodes.get(nodeKey)?.value
    if (node === undefined) return undefined
    const checks = this.checksOf(nodeKey, row.value.ID)
    // null where there are none, as Consul's servers send it.
    const Checks = checks.length === 0 ? null : Object.freeze(checks)
    row.instance = Object.freeze({ Node: node, Service: row.value, Checks })
    return row.instance
  }
}

/** Where accessors read: the tables, and `see`, which notes every topic for the reading's index and watch. */
export interface ReadSource {
  /** The tables of this moment. @throws STATE_TRANSACTION_OVER */
  tables(): Tables
  see(topic: Topic): void
  /** A write is trying changes out: what is kept beside the tables does not show them. */
  readonly trying: boolean
}
