/**
 * ConnectCA.*: the federation's CA roots, the CA configuration, and certificate signing.
 *
 * Roots are read from the state store, so they remain available while the primary is unreachable. The CA is accessed
 * through `CAPort`, because signing depends on keys and time as well as on stored state.
 *
 * Source: docs/protocol/federation.md §9, docs/protocol/rpc.md §10 "ConnectCA".
 */
import { csrIdentity, trustDomainOf } from '#ca'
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
  UNKNOWN_ORIGIN,
} from '#codec'
import type { ReadTx } from '#state'
import { endpointError } from '../errors.ts'
import { ANY_DATACENTER, type CallContext, callOperation, readOperation, writeOperation } from '../operation.ts'
import type { CAPort } from '../ports.ts'
import type { Rights } from '../rights.ts'

function requireOperatorWrite(rights: Rights): void {
  rights.need(rights.allows.operatorWrite(), 'operator:write')
}

/** Returns this datacenter's CA. @throws CONNECT_DISABLED */
export function portOf({ ports }: CallContext): CAPort {
  if (!ports.ca) throw endpointError('CONNECT_DISABLED', {})
  return ports.ca
}

/** Returns the federation's trusted CA roots. The list is empty until this datacenter has received them. */
export function rootsIn(tx: ReadTx): IndexedCARoots {
  const { ID = '', Origin = '' } = tx.dataSet() ?? {}
  const data = { DataSet: ID, DataOrigin: Origin === UNKNOWN_ORIGIN ? '' : Origin || ID }
  const stored = tx.caRoots()
  if (!stored) return IndexedCARoots.of(data)
  const { CreateIndex, ModifyIndex } = stored
  const Roots = (stored.Roots ?? []).map((root) => CARoot.of({ ...root, CreateIndex, ModifyIndex }))
  return IndexedCARoots.of({
    ActiveRootID: Roots.find((root) => root.Active)?.ID ?? '',
    TrustDomain: stored.ClusterID === '' ? '' : trustDomainOf(stored.ClusterID),
    Roots,
    ...data,
    Index: ModifyIndex,
  })
}

export const roots = readOperation({
  name: 'ConnectCA.Roots',
  args: DCSpecificRequest,
  reply: IndexedCARoots,
  scope: 'datacenter',
  anyone: 'CA roots are public, and every client that verifies a certificate needs them',
  query: rootsIn,
})

export const configurationGet = callOperation({
  name: 'ConnectCA.ConfigurationGet',
  args: DCSpecificRequest,
  reply: CAConfiguration,
  scope: 'datacenter',
  // As in Consul, reading the configuration requires write permission.
  authorize: (_, rights) => requireOperatorWrite(rights),
  async run(context) {
    portOf(context)
    const stored = context.state.read((tx) => tx.caRoots()).value
    if (!stored) return CAConfiguration.of()
    const { ClusterID, Configuration, CreateIndex, ModifyIndex } = stored
    return CAConfiguration.of({ ...Configuration, ClusterID, CreateIndex, ModifyIndex })
  },
})

/** Updates the target datacenter's CA configuration. Changing the key type rotates the root or intermediate. */
export const configurationSet = writeOperation({
  name: 'ConnectCA.ConfigurationSet',
  args: CARequest,
  reply: any,
  scope: 'datacenter',
  beyondTables: true,
  authorize: (_, rights) => requireOperatorWrite(rights),
  async run(context, { Config }) {
    if (Config === null) throw endpointError('INVALID_REQUEST', { text: 'Must provide a CA configuration' })
    await portOf(context).configure(Config)
    return null
  },
})

/** Signs a leaf certificate if the token has write permission on the identity in the CSR. */
export const sign = callOperation({
  name: 'ConnectCA.Sign',
  args: CASignRequest,
  reply: IssuedCert,
  scope: 'datacenter',
  beyondTables: true,
  authorize({ CSR }, rights) {
    const { id } = csrIdentity(CSR)
    const { allows } = rights
    if (id.kind === 'service') rights.need(allows.serviceWrite(id.service), 'service:write', id.service)
    else if (id.kind === 'agent') rights.need(allows.nodeWrite(id.node), 'node:write', id.node)
    else if (id.kind === 'mesh-gateway') rights.need(allows.meshWrite(), 'mesh:write')
    else requireOperatorWrite(rights)
  },
  run: (context, { CSR }) => portOf(context).sign(CSR),
})

/** Signs a secondary datacenter's intermediate CA. Only the primary can do this. */
export const signIntermediate = callOperation({
  name: 'ConnectCA.SignIntermediate',
  args: CASignRequest,
  reply: string,
  scope: 'datacenter',
  beyondTables: true,
  callers: () => ANY_DATACENTER,
  authorize: (_, rights) => requireOperatorWrite(rights),
  run: (context, { CSR }) => portOf(context).signIntermediate(CSR),
})
