/**
 * The catalog of one peer, for reads with `PeerName`. It has what the peer exports, and nothing of this datacenter.
 */
import { allowAllAuthorizer, compileAuthorizer } from '#acl'
import { foldCase } from '#base'
import { type CheckServiceNode, type HealthCheck, type ImportedService, type QueryMeta, QuerySource } from '#codec'
import type { ReadTx, ServiceInstance } from '#state'
import { defineReadOperation, type ReadOperation, type ReadOperationArgs } from '../operation.ts'
import type { TokenAgnosticPermissions } from '../permissions.ts'
import { virtualIpOfImport } from './import-virtual-ips.ts'

/** The readers that this datacenter's catalog and a peer's have in common. */
export interface CatalogView extends Pick<ReadTx, 'nodes' | 'instances' | 'allInstances'> {
  readonly services: Pick<ReadTx['services'], 'all' | 'named' | 'connectFor' | 'ofNode' | 'names'>
  readonly checks: Pick<ReadTx['checks'], 'ofService' | 'ofNode' | 'inState'>
}

const GATEWAYS_SUFFIX = '-sidecar-proxy'
const NO_ACCESS = compileAuthorizer([], { defaultPolicy: 'deny' })

const flattened = (instances: readonly CheckServiceNode[]): readonly ServiceInstance[] =>
  instances.flatMap(({ Node: node, Service: service }) => (node && service ? { node, service } : []))

const checksOf = (instances: readonly CheckServiceNode[]): readonly HealthCheck[] =>
  instances.flatMap(({ Checks }) => Checks ?? [])

/** Returns a peer's catalog, which is empty for an unknown peer, or this datacenter's if `peer` is empty. */
export function catalogOf(tx: ReadTx, peer: string): CatalogView {
  if (peer === '') return tx
  const gatewaysOf = (imported: ImportedService | undefined): readonly CheckServiceNode[] => {
    const Address = imported && virtualIpOfImport(tx, peer, imported.Name)?.Address
    return (imported?.Gateways ?? []).map((each) => {
      if (!Address || !each.Service) return each
      const TaggedAddresses = {
        ...each.Service.TaggedAddresses,
        'consul-virtual': { Address, Port: each.Service.Port },
      }
      return { ...each, Service: { ...each.Service, TaggedAddresses } }
    })
  }
  const instances: CatalogView['instances'] = (name, options) => {
    const imported = tx.importedServices.get(peer, name)
    if (options?.connect) return gatewaysOf(imported)
    if (imported || !name.endsWith(GATEWAYS_SUFFIX)) return imported?.Instances ?? []
    return gatewaysOf(tx.importedServices.get(peer, name.slice(0, -GATEWAYS_SUFFIX.length)))
  }
  let all: readonly CheckServiceNode[] | undefined
  const allInstances = () =>
    (all ??= tx.importedServices.ofPeer(peer).flatMap((each) => [...(each.Instances ?? []), ...gatewaysOf(each)]))
  let byNode: ReadonlyMap<string, readonly CheckServiceNode[]> | undefined
  const groups = () => (byNode ??= Map.groupBy(allInstances(), ({ Node }) => foldCase(Node?.Node ?? '')))
  const onNode = (name: string) => groups().get(foldCase(name)) ?? []
  const nodes = () => [...groups().keys()].sort().flatMap((name) => onNode(name)[0]?.Node ?? [])
  return {
    instances,
    allInstances,
    nodes: {
      all: nodes,
      get: (name) => onNode(name)[0]?.Node ?? undefined,
      byId: (id) => nodes().find(({ ID }) => ID === id),
    },
    services: {
      all: () => flattened(allInstances()),
      named: (name) => flattened(instances(name)),
      connectFor: (name) => flattened(instances(name, { connect: true })),
      ofNode: (name) => onNode(name).flatMap(({ Service }) => Service ?? []),
      names() {
        const byName = Map.groupBy(flattened(allInstances()), ({ service }) => service.Service)
        return new Map(
          [...byName].map(([name, own]) => [name, [...new Set(own.flatMap(({ service }) => service.Tags ?? []))]]),
        )
      },
    },
    checks: {
      ofService: (name) => checksOf(instances(name)),
      ofNode: (name) => checksOf(onNode(name)),
      inState: (state) => checksOf(allInstances()).filter(({ Status }) => state === 'any' || Status === state),
    },
  }
}

/** ACL rules name only this datacenter's services and nodes, so a token reads all imports or none, as in Consul. */
export const canReadImports = ({ allows }: TokenAgnosticPermissions): boolean =>
  allows.serviceWriteAny() || (allows.serviceReadAll() && allows.nodeReadAll())

/** Returns the permissions with which a token filters the catalog of `peer`. */
export const permissionsIn = (peer: string, permissions: TokenAgnosticPermissions): TokenAgnosticPermissions =>
  peer === '' ? permissions : { allows: canReadImports(permissions) ? allowAllAuthorizer : NO_ACCESS }

/** Declares a read of `catalogOf(tx, PeerName)`. For a peer, it applies the ACL rule of imports, and ignores `?near`. */
export function defineCatalogRead<A extends ReadOperationArgs & { readonly PeerName: string }, R extends QueryMeta>(
  operation: Omit<ReadOperation<A, R>, 'access'> & Required<Pick<ReadOperation<A, R>, 'filter'>>,
): ReadOperation<A, R> {
  const { filter, reach, select } = operation
  const peerOf = (args: object) => ('PeerName' in args ? String(args.PeerName) : '')
  return defineReadOperation<A, R>({
    ...operation,
    filter: (reply, permissions, args) => filter(reply, permissionsIn(peerOf(args), permissions), args),
    reach(args, permissions) {
      if (peerOf(args) === '') return reach?.(args, permissions) ?? 'all'
      return canReadImports(permissions) ? 'all' : 'none'
    },
    ...(select && {
      select(reply, args, context) {
        if (peerOf(args) === '') return select(reply, args, context)
        const permissions = permissionsIn(peerOf(args), context.permissions)
        return select(reply, { ...args, Source: QuerySource.of() }, { ...context, permissions })
      },
    }),
  })
}
