/**
 * Writes the condition `Enforceable` of the ServiceDefaults that have rate limits. An edit of a Service, such as a
 * renamed port, can end a limit without any change of the resource.
 */
import { type HttpClient, PORT_PROTOCOLS_RESOURCE, serviceHealthResource } from '#client'
import { findNoEffectWarnings, findUnusedRateLimits } from '#mesh'
import type { CustomResourceKind, CustomResourceObject } from '../../definitions/custom-resources.ts'
import { buildDesiredConfigEntries } from '../../definitions/desired-entries.ts'
import type { ServiceNaming } from '../../definitions/naming.ts'
import { isMarkedForDeletion } from './entry-claims.ts'
import { currentCondition, type ResourceStatusWriter, succeeded } from './resource-status.ts'

/** A resource whose limits were removed must still lose a false condition. */
const isConcerned = ({ spec, status }: CustomResourceObject): boolean =>
  Boolean(spec?.['rateLimits'] || status?.conditions?.some(({ type }) => type === 'Enforceable'))

/** Updates the resources that the local task has reconciled. @throws the errors of the servers and of the Kubernetes API */
export async function reportLimitCoverage(
  kind: CustomResourceKind,
  objects: readonly CustomResourceObject[],
  { naming, client, status }: { naming: ServiceNaming; client: HttpClient; status: ResourceStatusWriter },
): Promise<void> {
  const failures: unknown[] = []
  for (const object of objects) {
    if (!isConcerned(object) || isMarkedForDeletion(object) || !currentCondition(object, 'Synced')) continue
    const problems = new Set<string>()
    let verdict = succeeded([])
    for (const { name, entry, isAlias } of buildDesiredConfigEntries({ kind, object }, '', naming).entries) {
      if (isAlias || entry?.Kind !== 'service-defaults' || !entry.RateLimits) continue
      const [instances, ports] = await Promise.all([
        client.get(serviceHealthResource(name)),
        client.get(PORT_PROTOCOLS_RESOURCE, { query: { service: name } }),
      ])
      if (instances.length === 0) {
        const message = `the service ${JSON.stringify(name)} has no instance in the mesh`
        verdict = { status: 'Unknown', reason: 'NotObserved', message }
      }
      // With the protocol "tcp", a further port can still serve HTTP.
      const ofEntry = ports.length > 0 && !entry.Destination ? [] : findNoEffectWarnings(entry)
      for (const each of ofEntry) if (each.startsWith('RateLimits')) problems.add(each)
      for (const each of findUnusedRateLimits(entry, instances, ports)) problems.add(each)
    }
    const message = [...problems].join('; ')
    status.note(object, {
      Enforceable: message ? { status: 'False', reason: 'LimitNotApplied', message } : verdict,
    })
    await status.write(object).catch((error: unknown) => failures.push(error))
  }
  if (failures.length > 0) throw failures[0]
}
