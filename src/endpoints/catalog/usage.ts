/**
 * Operator.Usage: counts the nodes, services and instances of a datacenter.
 */
import { OperatorUsageRequest, ServiceUsage, Usage } from '#codec'
import type { ReadTx } from '#state'
import { defineCallOperation } from '../operation.ts'

/** The mesh instance kinds. Each is reported even if its count is zero. */
const MESH_KINDS = ['api-gateway', 'connect-proxy', 'ingress-gateway', 'mesh-gateway', 'terminating-gateway']
const CONNECT_NATIVE_KIND = 'connect-native'
/** The catalog service under which servers are registered. It is not billable. */
const SERVER_SERVICE_NAME = 'consul'

export const usage = defineCallOperation({
  name: 'Operator.Usage',
  args: OperatorUsageRequest,
  reply: Usage,
  scope: 'datacenter',
  authorize: (_, permissions) => permissions.need(permissions.allows.operatorRead(), 'operator:read'),
  run: async ({ state, datacenter }) =>
    Usage.of({ Usage: { [datacenter]: state.read(countCatalogUsage).value }, Index: state.index, KnownLeader: true }),
})

/** Counts a datacenter's nodes, services and instances. */
export function countCatalogUsage(tx: ReadTx): ServiceUsage {
  const instances = tx.services.records()
  const mesh = new Map([CONNECT_NATIVE_KIND, ...MESH_KINDS].map((kind) => [kind, 0]))
  let billable = 0
  for (const { Kind, Service, Connect } of instances) {
    const kind = Connect.Native ? CONNECT_NATIVE_KIND : Kind
    if (kind !== '') mesh.set(kind, (mesh.get(kind) ?? 0) + 1)
    if (Kind === '' && Service !== SERVER_SERVICE_NAME) billable++
  }
  return ServiceUsage.of({
    Services: new Set(instances.map(({ Service }) => Service)).size,
    ServiceInstances: instances.length,
    ConnectServiceInstances: Object.fromEntries(mesh),
    BillableServiceInstances: billable,
    Nodes: tx.nodes.all().length,
  })
}
