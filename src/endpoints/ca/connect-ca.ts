/**
 * ConnectCA.*: the federation's CA roots, the CA configuration, and certificate signing.
 *
 * Roots are read from the state store, so they remain available while the primary is unreachable. The CA is accessed
 * through `DatacenterCA`, because signing depends on keys and time as well as on stored state.
 *
 * Source: docs/protocol/federation.md §9, docs/protocol/rpc.md §10 "ConnectCA".
 */
import { credentialHash } from '#base'
import {
  caError,
  findActiveFederationMember,
  localIssuerPolicy,
  parseCsrIdentity,
  readCAHandover,
  readCARootsForClients,
  suspendedDatacenters,
  trustDomainForClusterId,
  withSuspended,
} from '#ca'
import {
  any,
  CAConfiguration,
  CARequest,
  CARoot,
  CASignRequest,
  DCSpecificRequest,
  IndexedCARoots,
  IssuedCert,
  string,
  UNKNOWN_DATA_ORIGIN,
} from '#codec'
import type { ReadTx } from '#state'
import { endpointError } from '../errors.ts'
import { requireTrustedTokens } from '../freshness.ts'
import {
  ANY_DATACENTER,
  type CallContext,
  defineCallOperation,
  defineReadOperation,
  defineWriteOperation,
} from '../operation.ts'
import type { DatacenterCA } from '../operation-dependencies.ts'
import type { AclPermissions } from '../permissions.ts'

function requireOperatorWrite(permissions: AclPermissions): void {
  permissions.need(permissions.allows.operatorWrite(), 'operator:write')
}

/** Returns this datacenter's CA. @throws CONNECT_DISABLED */
export function requireCA({ ports }: CallContext): DatacenterCA {
  if (!ports.ca) throw endpointError('CONNECT_DISABLED', {})
  return ports.ca
}

/** Returns the federation's trusted CA roots. The list is empty until this datacenter has received them. */
export function readCARoots(tx: ReadTx): IndexedCARoots {
  const { ID = '', Origin = '' } = tx.dataSet() ?? {}
  const data = { DataSet: ID, DataOrigin: Origin === UNKNOWN_DATA_ORIGIN ? '' : Origin || ID }
  const stored = tx.caRoots()
  if (!stored) return IndexedCARoots.of(data)
  const { CreateIndex, ModifyIndex } = stored
  const Roots = readCARootsForClients(tx).map((root) => CARoot.of({ ...root, CreateIndex, ModifyIndex }))
  return IndexedCARoots.of({
    ActiveRootID: Roots.find((root) => root.Active)?.ID ?? '',
    TrustDomain: stored.ClusterID === '' ? '' : trustDomainForClusterId(stored.ClusterID),
    Roots,
    ...data,
    IssuerPolicy: withSuspended(localIssuerPolicy(tx.federationTrust(), readCAHandover(tx)), suspendedDatacenters(tx)),
    Index: ModifyIndex,
  })
}

export const roots = defineReadOperation({
  name: 'ConnectCA.Roots',
  args: DCSpecificRequest,
  reply: IndexedCARoots,
  scope: 'datacenter',
  publicReason: 'CA roots are public, and every client that verifies a certificate needs them',
  query: readCARoots,
})

export const configurationGet = defineCallOperation({
  name: 'ConnectCA.ConfigurationGet',
  args: DCSpecificRequest,
  reply: CAConfiguration,
  scope: 'datacenter',
  // As in Consul, reading the configuration requires write permission.
  authorize: (_, permissions) => requireOperatorWrite(permissions),
  async run(context) {
    requireCA(context)
    const stored = context.state.read((tx) => tx.caRoots()).value
    if (!stored) return CAConfiguration.of()
    const { ClusterID, Configuration, CreateIndex, ModifyIndex } = stored
    return CAConfiguration.of({ ...Configuration, ClusterID, CreateIndex, ModifyIndex })
  },
})

/** Updates the target datacenter's CA configuration. Changing the key type rotates the root or intermediate. */
export const configurationSet = defineWriteOperation({
  name: 'ConnectCA.ConfigurationSet',
  args: CARequest,
  reply: any,
  scope: 'datacenter',
  hasExternalEffects: true,
  authorize: (_, permissions) => requireOperatorWrite(permissions),
  async run(context, { Config }) {
    if (Config === null) throw endpointError('INVALID_REQUEST', { text: 'Must provide a CA configuration' })
    await requireCA(context).configure(Config)
    return null
  },
})

/** Signs a leaf certificate if the token has write permission on the identity in the CSR. */
export const sign = defineCallOperation({
  name: 'ConnectCA.Sign',
  args: CASignRequest,
  reply: IssuedCert,
  scope: 'datacenter',
  hasExternalEffects: true,
  authorize({ CSR }, permissions) {
    const { id } = parseCsrIdentity(CSR)
    const { allows } = permissions
    if (id.kind === 'service') permissions.need(allows.serviceWrite(id.service), 'service:write', id.service)
    else if (id.kind === 'agent') permissions.need(allows.nodeWrite(id.node), 'node:write', id.node)
    else if (id.kind === 'mesh-gateway') permissions.need(allows.meshWrite(), 'mesh:write')
    else requireOperatorWrite(permissions)
  },
  async run(context, { CSR }) {
    requireTrustedTokens(context.acl, context.ports)
    return requireCA(context).sign(CSR)
  },
})

/**
 * Signs a secondary datacenter's intermediate CA. Only the primary can do this. The intermediate is issued for the
 * datacenter in the caller's TLS certificate, regardless of the datacenter that the request claims.
 */
export const signIntermediate = defineCallOperation({
  name: 'ConnectCA.SignIntermediate',
  args: CASignRequest,
  reply: string,
  scope: 'datacenter',
  hasExternalEffects: true,
  callers: () => ANY_DATACENTER,
  authorize: (_, permissions) => requireOperatorWrite(permissions),
  async run(context, { CSR, Token, AcceptsName }) {
    requireTrustedTokens(context.acl, context.ports)
    const { callerDatacenter, state } = context
    const member = findActiveFederationMember(state.read((tx) => tx.federationTrust()).value, callerDatacenter ?? '')
    // Require an invited datacenter's member credential. The ACL and TLS checks alone do not prove the caller's
    // identity, because anyone with the federation secret has an operator:write token and can forge any server
    // certificate.
    if (member?.JoinedBy === 'invitation' && !member.CredentialHashes?.includes(credentialHash(Token))) {
      throw caError('CA_ISSUER_REFUSED', {
        reason: `the caller did not present the member credential of datacenter "${member.Datacenter}"`,
      })
    }
    const acceptsName = AcceptsName || member?.JoinedBy === 'invitation'
    return requireCA(context).signIntermediate(CSR, { datacenter: callerDatacenter, acceptsName })
  },
})
