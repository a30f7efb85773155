/**
 * Hook for the federation's trust data: the member datacenters, the security features in effect, and any key or CA
 * rotation in progress.
 */
import { serverInfo } from '../server/facts.ts'
import { type LiveQueryState, useLiveQueries } from '../server/live.ts'
import { withQueryParams } from '../server/request.ts'

const MEMBERS = '/v1/federation/members'

export interface BlockingDatacenter {
  readonly Datacenter: string
  readonly Reason: string
}

export interface MemberDatacenter {
  readonly Datacenter: string
  readonly ID: string
  readonly Status: string
  readonly JoinedBy: string
  readonly JoinedAt: string
  readonly EndedAt: string
  readonly HeldSecret: boolean
  readonly Issuers: readonly { readonly Subject: string; readonly NotAfter: string }[] | null
  readonly Report: {
    readonly State: string
    readonly Reason: string
    readonly CertificateNotAfter: string
    readonly SigningSubject: string
  }
}

export interface SecurityFeatureStatus {
  readonly Name: string
  readonly Description: string
  readonly InEffect: boolean
  readonly PreventedBy: readonly BlockingDatacenter[] | null
}

export interface TrustRotation {
  readonly Targets: readonly string[] | null
  readonly Compromised: boolean
  readonly StartedAt: string
  readonly FinishedAt: string
  readonly Steps: readonly string[] | null
  readonly Done: number
  readonly WaitingFor: readonly BlockingDatacenter[] | null
}

export interface FederationMembership {
  readonly Primary: string
  readonly Members: readonly MemberDatacenter[] | null
  readonly Protections: readonly SecurityFeatureStatus[] | null
  readonly Rotation: TrustRotation | null
}

/** Whether a timestamp is set. The API encodes an unset timestamp as Go's zero time (year 1). */
export const isTimeSet = (at: string): boolean => Date.parse(at) > 0

/**
 * Watches the federation's member list. Prefers the primary's list, which alone has the members' status reports. Uses
 * the local replica while the primary's list is unavailable.
 */
export function useFederationMembership(): LiveQueryState<FederationMembership> {
  const [local = {}] = useLiveQueries<FederationMembership>([MEMBERS], { polls: true })
  const dc = local.value?.Primary ?? serverInfo.datacenter
  const [primary] = useLiveQueries<FederationMembership>(
    dc === serverInfo.datacenter ? [] : [withQueryParams(MEMBERS, { dc })],
    {
      polls: true,
    },
  )
  return primary?.value !== undefined && primary.error === undefined ? primary : local
}
