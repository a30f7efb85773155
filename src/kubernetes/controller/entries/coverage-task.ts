/**
 * Writes the condition `Enforceable` of ServiceIntentions, from the caches of pod registration.
 *
 * It is not a part of `Synced`, on which deployments wait: intentions are applied before the pods get their sidecars.
 */
import { type HttpClient, readServiceLocations } from '#client'
import type { CustomResourceKind, CustomResourceObject } from '../../definitions/custom-resources.ts'
import { namespaceOf } from '../../definitions/namespace-rules.ts'
import type { ServiceNaming } from '../../definitions/naming.ts'
import { recordedIdentityOf } from '../../injection/pod-identity.ts'
import type { RegistrationInformers } from '../../registration/registration-informers.ts'
import { isMarkedForDeletion } from './entry-claims.ts'
import { type CoverageGap, IntentionCoverage, surveySidecars, type UncoveredService } from './intention-coverage.ts'
import { currentCondition, type ResourceStatusWriter, succeeded, type Verdict } from './resource-status.ts'

const keysOf = ({ namespace, pods }: UncoveredService) => [...pods].map((pod) => `${namespace}/${pod}`)

function verdictOf(gap: CoverageGap | undefined): Verdict {
  if (gap === undefined) return succeeded([])
  const { reason, message } = gap
  return {
    status: reason === 'NarrowWildcard' || reason === 'PodsWithoutSidecar' ? 'False' : 'Unknown',
    reason,
    message,
  }
}

export class CoverageReporter {
  readonly #kind: CustomResourceKind
  readonly #naming: ServiceNaming
  readonly #informers: RegistrationInformers | undefined
  readonly #status: ResourceStatusWriter
  /** The endpoints that had no injected pod in the last run. */
  #suspects: ReadonlySet<string> = new Set()

  /** @param informers - undefined if injection is disabled */
  constructor(
    kind: CustomResourceKind,
    naming: ServiceNaming,
    informers: RegistrationInformers | undefined,
    status: ResourceStatusWriter,
  ) {
    this.#kind = kind
    this.#naming = naming
    this.#informers = informers
    this.#status = status
  }

  /**
   * Updates the resources that the local task has reconciled.
   *
   * @returns whether the run must be repeated soon, to confirm what it has seen
   * @throws the errors of the servers and of the Kubernetes API
   */
  async report(objects: readonly CustomResourceObject[], client: HttpClient): Promise<boolean> {
    const live = objects.filter((each) => !isMarkedForDeletion(each) && currentCondition(each, 'Synced'))
    if (live.length === 0) return false
    const informers = this.#informers
    await informers?.ready
    const locations = await readServiceLocations(client)
    const survey = surveySidecars(
      informers?.services.all ?? [],
      informers?.services.slices ?? [],
      (namespace, name) => {
        const pod = informers?.pods.get(name, namespace)
        return { hasSidecar: pod !== undefined, identity: pod && recordedIdentityOf(pod) }
      },
    )
    // The watches of pods and of EndpointSlices lag behind each other, so a pod counts only in its second run.
    const uncovered = survey.uncovered.filter((each) => keysOf(each).some((key) => this.#suspects.has(key)))
    this.#suspects = new Set(survey.uncovered.flatMap(keysOf))
    const confirmed = new IntentionCoverage({ ...survey, uncovered }, locations, this.#naming)
    const suspected =
      uncovered.length < survey.uncovered.length ? new IntentionCoverage(survey, locations, this.#naming) : undefined
    const isSurveyed = (namespace: string) => informers?.includes(namespace) === true
    const failures: unknown[] = []
    let isWaiting = false
    for (const object of live) {
      const seesAll = namespaceOf(object) === this.#naming.releaseNamespace
      const gapIn = (coverage: IntentionCoverage) => coverage.gapOf({ kind: this.#kind, object }, seesAll, isSurveyed)
      const gap = gapIn(confirmed)
      if (suspected && gapIn(suspected)?.message !== gap?.message) {
        isWaiting = true
        if (gap?.reason !== 'PodsWithoutSidecar') continue
      }
      this.#status.note(object, { Enforceable: verdictOf(gap) })
      await this.#status.write(object).catch((error: unknown) => failures.push(error))
    }
    if (failures.length > 0) throw failures[0]
    return isWaiting
  }
}
