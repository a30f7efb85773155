/**
 * Registers a fleet's gateways in the catalog. No process listens on their addresses.
 */
import { INSTANCE_ROUTING_META } from '#mesh'
import type { Datacenter } from '../datacenter.ts'

export const GATEWAY_KINDS = ['mesh-gateway', 'terminating-gateway', 'ingress-gateway']
export const GATEWAY_NODE = 'gateways'

/** Registers the instance `KIND-NUMBER` of the gateway that has the name of its kind. */
export async function registerGateway({ name, client }: Datacenter, Kind: string, number: number, Status = 'passing') {
  const [ID, host] = [`${Kind}-${number}`, `${name.slice(-1)}${GATEWAY_KINDS.indexOf(Kind)}${number}`]
  // The other datacenter's servers probe this address.
  const forMesh = { Meta: INSTANCE_ROUTING_META, TaggedAddresses: { wan: { Address: `127.0.113.${host}`, Port: 1 } } }
  const Service = {
    Kind,
    ID,
    Service: Kind,
    Address: `10.9.0.${host}`,
    Port: 8443,
    ...(Kind === 'mesh-gateway' && forMesh),
  }
  const Check = { CheckID: ID, Name: 'ready', ServiceID: ID, Status }
  await client.expect('PUT', '/v1/catalog/register', {
    body: { Node: GATEWAY_NODE, Address: '10.9.0.1', Service, Check },
  })
}
