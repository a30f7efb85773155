/**
 * The options of `hanse k8s federate`, and the secondary's settings that are derived from the primary's. No I/O.
 */
import { secretNames } from '../api/object-names.ts'
import type { ControllerSettings } from '../controller/settings.ts'
import type { ClusterTools } from './cluster-tools.ts'
import { type InvitationJoinOptions, invitationSecretRef } from './federation-values.ts'
import type { HelmValues } from './releases.ts'

/** One of the two clusters to federate. */
export interface ClusterToFederate {
  readonly tools: ClusterTools
  readonly datacenter: string
  /** Additional values files. They override both the release's values and the generated ones. */
  readonly valuesFiles: readonly string[]
  /** Individual values in Helm's --set syntax. */
  readonly set: readonly string[]
}

/** The two clusters and the chart to install in both. */
export interface FederateOptions {
  readonly primary: ClusterToFederate
  readonly secondary: ClusterToFederate
  readonly release: string
  readonly chart: string
  /** Enables `global.enableConsulNamespaces` in both clusters. Without it, each release keeps its setting. */
  readonly enableNamespaces?: boolean
  /**
   * Joins the secondary with an invitation instead of the shared federation secret. A secondary that already uses the
   * federation secret is converted.
   */
  readonly invite?: boolean
  /** Service name prefixes. An invited secondary may write config entries for the services that match. */
  readonly configWrite?: readonly string[]
}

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

/**
 * Whether to enable Consul namespaces in the secondary. A new secondary inherits the primary's setting, because it
 * replicates the primary's config entries. An existing secondary does not inherit the setting, because its pods may
 * still use flat (unqualified) service names.
 */
export function shouldEnableSecondaryNamespaces(
  options: FederateOptions,
  primary: ControllerSettings,
  present: HelmValues | undefined,
): boolean {
  const { qualifiedNames, nameMigration } = primary.injection
  return options.enableNamespaces === true || (present === undefined && qualifiedNames && nameMigration === '')
}
