/**
 * Tells from the members' reports which roots their proxies trust, and which CAs they still use. Pure.
 *
 * Consul and earlier releases never report. Their proxies check no issuers, so no release of an issuer waits for them.
 */
import { X509Certificate } from 'node:crypto'
import { activeMembers, issuerKeyId, keyIdOf } from '#ca'
import type { CARoot, MemberReport, RotationWait, ServerTrustReport } from '#codec'
import { type MembersView, type ServerCheck, unsupportedMembers, waitingFor } from '../waits.ts'

/** Whether a member runs an earlier release of Hanse, or may do so. */
export function hasEarlierRelease(view: MembersView): boolean {
  return activeMembers(view.trust).some(({ Datacenter, Unsupported }) => {
    const servers = view.serversOf(Datacenter)
    // After a start, gossip does not know a member's servers until it reaches them. The record has what it last knew.
    return servers.length === 0 ? Unsupported !== '' : servers.some(({ isHanse, trust }) => isHanse && !trust)
  })
}

/** Like waitingFor(), but leaves out the members that never report. */
export function waitingForReporting(view: MembersView, check: ServerCheck): readonly RotationWait[] {
  const silent = new Set(unsupportedMembers(view).map(({ Datacenter }) => Datacenter))
  return waitingFor(view, check).filter(({ Datacenter }) => !silent.has(Datacenter))
}

/** Completes a reason with the proxies that lag behind. */
export function withLagging(reason: string, { Proxies }: ServerTrustReport): string {
  return Proxies.Lagging?.length ? `${reason} (${Proxies.Lagging.join(', ')})` : reason
}

/** Returns a check that passes only if the server's report covers all of its proxies. */
export function onceComplete(check: ServerCheck): ServerCheck {
  return (server, member) => (server.Proxies.Complete ? check(server, member) : 'is waiting for its proxies to connect')
}

/** Checks that all of a server's proxies trust a root. */
export function trustsRoot(rootId: string): ServerCheck {
  return onceComplete((server) =>
    server.Proxies.TrustedRoots?.includes(rootId)
      ? undefined
      : withLagging('or one of its proxies does not trust the new root yet', server),
  )
}

/** Checks that a server signs under one of these roots, and that all of its leaves are under them. */
export function usesOnly(roots: readonly CARoot[]): ServerCheck {
  const ids = roots.map(({ ID }) => ID)
  const rootKeys = roots.map(({ RootCert }) => keyIdOf(new X509Certificate(RootCert)))
  return onceComplete((server, { Issuers }) => {
    if (!ids.includes(server.SigningRootID)) return 'still signs under an old root'
    const issuerKeys = (Issuers ?? []).filter(({ RootID }) => ids.includes(RootID)).map(issuerKeyId)
    const allowed = [server.SigningKeyID, ...rootKeys, ...issuerKeys]
    const isDone = (server.Proxies.LeafAuthorityKeyIDs ?? []).every((keyId) => allowed.includes(keyId))
    return isDone ? undefined : withLagging('still has leaf certificates from an old root', server)
  })
}

/** Checks that a server signs with a listed issuer, and that neither that issuer nor any of its leaves is outdated. */
export const usesNoOutdatedIssuer: ServerCheck = onceComplete((server, { Issuers }) => {
  const current = (Issuers ?? []).filter(({ Outdated }) => !Outdated).map(issuerKeyId)
  if (!current.includes(server.SigningKeyID)) return 'still signs with an old intermediate'
  const isDone = (server.Proxies.LeafAuthorityKeyIDs ?? []).every((keyId) => current.includes(keyId))
  return isDone ? undefined : withLagging('still has leaf certificates from an old intermediate', server)
})

/** Returns the key IDs of the CAs that a member's servers sign with, or that its leaves come from. */
export function keyIdsInUse(report: MemberReport | undefined): readonly string[] {
  return (report?.Servers ?? []).flatMap(({ SigningKeyID, Proxies }) => [
    SigningKeyID,
    ...(Proxies.LeafAuthorityKeyIDs ?? []),
  ])
}

/** Returns whether a member may still have leaves under a root. @param roots - all roots of the primary */
export function useOfRoot(view: MembersView, roots: readonly CARoot[], rootId: string): 'yes' | 'no' | 'unknown' {
  // The proxies of a datacenter whose servers are gone keep the leaves that they have.
  const isKeptFor = activeMembers(view.trust).some(({ Lost, Absent, Issuers }) => {
    if (!Lost && !Absent) return false
    return Issuers?.length ? Issuers.some(({ RootID }) => RootID === rootId) : Lost
  })
  if (isKeptFor || waitingForReporting(view, usesOnly(roots.filter(({ ID }) => ID !== rootId))).length > 0) return 'yes'
  return unsupportedMembers(view).length > 0 ? 'unknown' : 'no'
}
