/**
 * AutoEncrypt.Sign: issues the TLS certificate that a client agent uses for RPC to its servers, along with the CA roots
 * to trust.
 *
 * Only client agents get a certificate, and only for a node name that the request's token has write permission on.
 *
 * Source: docs/protocol/federation.md §12; Consul's documentation of `auto_encrypt`.
 */
import { parseCsrIdentity } from '#ca'
import { CASignRequest, SignedResponse } from '#codec'
import { endpointError } from '../errors.ts'
import { requireTrustedTokens } from '../freshness.ts'
import { defineCallOperation } from '../operation.ts'
import { readCARoots, requireCA } from './connect-ca.ts'

export const sign = defineCallOperation({
  name: 'AutoEncrypt.Sign',
  args: CASignRequest,
  reply: SignedResponse,
  scope: 'here',
  isMovable: true,
  hasExternalEffects: true,
  authorize({ CSR }, permissions) {
    const { id } = parseCsrIdentity(CSR)
    if (id.kind !== 'agent') {
      const text = 'Cannot sign CSR: auto_encrypt issues certificates only to client agents'
      throw endpointError('INVALID_REQUEST', { text })
    }
    permissions.need(permissions.allows.nodeWrite(id.node), 'node:write', id.node)
  },
  async run(context, { CSR, Datacenter }) {
    const { datacenter, ports, state } = context
    if (!ports.autoEncrypt) throw endpointError('AUTO_ENCRYPT_DISABLED', {})
    if (Datacenter !== '' && Datacenter.toLowerCase() !== datacenter) {
      const text = `Cannot sign CSR for an agent in datacenter "${Datacenter}": this server is in datacenter "${datacenter}"`
      throw endpointError('INVALID_REQUEST', { text })
    }
    requireTrustedTokens(context.acl, ports)
    const IssuedCert = await requireCA(context).sign(CSR)
    return SignedResponse.of({
      IssuedCert,
      ConnectCARoots: state.read(readCARoots).value,
      ManualCARoots: ports.autoEncrypt.manualRoots(),
      VerifyServerHostname: ports.autoEncrypt.verifyServerHostname(),
    })
  },
})
