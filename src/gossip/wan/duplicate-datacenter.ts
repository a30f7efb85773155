/**
 * Detects two datacenters with the same name: finds WAN members that claim to be in this datacenter but are not in the
 * local LAN pool.
 */
import type { Member } from '../api.ts'
import { splitWanName } from './wan-route.ts'

export function findDuplicateDatacenterServers(
  wan: readonly Member[],
  lan: readonly Member[],
  datacenter: string,
): readonly Member[] {
  const local = new Map(lan.map((member) => [member.name, member]))
  return wan.filter((member) => {
    const name = splitWanName(member.name)
    if (name?.datacenter !== datacenter || member.status !== 'alive') return false
    const twin = local.get(name.node)
    return twin === undefined || (twin.tags['id'] ?? '') !== (member.tags['id'] ?? '')
  })
}
