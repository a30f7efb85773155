/**
 * The validating webhook's decision on a custom resource. No I/O.
 */
import { isDeepStrictEqual } from 'node:util'
import { findIntroducedEnvoyProblem, findNoEffectWarnings, findProxyTypeWarnings } from '#mesh'
import {
  CUSTOM_RESOURCE_KINDS,
  type CustomResourceObject,
  isClusterScoped,
} from '../../definitions/custom-resources.ts'
import { buildDesiredConfigEntries, type DesiredConfigEntries } from '../../definitions/desired-entries.ts'
import type { ServiceNaming } from '../../definitions/naming.ts'
import { findPeeringResourceProblem, PEERING_KINDS } from '../../definitions/peering-resources.ts'
import { PORT_EXCEPTIONS } from '../../definitions/port-exceptions.ts'
import { GATEWAY_POLICIES, ROUTE_AUTH_FILTERS } from '../../gateway-api/jwt-policies.ts'
import { hasFinalizer, takesOver } from '../entries/entry-claims.ts'
import { isSameEntry } from '../entries/entry-copies.ts'
import { type EntryChange, findChangeWarnings, type ReviewContext } from './change-warnings.ts'

/** Maximum number of admission warnings. The Kubernetes API server would truncate a long list anyway. */
const MAX_WARNINGS = 10

/** These kinds have no config entry to validate. */
const WITHOUT_ENTRY = [PORT_EXCEPTIONS, GATEWAY_POLICIES, ROUTE_AUTH_FILTERS]

const contentOf = ({ spec, metadata }: CustomResourceObject) => [spec, metadata.annotations]

/**
 * Validates a custom resource. Returns the reason to reject it, if any, and the warnings for kubectl to print.
 *
 * @param before - the previous version, for updates
 */
export function admitCustomResource(
  kindName: string,
  object: CustomResourceObject,
  before: CustomResourceObject | null | undefined,
  datacenter: string,
  naming: ServiceNaming,
): Omit<DesiredConfigEntries, 'entries'> {
  const rejected = (rejection: string) => ({ rejection, warnings: [] })
  const kind = CUSTOM_RESOURCE_KINDS.find((each) => each.kind === kindName)
  if (WITHOUT_ENTRY.some((each) => each.kind === kindName)) return { rejection: undefined, warnings: [] }
  if (PEERING_KINDS.some((each) => each.kind === kindName)) {
    // The finalizers of an invalid resource must remain changeable.
    const isSame = before && isDeepStrictEqual(contentOf(before), contentOf(object))
    return { rejection: isSame ? undefined : findPeeringResourceProblem(object, naming.releaseNamespace), warnings: [] }
  }
  if (kind === undefined) return rejected(`unknown kind "${kindName}"`)
  // An invalid resource that was admitted while the webhook was down needs the finalizer for its fail-closed entry.
  const gainsFinalizer = before && !hasFinalizer(before) && hasFinalizer(object)
  if (gainsFinalizer && isDeepStrictEqual(contentOf(before), contentOf(object)))
    return { rejection: undefined, warnings: [] }
  if (kind.onlyName !== undefined && object.metadata.name !== kind.onlyName) {
    return rejected(`${kind.kind} resource name must be "${kind.onlyName}"`)
  }
  const { entries, rejection, warnings } = buildDesiredConfigEntries({ kind, object }, datacenter, naming)
  if (rejection !== undefined) return rejected(rejection)
  const earlier = before ? buildDesiredConfigEntries({ kind, object: before }, datacenter, naming).entries : []
  for (const { name, entry } of entries) {
    const problem =
      entry && findIntroducedEnvoyProblem(entry, earlier.find((each) => each.name === name)?.entry, datacenter)
    if (problem !== undefined) return rejected(problem)
  }
  const [old] = earlier
  const [next] = entries
  // An earlier Hanse version may have accepted and synced a spec that this version rejects.
  const wasWritten = before && old && (old.entry !== undefined || hasFinalizer(before))
  // Reject a rename if service names are flat (have no namespace). In that mode, a config entry is matched to its
  // resource by name alone, so the old entry would be orphaned and stay in effect.
  if (!naming.hasQualifiedNames && wasWritten && old.name !== next?.name) {
    return rejected(
      `spec.destination.name: cannot change from "${old.name}" to "${next?.name}": delete this object and create a new one`,
    )
  }
  const doubts = next?.entry ? [...findNoEffectWarnings(next.entry), ...findProxyTypeWarnings(next.entry)] : []
  return { rejection: undefined, warnings: [...doubts, ...warnings].slice(0, MAX_WARNINGS) }
}

/** Returns the entries that a resource's creation, update or deletion changes. */
export function findEntryChanges(
  kindName: string,
  versions: { readonly before?: CustomResourceObject | null | undefined; readonly after?: CustomResourceObject | null },
  datacenter: string,
  naming: ServiceNaming,
): readonly EntryChange[] {
  const kind = CUSTOM_RESOURCE_KINDS.find((each) => each.kind === kindName)
  const [old = [], next = []] = [versions.before, versions.after].map((object) =>
    kind && object ? buildDesiredConfigEntries({ kind, object }, datacenter, naming).entries : [],
  )
  const [wasPublished = false, isPublished = false] = [versions.before, versions.after].map(
    (object) => !!kind && !!object && !isClusterScoped(object, kind, naming),
  )
  const adopts = !!versions.after && takesOver(versions.after)
  const isOffered = isPublished && (!wasPublished || (adopts && !!versions.before && !takesOver(versions.before)))
  return [...new Set([...old, ...next].map(({ name }) => name))].flatMap((name) => {
    const [before, after] = [old, next].map((entries) => entries.find((each) => each.name === name)?.entry)
    const isSame = before && after ? isSameEntry(before, after) : before === after
    const isNew = after !== undefined && (isOffered || (isPublished && before === undefined))
    return isSame && !isNew ? [] : { name, before, after, isPublished, isNew, adopts }
  })
}

/** Returns the warnings for kubectl to print about the effects of changes. */
export const changeWarnings = (changes: readonly EntryChange[], context: ReviewContext): readonly string[] =>
  [...new Set(changes.flatMap((each) => findChangeWarnings(each, context)))].slice(0, MAX_WARNINGS)
