/**
 * Integrates the mesh CA with federation trust. The CA gets access to the members' reports, each server reports its
 * signing certificate, and the primary's leader updates the trust record to let new issuers (intermediate CAs) sign and
 * to prune unused ones.
 */

import {
  type CADriver,
  certificateSubject,
  type DatacenterTrustStatus,
  datacenterIssuers,
  isVaultRoot,
  readPeerRoots,
  readSigningCertificate,
} from '#ca'
import type { FederationTrust, ServerTrustReport } from '#codec'
import type { ReadTx, State } from '#state'
import { watchState } from '../reconcile.ts'
import { withRegisteredMember } from '../registration.ts'
import type { TrustCore } from '../trust-core.ts'
import { setUpCAHandover } from './handover.ts'
import { withIssuersReconciled } from './issuer-binding.ts'
import { meshRootRotation } from './root-rotation.ts'
import {
  caKeyIdsInUse,
  checkRootInUse,
  membersWithPeers,
  requireRootTrusted,
  trustCapableMembersFailingCheck,
} from './usage.ts'

/** Returns the interface through which the mesh CA queries the member datacenters' trust reports. */
export function createMemberTrustView(core: TrustCore): DatacenterTrustStatus {
  const { state, random, clock } = core.dependencies
  return {
    trustOf(rootId) {
      if (core.record()?.Primary !== core.datacenter) return 'some'
      if (trustCapableMembersFailingCheck(core.view, requireRootTrusted(rootId)).length > 0) return 'some'
      return core.unsupportedMembers().length > 0 ? 'reporting' : 'all'
    },
    havePeers: () => membersWithPeers(core.view).length > 0,
    useOf: (rootId) => checkRootInUse(core.view, state.read((tx) => tx.caRoots()).value?.Roots ?? [], rootId),
    keyIdsInUse: (datacenter) => caKeyIdsInUse(core.reportOf(datacenter)),
    registered: (trust, datacenter) =>
      withRegisteredMember(trust, datacenter, { random, wallMs: () => clock.wallMs() }),
  }
}

/** Calls `listener` when the peers or their acknowledged roots change, but not for heartbeats. */
export function watchPeerRoots(state: State, listener: () => void): () => void {
  let last = '[]'
  return watchState(state, readPeerRoots, (peers) => {
    const text = JSON.stringify(peers)
    if (text === last) return
    last = text
    listener()
  })
}

function signingReport(tx: ReadTx): Partial<ServerTrustReport> {
  const signing = readSigningCertificate(tx)
  if (!signing) return {}
  const SigningSubject = signing.isRoot ? '' : certificateSubject(signing.certPem)
  return { SigningSubject, SigningKeyID: signing.keyId, SigningRootID: signing.rootId }
}

/** A Consul primary's root has the same name, but the trust record lists no issuer that Consul has signed. */
function withVaultRootRecorded(tx: ReadTx, trust: FederationTrust): FederationTrust {
  const root = tx.caRoots()?.Roots?.find((row) => row.Active && isVaultRoot(row))
  const VaultRootID = datacenterIssuers(trust, trust.Primary).find(({ RootID }) => RootID === root?.ID)?.RootID ?? ''
  return VaultRootID === trust.VaultRootID ? trust : { ...trust, VaultRootID }
}

async function advanceIssuers(core: TrustCore, ca: CADriver): Promise<void> {
  const { state, clock } = core.dependencies
  // Get this outside the transaction: `core.view` starts its own state read, which cannot be nested in a transaction.
  const { serversOf } = core.view
  const advanced = (tx: ReadTx): FederationTrust | undefined => {
    const trust = tx.federationTrust()
    const rootIds = (tx.caRoots()?.Roots ?? []).map(({ ID }) => ID)
    if (trust?.Primary !== core.datacenter || rootIds.length === 0) return undefined
    const view = { serversOf, trust, reportOf: (name: string) => tx.memberReports.get(name) }
    const { leafTtlMs } = ca.ca.configuration.settings
    const next = withVaultRootRecorded(tx, withIssuersReconciled(view, { rootIds, leafTtlMs, nowMs: clock.wallMs() }))
    return next === trust ? undefined : next
  }
  if (state.read(advanced).value === undefined) return
  await state.write((tx) => {
    const next = advanced(tx)
    if (next) tx.updateFederationTrust(() => next)
  })
}

/** Registers the CA's tasks, its fields in the server's trust report, and the rotation of the mesh's root. */
export function setUpMeshCaTrust(core: TrustCore, ca: CADriver): void {
  const { state } = core.dependencies
  core.contribute(() => state.read(signingReport).value)
  core.contribute(() => ({ Peers: state.read(readPeerRoots).value }))
  core.addTask('server', (signal) => {
    signal.addEventListener(
      'abort',
      watchPeerRoots(state, () => core.reportChanged()),
      { once: true },
    )
    const stop = watchState(
      state,
      (tx) => tx.caRoots(),
      () => core.reportChanged(),
    )
    signal.addEventListener('abort', stop, { once: true })
  })
  core.addReconciler('leader', 'reconcile the mesh CA', async () => ca.reconcile())
  core.addReconciler('primary', 'update the list of intermediate CAs', () => advanceIssuers(core, ca))
  setUpCAHandover(core, ca)
  core.rotations.register('mesh-root', meshRootRotation(core, ca))
}
