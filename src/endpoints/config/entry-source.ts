/**
 * Adapts state transactions to `ConfigEntrySource`, through which the mesh logic reads config entries.
 */
import { ObjectIdentityMemo } from '#base'
import type { ConfigEntry } from '#codec'
import {
  bindingEntry,
  type ConfigEntrySource,
  type EntryLayers,
  effectiveEntrySource,
  findMissingGrant,
  listedLayers,
  publishedSubsetName,
} from '#mesh'
import type { ReadTx } from '#state'
import type { OperationDependencies } from '../operation-dependencies.ts'
import { replicatingDatacenters } from './caller-datacenters.ts'
import { kubernetesPortsIn } from './kubernetes-ports.ts'
import { readServicePods } from './service-pods.ts'

const sources = new ObjectIdentityMemo<ConfigEntrySource>()

/**
 * Returns the entries that this datacenter applies: its local ones, merged with the federation's. It watches each
 * requested entry individually.
 */
export const configEntrySourceForReads = (tx: ReadTx): ConfigEntrySource =>
  sources.get([tx], () => effectiveSourceOf(tx, entryLayersOf(tx)))

/** Like `configEntrySourceForReads()`, but without this datacenter's local entries. */
export function replicatedConfigEntrySource(tx: ReadTx): ConfigEntrySource {
  return {
    get: (kind, name) => tx.federationEntries.get(kind, name),
    all: (kind) => tx.federationEntries.ofKind(kind),
  }
}

export const entryLayersOf = (tx: ReadTx): EntryLayers => ({
  replicas: replicatedConfigEntrySource(tx),
  local: tx.localEntries,
  mayPublish: (entry) => mayPublish(tx, entry),
  podsOf: (service) => readServicePods(tx, service),
})

function mayPublish(tx: ReadTx, entry: ConfigEntry): boolean {
  const trust = tx.federationTrust()
  const records = trust?.Members?.filter(({ Datacenter }) => Datacenter === tx.datacenter) ?? []
  if (records.length === 0 || trust?.Primary === tx.datacenter) return true
  const member = records.find(({ Status }) => Status === 'active')
  if (member?.JoinedBy !== 'invitation') return member !== undefined
  return findMissingGrant(tx.datacenter, member.ConfigWritePrefixes ?? [], entry) === undefined
}

/** Returns the merged entries of some layers, which may include a pending write. */
export const effectiveSourceOf = (tx: ReadTx, layers: EntryLayers): ConfigEntrySource => ({
  ...effectiveEntrySource(layers),
  isUnroutable({ service, subset, datacenter }) {
    if (datacenter === tx.datacenter || layers.local.get('service-resolver', service).length === 0) return false
    // Every datacenter gets the federation's subsets, and new-subsets.ts waits for that.
    const isShared = (entry = layers.replicas.get('service-resolver', service)) =>
      Object.hasOwn(entry?.Subsets ?? {}, subset)
    if (isShared()) return false
    const isPrimary = (tx.federationTrust()?.Primary ?? tx.datacenter) === tx.datacenter
    if (isPrimary && isShared(bindingEntry(layers, 'service-resolver', service))) return false
    const { MeshGateways, GatewayRoutes } = tx.federationStates.get(datacenter) ?? {}
    return !!MeshGateways?.length && !GatewayRoutes?.Subsets?.includes(publishedSubsetName(service, subset))
  },
})

/**
 * Returns the layers for a write. They list all entries of a kind instead of reading them by name, because each read by
 * name adds a commit precondition. Validation may touch any number of entries, and a transaction can have only a limited
 * number of preconditions. Config entry writes are serialized, so the entries stay valid until the commit.
 */
export function entryLayersForWrites(tx: ReadTx): EntryLayers {
  const layers = listedLayers(entryLayersOf(tx))
  return { ...layers, replicas: { ...layers.replicas, kubernetes: kubernetesPortsIn(tx) } }
}

/** Returns the federation's entries for a write of one of them, which no local entry may block or justify. */
export function configEntrySourceForWrites(
  tx: ReadTx,
  federation: Pick<OperationDependencies, 'consulMembers' | 'callerDatacenters'> = {},
): ConfigEntrySource {
  const support = federation.callerDatacenters?.(replicatingDatacenters(tx), 'inheritsProtocol')
  const servers = support && [
    ...support.unaware.map(({ node, datacenter }) => `server "${node}" in "${datacenter}"`),
    ...support.unheard.map((datacenter) => `the servers of "${datacenter}" (not seen yet)`),
  ]
  const replicas = { ...entryLayersForWrites(tx).replicas, serversWithoutInheritance: servers }
  // Consul knows nothing of ports, and would fail to replicate an entry that relies on their protocols.
  return federation.consulMembers?.list().length ? { ...replicas, kubernetes: undefined } : replicas
}
