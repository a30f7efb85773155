/**
 * Lists the local mesh gateways, for federation states and proxy configs.
 */
import type { CheckServiceNode } from '#codec'
import type { ReadTx } from '#state'

/** The mesh gateways in this datacenter's catalog, in a stable order. */
export function listLocalMeshGateways(tx: ReadTx): readonly CheckServiceNode[] {
  return tx.services
    .ofKind('mesh-gateway')
    .map(({ node, service }) => ({
      Node: node,
      Service: service,
      Checks: tx.checks.forInstance(node.Node, service.ID),
    }))
    .sort((a, b) => (`${a.Node.Node}/${a.Service.ID}` < `${b.Node.Node}/${b.Service.ID}` ? -1 : 1))
}
