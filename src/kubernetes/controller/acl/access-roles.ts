/**
 * The roles with which people log in (docs/guides/team-access.md). A Kubernetes role lets its holder request a token for
 * one ServiceAccount, and an auth method exchanges that for an ACL token.
 */
import { withClusterName } from '#mesh'
import type { ControllerSettings } from '../settings.ts'

/** From the weakest to the strongest. */
export const ACCESS_ROLES = ['viewer', 'operator', 'administrator'] as const
export type AccessRole = (typeof ACCESS_ROLES)[number]

export const accessServiceAccount = ({ name }: ControllerSettings, role: AccessRole): string => `${name}-access-${role}`

export const accessAuthMethod = ({ cluster }: Pick<ControllerSettings, 'cluster'>): string =>
  withClusterName('consul-k8s-access-auth-method', cluster)
