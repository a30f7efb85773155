/**
 * Decides which GatewayClasses the controller serves, and writes their status.
 */
import { MINUTE_MS } from '#base'
import type { InformerDependencies } from '../../api/informer.ts'
import { formatKubeTimestamp } from '../../api/resources.ts'
import { findOtherOwningHelmRelease, isGatewayClassOfRelease } from '../../gateway-api/class-owner.ts'
import { supportedFeatures } from '../../gateway-api/features.ts'
import { acceptedCondition, createCondition, GATEWAY_CLASSES, type GatewayClass } from '../../gateway-api/objects.ts'
import { type ListenersStatus, withTransitionTimes } from '../../gateway-api/statuses.ts'
import type { ControllerSettings } from '../settings.ts'
import type { GatewayApiInformers, OptionalCrdInformer } from './gateway-api-informers.ts'
import { writeStatusIfChanged } from './gateway-status-writer.ts'

/** How long the controller omits `status.supportedFeatures` after the API server has rejected the field. */
const FEATURES_RETRY_MS = 10 * MINUTE_MS

export class GatewayClassReconciler {
  readonly #settings: ControllerSettings['apiGateways']
  readonly #release: string
  readonly #dependencies: InformerDependencies
  readonly #classes: OptionalCrdInformer<GatewayClass>
  #featuresRefusedMs = Number.NEGATIVE_INFINITY

  constructor(
    { apiGateways, release }: ControllerSettings,
    dependencies: InformerDependencies,
    informers: GatewayApiInformers,
  ) {
    this.#settings = apiGateways
    this.#release = release
    this.#dependencies = dependencies
    this.#classes = informers.discover(GATEWAY_CLASSES)
  }

  /**
   * Whether this release manages a GatewayClass. True for the configured default class even if it does not exist yet.
   */
  isOwn(name: string): boolean {
    const found = this.#classes.get(name)
    return found ? isGatewayClassOfRelease(found, this.#release) : name === this.#settings.className
  }

  isOfOtherRelease(name: string): boolean {
    const found = this.#classes.get(name)
    return found !== undefined && findOtherOwningHelmRelease(found, this.#release) !== undefined
  }

  /**
   * Returns why a GatewayClass is not accepted, if so. `parametersRef` is unsupported, and ignoring it could drop
   * access restrictions. The release's default class is exempt, because the Helm values configure it.
   */
  problemOf(name: string): string | undefined {
    if (name === this.#settings.className || this.#classes.get(name)?.spec.parametersRef === undefined) return undefined
    return `spec.parametersRef of GatewayClass "${name}" is not supported: use connectInject.apiGateway.managedGatewayClass`
  }

  /** Writes the status of this release's GatewayClasses. @returns the errors for writes that the API server rejected */
  async updateStatus(): Promise<readonly Error[]> {
    const { api, clock } = this.#dependencies
    const refusals: Error[] = []
    for (const each of this.#classes.all.filter((each) => isGatewayClassOfRelease(each, this.#release))) {
      const problem = this.problemOf(each.metadata.name)
      const conditions = withTransitionTimes(
        [
          problem === undefined
            ? acceptedCondition()
            : createCondition('Accepted', false, 'InvalidParameters', problem),
        ],
        (each.status as Partial<ListenersStatus> | undefined)?.conditions,
        { now: formatKubeTimestamp(clock.wallMs()), generation: each.metadata.generation ?? 0 },
      )
      const write = (more: object) => writeStatusIfChanged(api, GATEWAY_CLASSES, each, { conditions, ...more })
      const hasFeatures = clock.nowMs() - this.#featuresRefusedMs >= FEATURES_RETRY_MS
      if (hasFeatures && !(await write({ supportedFeatures: supportedFeatures(this.#settings) }))) continue
      // Write the status without `supportedFeatures`, which the standard CRDs have only since Gateway API 1.4.
      const refusal = await write({})
      if (refusal) refusals.push(refusal)
      else if (hasFeatures) this.#featuresRefusedMs = clock.nowMs()
    }
    return refusals
  }
}
