/**
 * Determines from the members' reports which roots their proxies trust, and which CAs they still use. Pure.
 *
 * Consul sends no reports. Its proxies do not check issuers, so a new issuer can start signing without waiting for them.
 */
import { X509Certificate } from 'node:crypto'
import { activeFederationMembers, issuerKeyId, peersWithoutRoot, subjectKeyIdOf } from '#ca'
import type { BlockingDatacenter, CARoot, MemberTrustReport, ServerTrustReport } from '#codec'
import {
  type FederationMembersView,
  membersFailingCheck,
  membersIgnoringTrust,
  membersWithoutTrustSupport,
  type ServerReportCheck,
} from '../blocking-datacenters.ts'

/** Returns the members whose servers fail `check`, except those that cannot send reports (Consul). */
export function trustCapableMembersFailingCheck(
  view: FederationMembersView,
  check: ServerReportCheck,
): readonly BlockingDatacenter[] {
  const silent = membersIgnoringTrust(view)
  return membersFailingCheck(view, check).filter(({ Datacenter }) => !silent.has(Datacenter))
}

/** Appends the IDs of the server's lagging proxies, if any, to a message. */
export function appendLaggingProxies(reason: string, { Proxies }: ServerTrustReport): string {
  return Proxies.Lagging?.length ? `${reason} (${Proxies.Lagging.join(', ')})` : reason
}

/** Wraps `check` so that it fails until the server's report covers all of its proxies. */
export function requireCompleteProxyReport(check: ServerReportCheck): ServerReportCheck {
  return (server, member) => (server.Proxies.Complete ? check(server, member) : 'is waiting for its proxies to connect')
}

/** Checks that all of a server's proxies, and its datacenter's peers, trust a root. */
export function requireRootTrusted(rootId: string): ServerReportCheck {
  return requireCompleteProxyReport((server) => {
    if (!server.Proxies.TrustedRoots?.includes(rootId))
      return appendLaggingProxies('or one of its proxies does not trust the new root yet', server)
    const [peer] = peersWithoutRoot(server.Peers, rootId)
    return (
      peer && `is waiting for the peer "${peer}" to acknowledge the new root. If that peer is gone, delete the peering`
    )
  })
}

/** Returns the active members that have reported a cluster peer. */
export const membersWithPeers = (view: FederationMembersView): readonly string[] =>
  activeFederationMembers(view.trust)
    .map(({ Datacenter }) => Datacenter)
    .filter((name) => view.reportOf(name)?.Servers?.some(({ Peers }) => Peers?.length))

/** Checks that a server's signing certificate and all of its proxies' leaves chain to one of these roots. */
export function requireCertsChainToRoots(roots: readonly CARoot[]): ServerReportCheck {
  const ids = roots.map(({ ID }) => ID)
  const rootKeys = roots.map(({ RootCert }) => subjectKeyIdOf(new X509Certificate(RootCert)))
  return requireCompleteProxyReport((server, { Issuers }) => {
    if (!ids.includes(server.SigningRootID)) return 'still issues certificates that chain to an old root'
    const issuerKeys = (Issuers ?? []).filter(({ RootID }) => ids.includes(RootID)).map(issuerKeyId)
    const allowed = [server.SigningKeyID, ...rootKeys, ...issuerKeys]
    const isDone = (server.Proxies.LeafAuthorityKeyIDs ?? []).every((keyId) => allowed.includes(keyId))
    return isDone ? undefined : appendLaggingProxies('still has leaf certificates from an old root', server)
  })
}

/** Checks that a server and its proxies' leaves use only issuers that are in the trust record and not outdated. */
export const checkIssuersAreCurrent: ServerReportCheck = requireCompleteProxyReport((server, { Issuers }) => {
  const current = (Issuers ?? []).filter(({ Outdated }) => !Outdated).map(issuerKeyId)
  if (!current.includes(server.SigningKeyID)) return 'still signs with an old intermediate'
  const isDone = (server.Proxies.LeafAuthorityKeyIDs ?? []).every((keyId) => current.includes(keyId))
  return isDone ? undefined : appendLaggingProxies('still has leaf certificates from an old intermediate', server)
})

/** Returns the key IDs of the CAs that a member's servers sign with, or that its leaves come from. */
export function caKeyIdsInUse(report: MemberTrustReport | undefined): readonly string[] {
  return (report?.Servers ?? []).flatMap(({ SigningKeyID, Proxies }) => [
    SigningKeyID,
    ...(Proxies.LeafAuthorityKeyIDs ?? []),
  ])
}

/**
 * Returns whether any member datacenter may still have leaves that chain to a root.
 * @param roots - all roots of the primary
 */
export function checkRootInUse(
  view: FederationMembersView,
  roots: readonly CARoot[],
  rootId: string,
): 'yes' | 'no' | 'unknown' {
  // Include lost and absent datacenters: without servers, their proxies continue to use their existing leaves.
  const isKeptFor = activeFederationMembers(view.trust).some(({ Lost, Absent, Issuers }) => {
    if (!Lost && !Absent) return false
    return Issuers?.length ? Issuers.some(({ RootID }) => RootID === rootId) : Lost
  })
  if (
    isKeptFor ||
    trustCapableMembersFailingCheck(view, requireCertsChainToRoots(roots.filter(({ ID }) => ID !== rootId))).length > 0
  )
    return 'yes'
  return membersWithoutTrustSupport(view).length > 0 ? 'unknown' : 'no'
}
