/**
 * The options of `hanse k8s federate`, and the Helm values that follow from them. No I/O.
 */
import type { ControllerSettings, HelmValues } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { ListedRelease } from '../cluster/releases.ts'
import { isSwitchedOn, NAMESPACES, newReleaseSwitches } from '../helm/switches.ts'
import { merged, withValue } from '../helm/values.ts'
import type { UpgradeCheck } from '../upgrade/installed-version.ts'
import { type InvitationJoinOptions, invitationSecretRef, primaryHelmValues } from './federation-values.ts'

/** One of the two clusters to federate. */
export interface ClusterToFederate {
  readonly tools: ClusterTools
  readonly datacenter: string
  /** Additional values files. They override both the release's values and the generated ones. */
  readonly valuesFiles: readonly string[]
  /** Individual values in Helm's --set syntax. */
  readonly set: readonly string[]
  /** The values from which a new release starts. An installed release does not get them. */
  readonly initialValues?: HelmValues
  /** The installed release, if the caller has already listed it. */
  readonly listed?: ListedRelease | undefined
}

/** The two clusters and the chart to install in both. */
export interface FederateOptions {
  readonly primary: ClusterToFederate
  readonly secondary: ClusterToFederate
  readonly release: string
  readonly chart: string
  readonly upgradeCheck?: UpgradeCheck | undefined
  /**
   * Enables `global.enableConsulNamespaces` in both clusters. False only keeps a new release from getting it: a
   * release that has namespaces keeps them.
   */
  readonly enableNamespaces?: boolean | undefined
  /**
   * Joins the secondary with an invitation instead of the shared federation secret. A secondary that already uses the
   * federation secret is converted. If undefined, only a secondary that has not joined yet is invited.
   */
  readonly invite?: boolean | undefined
  /** Whether the secondary accepts no connections, and opens tunnels to the primary. If undefined, its values decide. */
  readonly outboundOnly?: boolean | undefined
  /** Service name prefixes. An invited secondary may write config entries for the services that match. */
  readonly configWrite?: readonly string[]
  /** The digest of the reviewed plan for merging the config entries and ACLs of an invited secondary that has run on its own. */
  readonly keepData?: string | undefined
  /** Whether a cloud's new load balancer is public or internal. If undefined, the user's values must say so. */
  readonly allowPublicLoadBalancer?: boolean | undefined
  /** Allows the redirector in a cluster that needs it. */
  readonly allowPrivileged?: boolean | undefined
  /** Whether the command ends with `hanse k8s verify`. If undefined, it does so with transparent proxy. */
  readonly verify?: boolean | undefined
  /** Refuses a new secondary that has a member's name. Otherwise it takes that member's place. */
  readonly protectsMembers?: boolean
}

/** The options, after the installed releases and the values files have been taken into account. */
export interface FederatePlan extends FederateOptions {
  readonly invite: boolean
  /** Whether the user has asked for an invitation, and so for the conversion of a member that joined with the secret. */
  readonly converts: boolean
  /** The values in each cluster's files and flags. */
  readonly given: Readonly<Record<'primary' | 'secondary', HelmValues>>
  /** Each release's values when the command started; undefined if it was not installed. */
  readonly present: Readonly<Record<'primary' | 'secondary', HelmValues | undefined>>
  /** The values for each cluster's platform, which are known after the preflight checks. */
  readonly platformValues?: Readonly<Record<'primary' | 'secondary', HelmValues>>
}

/** What the preflight checks need to know about one cluster. */
export interface ClusterPlan extends Omit<FederateOptions, 'primary' | 'secondary'> {
  readonly cluster: ClusterToFederate
  readonly role: 'primary' | 'secondary'
  readonly present: HelmValues | undefined
  /** The cluster with which it federates, if any. */
  readonly peer?: ClusterTools
}

/** Selects one cluster's part of a plan. */
export const clusterPlanOf = (plan: FederatePlan, role: ClusterPlan['role']): ClusterPlan => ({
  ...plan,
  cluster: plan[role],
  role,
  present: plan.present[role],
  peer: plan[role === 'primary' ? 'secondary' : 'primary'].tools,
})

export function buildInvitationJoinOptions(
  datacenter: string,
  primary: ControllerSettings,
  present: HelmValues | undefined,
): InvitationJoinOptions {
  return {
    datacenter,
    invitation: invitationSecretRef(present) ?? { secretName: `${primary.name}-invitation`, secretKey: 'invitation' },
  }
}

export function plannedPrimaryValues(plan: FederatePlan, present: HelmValues | undefined): HelmValues {
  const { datacenter, initialValues = {} } = plan.primary
  const start = present === undefined ? merged(initialValues, newReleaseSwitches(plan.given.primary)) : {}
  const hub = plan.outboundOnly ? { meshGateway: { acceptTunnels: true } } : {}
  const values = primaryHelmValues(present, datacenter, plan.invite)
  return merged(start, values, hub, plan.platformValues?.primary ?? {}, namespacesByFlag(plan, present))
}

/**
 * Completes the values with which the secondary joins. A new secondary gets the primary's switches. An installed one
 * keeps its own, on which its running pods rely.
 */
export function plannedSecondaryValues(
  plan: FederatePlan,
  joining: HelmValues,
  primary: ControllerSettings,
  present: HelmValues | undefined,
): HelmValues {
  const { outboundOnly, secondary, given } = plan
  const switches = newReleaseSwitches(merged(joining, given.secondary), primary)
  const start = present === undefined ? merged(secondary.initialValues ?? {}, switches) : {}
  const member = outboundOnly === undefined ? {} : { global: { federation: { outboundOnly } } }
  return merged(start, joining, member, plan.platformValues?.secondary ?? {}, namespacesByFlag(plan, present))
}

/** The Helm value that `-enable-namespaces` sets, if any. */
function namespacesByFlag({ enableNamespaces }: FederatePlan, present: HelmValues | undefined): HelmValues {
  const isKept = enableNamespaces === undefined || (!enableNamespaces && isSwitchedOn(present, NAMESPACES))
  return isKept ? {} : withValue({}, NAMESPACES.path, enableNamespaces)
}
