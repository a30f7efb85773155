/**
 * Manually assigned virtual IPs, such as Kubernetes cluster IPs, which clients can also use to dial a service.
 */
import { isIPv4 } from 'node:net'
import { foldCase } from '#base'
import { AssignServiceManualVIPsRequest, AssignServiceManualVIPsResponse } from '#codec'
import type { WriteTx } from '#state'
import { endpointError } from '../errors.ts'
import { defineWriteOperation } from '../operation.ts'

/** Maximum manual virtual IPs per service. A service has one for each network that it is called from. */
const MAX_ADDRESSES = 64

/** Assigns virtual IPs to a service, removing them from any service that had them before. */
export const assignManualServiceVips = defineWriteOperation({
  name: 'Internal.AssignManualServiceVIPs',
  args: AssignServiceManualVIPsRequest,
  reply: AssignServiceManualVIPsResponse,
  scope: 'datacenter',
  authorize: (_, permissions) => permissions.need(permissions.allows.meshWrite(), 'mesh:write'),
  async run({ state }, { Service, ManualVIPs }) {
    const given = [...new Set(ManualVIPs)]
    if (given.length > MAX_ADDRESSES) {
      const text = `Cannot assign ${given.length} virtual IPs to service "${Service}": the limit is ${MAX_ADDRESSES}`
      throw endpointError('INVALID_REQUEST', { text })
    }
    // Consul's error text does not include the address.
    if (!given.every(isIPv4)) throw endpointError('INVALID_REQUEST', { text: '"<nil>" is not a valid IPv4 address' })
    return (await state.write((tx) => assign(tx, Service, given))).value
  },
})

function assign(tx: WriteTx, service: string, given: readonly string[]): AssignServiceManualVIPsResponse {
  const own = tx.virtualAddresses.get(service)
  if (own === undefined) return AssignServiceManualVIPsResponse.of({ Found: false })
  const others = tx.virtualAddresses.all().filter((one) => foldCase(one.Service) !== foldCase(service))
  const losing = others.filter(({ Manual }) => Manual?.some((address) => given.includes(address)))
  for (const one of losing) {
    tx.putVirtualAddress({ ...one, Manual: one.Manual?.filter((address) => !given.includes(address)) ?? null })
  }
  tx.putVirtualAddress({ ...own, Manual: given })
  const names = losing.map(({ Service: Name }) => ({ ServiceName: { Name }, Peer: '' }))
  return AssignServiceManualVIPsResponse.of({ Found: true, UnassignedFrom: names.length === 0 ? null : names })
}
