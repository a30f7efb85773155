/**
 * What generating a token and establishing a peering both check first.
 */
import { trustDomainForClusterId } from '#ca'
import type { Peering, PeeringWriteRequest } from '#codec'
import { type AclPermissions, type CallContext, configEntrySourceForReads, exportPatternsOf } from '#endpoints'
import { isPeerName } from '#mesh'
import type { ReadTx, WriteTx } from '#state'
import { peeringError } from './errors.ts'

const MAX_PEERINGS = 256
const META_LIMITS = { pairs: 64, key: 128, value: 512 }

export const requirePeeringWrite = (permissions: AclPermissions): void =>
  permissions.need(permissions.allows.peeringWrite(), 'peering:write')

export const notPossible = (name: string, reason: string) => peeringError('PEERING_NOT_POSSIBLE', { name, reason })

/** @returns this mesh's trust domain @throws PEERING_INVALID, PEERING_NOT_POSSIBLE */
export function checkRequest({ ports, state }: CallContext, { PeerName, Meta }: PeeringWriteRequest): string {
  if (!isPeerName(PeerName)) {
    const text = `${PeerName.slice(0, 128)} is not a valid peer name: a valid peering name must consist of lower case alphanumeric characters or '-', and must start and end with an alphanumeric character`
    throw peeringError('PEERING_INVALID', { text })
  }
  if (ports.refusesPeering) throw notPossible(PeerName, 'the server has the setting peering.enabled = false')
  // The HTTP API could neither read nor delete such a peering.
  if (PeerName === 'token' || PeerName === 'establish') throw notPossible(PeerName, 'the name is reserved')
  const { pairs, key, value } = META_LIMITS
  const meta = Object.entries(Meta ?? {})
  if (meta.length > pairs || meta.some(([name, text]) => name.length > key || text.length > value)) {
    const text = `Meta may have ${pairs} keys of ${key} characters, with values of ${value} characters`
    throw peeringError('PEERING_INVALID', { text })
  }
  const roots = ports.ca && state.read((tx) => tx.caRoots()).value
  if (!roots?.Roots?.length) throw notPossible(PeerName, 'the service mesh is disabled, or has no CA yet')
  return trustDomainForClusterId(roots.ClusterID)
}

/**
 * Returns the peering that a request continues. A terminated one is deleted, so that its successor inherits nothing.
 * @throws PEERING_NOT_POSSIBLE
 */
export function continuedPeering(tx: WriteTx, name: string, role: 'acceptor' | 'dialer'): Peering | undefined {
  const known = tx.peerings.get(name)
  if (!known && tx.peerings.all().length >= MAX_PEERINGS)
    throw notPossible(name, `this datacenter already has ${MAX_PEERINGS} peerings`)
  if (known?.IsTerminated) tx.deletePeering(known)
  if (!known || known.IsTerminated) return undefined
  const knownRole = known.PeerID === '' ? 'acceptor' : 'dialer'
  if (knownRole === role) return known
  throw notPossible(name, `this datacenter is the ${knownRole} of that peering. To change roles, delete it first`)
}

/** Intentions and exports outlive a peering, so the next peer with its name inherits them. */
export function inheritanceWarnings(tx: ReadTx, name: string): readonly string[] {
  const isAllowed = configEntrySourceForReads(tx)
    .all('service-intentions')
    .some(({ Sources }) => Sources?.some((source) => source?.Peer === name && source.Action !== 'deny'))
  const inherited = [
    ...(isAllowed ? ['intentions'] : []),
    ...(exportPatternsOf(tx, name).length > 0 ? ['exports'] : []),
  ]
  if (inherited.length === 0) return []
  return [
    `Existing ${inherited.join(' and ')} name the peer "${name}". Whichever mesh gets that name gets their access`,
  ]
}
