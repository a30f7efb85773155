/**
 * The options of `hanse k8s federate`, and the Helm values that follow from them. No I/O.
 */
import { resolveDefaults, resolveNaming } from '#base'
import { type ControllerSettings, type HelmValues, secretNames } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { ListedRelease } from '../cluster/releases.ts'
import {
  hasConsulNamespacesEnabled,
  type InvitationJoinOptions,
  invitationSecretRef,
  merged,
  primaryHelmValues,
  withConsulNamespaces,
  withGeneration,
} from './federation-values.ts'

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
  /** The generation of defaults for both clusters. Without it, each release keeps its generation. */
  readonly defaults?: string | undefined
  /**
   * Enables `global.enableConsulNamespaces` in both clusters. False only keeps the generation from enabling it: a
   * release that has namespaces keeps them.
   */
  readonly enableNamespaces?: boolean | undefined
  /**
   * Joins the secondary with an invitation instead of the shared federation secret. A secondary that already uses the
   * federation secret is converted. If undefined, the generation decides for a secondary that has not joined yet.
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
  /** Whether the command ends with `hanse k8s verify`. If undefined, the generation decides. */
  readonly verify?: boolean | undefined
  /** Refuses a new secondary that has a member's name. Otherwise it takes that member's place. */
  readonly protectsMembers?: boolean
}

/** The options, after the installed releases and the values files have been taken into account. */
export interface FederatePlan extends FederateOptions {
  readonly invite: boolean
  /** Each cluster's generation of defaults; empty if it has none. */
  readonly generations: { readonly primary: string; readonly secondary: string }
  /** Each release's values when the command started; undefined if it was not installed. */
  readonly present: Readonly<Record<'primary' | 'secondary', HelmValues | undefined>>
  /** The values for each cluster's platform, which are known after the preflight checks. */
  readonly platformValues?: Readonly<Record<'primary' | 'secondary', HelmValues>>
}

/** What the preflight checks need to know about one cluster. */
export interface ClusterPlan extends Omit<FederateOptions, 'primary' | 'secondary'> {
  readonly cluster: ClusterToFederate
  readonly role: 'primary' | 'secondary'
  readonly generation: string
  readonly present: HelmValues | undefined
  /** The cluster with which it federates, if any. */
  readonly peer?: ClusterTools
}

/** Selects one cluster's part of a plan. */
export const clusterPlanOf = (plan: FederatePlan, role: ClusterPlan['role']): ClusterPlan => ({
  ...plan,
  cluster: plan[role],
  role,
  generation: plan.generations[role],
  present: plan.present[role],
  peer: plan[role === 'primary' ? 'secondary' : 'primary'].tools,
})

/** Adds the cluster's initial values if its release is new. */
export const withInitialValues = (
  values: HelmValues,
  { initialValues = {} }: ClusterToFederate,
  present: HelmValues | undefined,
): HelmValues => (present === undefined ? merged(initialValues, values) : values)

export function buildInvitationJoinOptions(
  datacenter: string,
  primary: ControllerSettings,
  present: HelmValues | undefined,
): InvitationJoinOptions {
  return {
    datacenter,
    invitation: invitationSecretRef(present) ?? { secretName: `${primary.name}-invitation`, secretKey: 'invitation' },
    acls: primary.acls.manage,
    encryptsGossip: secretNames(primary).gossipKey.secretName !== '',
  }
}

export function plannedPrimaryValues(plan: FederatePlan, present: HelmValues | undefined): HelmValues {
  const generation = plan.generations.primary
  const values = withGeneration(primaryHelmValues(present, plan.primary.datacenter, plan.invite), generation, present)
  const hub = plan.outboundOnly ? { meshGateway: { acceptTunnels: true } } : {}
  const fitted = merged(withInitialValues(values, plan.primary, present), hub, plan.platformValues?.primary ?? {})
  return withConsulNamespaces(fitted, namespacesByFlag(plan, generation, present))
}

/**
 * Completes the values with which the secondary joins. A new secondary inherits the primary's namespaces, because it
 * replicates the primary's config entries. An existing secondary does not inherit the setting, because its pods may
 * still use flat (unqualified) service names.
 */
export function plannedSecondaryValues(
  plan: FederatePlan,
  joining: HelmValues,
  primary: ControllerSettings,
  present: HelmValues | undefined,
): HelmValues {
  const generation = plan.generations.secondary
  const inherits = present === undefined && !resolveNaming(primary.injection).hasFlatNames
  const inherited = inherits ? withConsulNamespaces(joining, true) : joining
  const values = withGeneration(inherited, generation, present, primary)
  const { outboundOnly } = plan
  const member = outboundOnly === undefined ? {} : { global: { federation: { outboundOnly } } }
  const fitted = merged(
    withInitialValues(values, plan.secondary, present),
    member,
    plan.platformValues?.secondary ?? {},
  )
  return withConsulNamespaces(fitted, namespacesByFlag(plan, generation, present))
}

/** The Helm value that `-enable-namespaces` sets, if any. */
function namespacesByFlag(
  { enableNamespaces }: FederatePlan,
  generation: string,
  present: HelmValues | undefined,
): boolean | undefined {
  const wouldBeEnabled = resolveDefaults(generation).qualifiedNames && !hasConsulNamespacesEnabled(present)
  return enableNamespaces || wouldBeEnabled ? enableNamespaces : undefined
}
