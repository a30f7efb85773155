/**
 * The options of `hanse k8s federate`, and the secondary's settings that follow from the primary's. No I/O.
 */
import { secretNames } from '../api/object-names.ts'
import type { ControllerSettings } from '../controller/settings.ts'
import type { ClusterTools } from './cluster-tools.ts'
import { type InvitedJoinOptions, invitationKeyOf } from './federation-values.ts'
import type { Values } from './releases.ts'

/** One of the two clusters to federate. */
export interface FederationSide {
  readonly tools: ClusterTools
  readonly datacenter: string
  /** Additional values files. They override both the release's values and the generated ones. */
  readonly valuesFiles: readonly string[]
  /** Individual values in Helm's --set syntax. */
  readonly set: readonly string[]
}

/** The two clusters and the chart to install in both. */
export interface FederateOptions {
  readonly primary: FederationSide
  readonly secondary: FederationSide
  readonly release: string
  readonly chart: string
  /** Enables `global.enableConsulNamespaces` in both clusters. Without it, each release keeps its setting. */
  readonly enableNamespaces?: boolean
  /** Whether the secondary joins by invitation, or is converted, instead of getting the federation secret. */
  readonly invite?: boolean
  /** The prefixes of the services whose config entries an invited secondary may write. */
  readonly configWrite?: readonly string[]
}

export function invitedJoinOptions(
  datacenter: string,
  primary: ControllerSettings,
  present: Values | undefined,
): InvitedJoinOptions {
  return {
    datacenter,
    invitation: invitationKeyOf(present) ?? { secretName: `${primary.name}-invitation`, secretKey: 'invitation' },
    acls: primary.acls.manage,
    encryptsGossip: secretNames(primary).gossipKey.secretName !== '',
  }
}

/** A new secondary follows the primary, whose config entries it replicates. An existing one may have flat pods. */
export function secondaryGetsNamespaces(
  options: FederateOptions,
  primary: ControllerSettings,
  present: Values | undefined,
): boolean {
  const { qualifiedNames, nameMigration } = primary.injection
  return options.enableNamespaces === true || (present === undefined && qualifiedNames && nameMigration === '')
}
