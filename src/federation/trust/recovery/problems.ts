/**
 * The status problems of a datacenter whose trust differs from the federation's, each with its remedy.
 */

import { readSuspensions, type Suspension } from '#ca'
import { type Divergence, isPrimaryInDoubt, readDivergences } from '#state'
import { invitationSteps, type RemedyStep, remedy } from '../../status/remedy.ts'
import type { FederationProblem, FederationView } from '../../status/status.ts'
import type { TrustCore } from '../trust-core.ts'

/**
 * Adds the problems that the leader's last comparison has found. Their remedy replaces those of the symptoms, unless
 * only other members are affected: an invitation from an outdated primary would roll back the invitee's trust.
 */
export function withDivergences(view: FederationView, core: TrustCore): FederationView {
  const { state } = core.dependencies
  const found = state.read(readDivergences).value
  const problemOf = (each: Divergence) => describe(each, core.endpoints.acl.enabled)
  const cause = found.find(({ kind, datacenter }) => kind === 'primary' || datacenter === core.datacenter)
  const isDeferred = cause !== undefined || state.read(isPrimaryInDoubt).value
  const Hint = cause
    ? `see ${problemOf(cause).Code}`
    : 'the primary may be outdated: check the status again in 20 seconds'
  const suspensions = state
    .read((tx) => readSuspensions(tx))
    .value.map((each) => describeSuspension(each, core.primary))
  const deferred = (problems: readonly FederationProblem[]) =>
    problems.map((each) => (isDeferred && each.Remedy?.length ? { ...each, Hint, Remedy: [] } : each))
  return {
    ...view,
    Datacenters: view.Datacenters.map((each) => ({ ...each, Problems: deferred(each.Problems) })),
    Problems: [...found.map(problemOf), ...deferred([...suspensions, ...view.Problems])],
  }
}

function describeSuspension({ datacenter, witness }: Suspension, primary: string): FederationProblem {
  const eviction: RemedyStep = { Datacenter: primary, Args: ['federation', 'evict', datacenter], Token: 'global' }
  return {
    Code: 'MEMBER_SUSPENDED',
    Message: `Datacenter "${datacenter}" is refused here, because the local trust came from a backup, and "${witness}" reports that "${datacenter}" has been removed`,
    ...([datacenter, witness].includes(primary)
      ? { Hint: 'this ends once this datacenter replicates from the current primary: see the other problems' }
      : remedy(`if that is false, evict "${witness}" or invite "${datacenter}" again. Otherwise`, eviction)),
  }
}

function promotionStep({ datacenter, hasPromotionKey }: Divergence, acls: boolean): RemedyStep {
  const keyFile = hasPromotionKey ? 'PROMOTION_KEY_FILE' : 'GLOBAL_TOKEN_FILE'
  const signing = acls ? ['-key-file', keyFile, '-new-token-file', 'NEW_TOKEN_FILE'] : []
  const Args = ['federation', 'promote', '-primary-lost', '-force', ...signing, datacenter]
  return { Datacenter: datacenter, Args, Token: 'none' }
}

function describe(divergence: Divergence, acls: boolean): FederationProblem {
  const { kind, datacenter, primary } = divergence
  const invitation = invitationSteps(primary, datacenter)
  switch (kind) {
    case 'primary':
      return {
        Code: 'PRIMARY_OUTDATED',
        Message: `Datacenter "${datacenter}" reports that primary "${primary}" lacks changes of trust, or no longer acts as the primary. This happens if a primary was rebuilt or rolled back from an older backup; otherwise, do not trust "${datacenter}"`,
        ...remedy(
          `restore a newer backup in "${primary}". If there is none, and only if you did restore a primary and have not evicted "${datacenter}"`,
          promotionStep(divergence, acls),
        ),
      }
    case 'rival':
      return {
        Code: 'TWO_PRIMARIES',
        Message: `There are two primaries: "${primary}" has replaced "${datacenter}", which cannot verify that promotion. Global writes in "${datacenter}" will be lost`,
        ...remedy(`only if you did promote "${primary}"`, ...invitation),
      }
    case 'member':
      return {
        Code: 'MEMBER_OUTDATED',
        Datacenter: datacenter,
        Peer: primary,
        Message: `Datacenter "${datacenter}" is running, but does not catch up with primary "${primary}". It may have missed a rotation, promotion or invitation, or one of the two may come from an older backup`,
        ...remedy('to give it the current trust', ...invitation),
      }
    case 'removed':
      return {
        Code: 'MEMBER_REMOVED',
        Datacenter: datacenter,
        Peer: primary,
        Message: `Datacenter "${datacenter}" has left the federation of primary "${primary}", or was evicted`,
        // Readmission is a decision, not a repair.
        Hint: remedy('only if it should be a member again', ...invitation).Hint,
      }
  }
}
