/**
 * The RPC operations that generate a token and delete a peering. No member credential may call them, and an invited
 * datacenter may not forward them.
 */
import { credentialHash, isLoopback, parseHostPort, uuid } from '#base'
import {
  Peering,
  PeeringDeleteReply,
  PeeringRequest,
  PeeringSecrets,
  PeeringWriteReply,
  PeeringWriteRequest,
} from '#codec'
import {
  type AnyOperation,
  DELETED_PEERING_MARKER,
  defineWriteOperation,
  peeringServerAddresses,
  peersThroughMeshGateways,
  readIgnoredGatewayModes,
} from '#endpoints'
import { peeringServerSni } from '#mesh'
import type { ReadTx } from '#state'
import { peeringError } from './errors.ts'
import { establishPeering } from './establish.ts'
import {
  checkRequest,
  continuedPeering,
  inheritanceWarnings,
  notPossible,
  requirePeeringWrite,
} from './preconditions.ts'
import { areServerAddresses, formatPeeringToken, MAX_SERVER_ADDRESSES } from './token.ts'

const describeMissingAddresses = (tx: ReadTx) =>
  peersThroughMeshGateways(tx)
    ? 'the mesh entry has PeerThroughMeshGateways, but no mesh gateway is registered. Start one, or give ServerExternalAddresses'
    : 'no server is in the catalog yet. Try again, or give ServerExternalAddresses'

const OPEN_RPC_PORT =
  'the peer would dial the server port, which also serves RPC without a client certificate. Set tls.internal_rpc.verify_incoming, or PeerThroughMeshGateways in the mesh entry'

/** Whether a peer that dials these addresses needs network access to the server port. */
const exposesServerPort = (tx: ReadTx, addresses: readonly string[]) =>
  !peersThroughMeshGateways(tx) && !addresses.every((address) => isLoopback(parseHostPort(address)?.host ?? ''))

/** Issues a token, which replaces the peering's unused one. An open stream continues until the token is used. */
export const generatePeeringToken = defineWriteOperation({
  name: 'Hanse.PeeringGenerateToken',
  args: PeeringWriteRequest,
  reply: PeeringWriteReply,
  scope: 'datacenter',
  authorize: (_, permissions) => requirePeeringWrite(permissions),
  async run(context, request) {
    const { state, random, datacenter } = context
    const { PeerName: Name, Meta } = request
    const trustDomain = checkRequest(context, request)
    const manual = request.ServerExternalAddresses?.length ? request.ServerExternalAddresses : null
    if (manual && !areServerAddresses(manual)) {
      const text = `ServerExternalAddresses may have ${MAX_SERVER_ADDRESSES} addresses, each of the form host:port`
      throw peeringError('PEERING_INVALID', { text })
    }
    const [newId, EstablishmentSecret] = [uuid(random), uuid(random)]
    const { value } = await state.write((tx) => {
      const ServerAddresses = peeringServerAddresses(tx)
      if (!manual && ServerAddresses.length === 0) throw notPossible(Name, describeMissingAddresses(tx))
      if (!manual && !context.ports.verifiesIncoming?.() && exposesServerPort(tx, ServerAddresses))
        throw notPossible(Name, OPEN_RPC_PORT)
      const known = continuedPeering(tx, Name, 'acceptor')
      const peering = { ...(known ?? Peering.of({ ID: newId, Name })), Meta }
      const secrets = tx.peerings.secretsOf(peering.ID) ?? PeeringSecrets.of({ PeeringID: peering.ID })
      tx.putPeering(peering)
      tx.putPeeringSecrets({
        ...secrets,
        EstablishmentHash: credentialHash(EstablishmentSecret),
        PendingStreamHash: '',
      })
      const PeeringToken = formatPeeringToken({
        CA: (tx.caRoots()?.Roots ?? []).map(({ RootCert }) => RootCert),
        ManualServerAddresses: manual,
        ServerAddresses,
        ServerName: peeringServerSni(trustDomain, datacenter),
        PeerID: peering.ID,
        EstablishmentSecret,
        Remote: { Partition: '', Datacenter: datacenter },
      })
      const Warnings = [...(known ? [] : inheritanceWarnings(tx, Name)), ...readIgnoredGatewayModes(tx, peering)]
      return PeeringWriteReply.of({ PeeringToken, Warnings })
    })
    return value
  },
})

/** Deletes a peering. The leader then tells the peer, and removes the imports. */
export const deletePeering = defineWriteOperation({
  name: 'Hanse.PeeringDelete',
  args: PeeringRequest,
  reply: PeeringDeleteReply,
  scope: 'datacenter',
  authorize: (_, permissions) => requirePeeringWrite(permissions),
  async run({ state }, { PeerName }) {
    const { value: Deleted } = await state.write((tx) => {
      const peering = tx.peerings.get(PeerName)
      if (peering) tx.putTrustSecret(DELETED_PEERING_MARKER, 'true')
      return peering !== undefined && tx.deletePeering(peering)
    })
    return PeeringDeleteReply.of({ Deleted })
  },
})

/** The operations that a server registers. */
export const PEERING_OPERATIONS: readonly AnyOperation[] = [generatePeeringToken, establishPeering, deletePeering]
