/**
 * Wires up invitations and server certificates: their RPC operations, their tasks, and the rotation of their CA.
 */
import { ObjectIdentityMemo } from '#base'
import { applyMergeWrite, MERGE_WRITE } from '#endpoints'
import type { TlsIdentity } from '#net'
import type { FederationProblem } from '../../status/status.ts'
import { createRenewCertificateOperation, serverCertificateRenewalTask } from '../identity/renewal.ts'
import { revokeSupersededCredentials } from '../identity/revoke-old-credentials.ts'
import { ServerCaFileLoader } from '../identity/server-ca-files.ts'
import { findCaActivationProblems, ServerCaReconciler } from '../identity/server-ca-reconciler.ts'
import { createServerCaRotation } from '../identity/server-ca-rotation.ts'
import { WAN_IDENTITY_SECRET_NAME } from '../identity/stored-identity.ts'
import type { WanTlsIdentityProvider } from '../identity/wan-identity.ts'
import { defineMemberOperation } from '../member-authorization.ts'
import { watchState } from '../reconcile.ts'
import type { TrustCore, TrustTaskRole } from '../trust-core.ts'
import { type FederationJoinContext, readLeaderTaskProblems, readState } from './context.ts'
import { createDeclaredInvitationsOperation, createDeclareMemberOperation } from './declare-operations.ts'
import {
  createExportServerCaOperation,
  createGrantConfigWriteOperation,
  createInviteOperation,
  createInviter,
} from './invite-operations.ts'
import { FederationJoiner } from './joiner.ts'
import { JOIN_FILE_POLL_MS } from './polled-file.ts'
import { createJoinTlsIdentityGetter, createRedeemInvitationOperation } from './redeem-operation.ts'
import { syncRotatedKeyring } from './rotated-keyring.ts'
import { syncWanKeyring } from './wan-keyring.ts'

export interface InvitationServiceOptions
  extends Pick<FederationJoinContext, 'domain' | 'acls' | 'local' | 'outboundOnly'> {
  readonly wanIdentity: WanTlsIdentityProvider
  /** The path in `federation.invitation_file`; empty if unset, as are the paths in `serverCa`. */
  readonly invitationFile: string
  readonly serverCa: { readonly certFile: string; readonly keyFile: string }
  /** Retries everything that is waiting for the primary. */
  readonly retryPrimary: () => void
}

/** Registers the operations and tasks with the trust core, which starts and stops the tasks. */
export class InvitationService {
  /** Returns the TLS identity for clients that redeem an invitation or request a trust summary. */
  readonly joinIdentity: () => TlsIdentity | undefined
  readonly #context: FederationJoinContext

  constructor(core: TrustCore, options: InvitationServiceOptions) {
    const { domain, acls, local, wanIdentity, invitationFile, serverCa, retryPrimary } = options
    const { state, clock, random } = core.dependencies
    const files = { ...serverCa, datacenter: core.datacenter, domain, clock, random }
    const context = {
      core,
      domain,
      acls,
      local,
      outboundOnly: options.outboundOnly,
      caFiles: serverCa.certFile ? new ServerCaFileLoader(files) : undefined,
    }
    this.#context = context
    const keeper = new ServerCaReconciler(context)
    const joiner = new FederationJoiner(context, retryPrimary)
    const renew = createRenewCertificateOperation(context)
    core.rotations.register('server-ca', createServerCaRotation(context))
    const asPrimary = createJoinTlsIdentityGetter(context)
    // The port caches one TLS configuration for each identity object, so the WAN identity itself cannot serve both.
    const copies = new ObjectIdentityMemo<TlsIdentity>()
    this.joinIdentity = () => {
      const own = wanIdentity.current()
      return asPrimary() ?? (own && copies.get([own], () => ({ ...own, caPem: '' })))
    }
    const inviter = createInviter(context, keeper)
    core.addOperations(
      createInviteOperation(context, inviter),
      createDeclareMemberOperation(context, inviter),
      createDeclaredInvitationsOperation(context),
      createGrantConfigWriteOperation(context),
      createExportServerCaOperation(context),
      defineMemberOperation({
        ...MERGE_WRITE,
        access: 'write',
        run: async (call, args) => (await applyMergeWrite(call, core.endpoints, args)).toString('base64'),
      }),
    )
    core.addOperations(joiner.operation, createRedeemInvitationOperation(context), renew)

    core.contribute(() => wanIdentity.report())
    core.addTask('server', (signal) => {
      let hasCertificate = true
      const stops = [
        wanIdentity.watchStore(state, () => core.reportChanged()),
        watchState(
          state,
          (tx) => tx.trustSecrets.get(WAN_IDENTITY_SECRET_NAME) !== undefined,
          (has) => {
            if (has && !hasCertificate) retryPrimary()
            hasCertificate = has
          },
        ),
      ]
      signal.addEventListener('abort', () => stops.map((stop) => stop()), { once: true })
    })
    syncRotatedKeyring(context, retryPrimary)
    syncWanKeyring(context, () => {
      wanIdentity.gossipKeysAdopted()
      retryPrimary()
    })

    const poll = (place: TrustTaskRole, trigger: () => void) =>
      core.addTask(place, (signal) => {
        const timer = clock.every(JOIN_FILE_POLL_MS, trigger)
        signal.addEventListener('abort', () => timer.cancel(), { once: true })
      })
    core.addReconciler('leader', 'renew the server certificate', serverCertificateRenewalTask(context, renew))
    core.addReconciler('primary', 'revoke the superseded credentials of member datacenters', () =>
      revokeSupersededCredentials(context),
    )
    const keep = core.addReconciler('primary', 'update the server CAs', () => keeper.reconcile())
    core.addReconciler('secondary', 'update the federation status', () => keeper.clearFileProblem())
    if (context.caFiles) poll('primary', keep)
    const join = core.addReconciler('leader', 'join the federation', (signal) =>
      joiner.joinWithFile(invitationFile, signal),
    )
    if (invitationFile !== '') poll('leader', join)
  }

  /** Returns the problems for the federation status. */
  problems(): readonly FederationProblem[] {
    return [...readState(this.#context, readLeaderTaskProblems), ...findCaActivationProblems(this.#context)]
  }
}
