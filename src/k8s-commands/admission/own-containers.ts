/**
 * What lets the containers that commands create pass a cluster's admission rules. No I/O.
 */
import {
  boundsOf,
  CONTAINER_SIZES,
  fitResources,
  RESOURCE_NAMES,
  type ResourcePolicies,
  type Resources,
} from '#kubernetes'

/** The user of Hanse's image. */
export const IMAGE_USER = 1_000
/** Meets the Pod Security Standard `restricted`. */
export const UNPRIVILEGED_CONTEXT = {
  runAsNonRoot: true,
  readOnlyRootFilesystem: true,
  allowPrivilegeEscalation: false,
  capabilities: { drop: ['ALL'] },
  seccompProfile: { type: 'RuntimeDefault' },
}

const PLAIN_POD = { metadata: { name: '' }, spec: { containers: [] } }

/** Moves requests and limits into a namespace's LimitRanges. */
export const fitOwnResources = (wanted: Resources, policies: ResourcePolicies): Resources | undefined =>
  RESOURCE_NAMES.reduce<Resources | undefined>(
    (given, resource) => fitResources(given, boundsOf(PLAIN_POD, policies, resource), CONTAINER_SIZES[resource]),
    wanted,
  )
