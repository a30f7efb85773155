/**
 * Publishes audit labels, egress labels and PortExceptions to the cluster's servers, and reports each exception's status.
 */
import { isDeepStrictEqual } from 'node:util'
import { errorMessageOf, HanseError } from '#base'
import type { HttpClient } from '#client'
import { NamespacePolicy } from '#codec'
import { OptionalCrdInformer } from '../api/discovered-informer.ts'
import { Informer, type InformerDependencies } from '../api/informer.ts'
import type { KubeObject } from '../api/kube-api.ts'
import { NamespaceQuota } from '../api/namespace-quota.ts'
import { throwMostUrgent } from '../api/rejections.ts'
import { formatKubeTimestamp, NAMESPACES, PODS } from '../api/resources.ts'
import { namespaceOf } from '../definitions/namespace-rules.ts'
import { AUDIT_LABEL, PORT_EXCEPTIONS, type PortException } from '../definitions/port-exceptions.ts'
import { INJECTED_METADATA_KEYS } from '../injection/annotations.ts'
import type { InjectionSettings } from '../injection/injection-settings.ts'
import { RECORD_APIS } from '../record-apis.ts'
import { type MeshPod, trimPod } from '../registration/trimmed-objects.ts'
import { EgressInformers } from './egress-informers.ts'
import { type ExceptionCondition, exceptionConditions } from './exception-status.ts'
import { isAudited, planNamespacePolicies } from './policy-plan.ts'

/** So that one namespace's resources cannot delay the policies of the others. */
const MAX_STATUS_WRITES = { perNamespace: 8, perRun: 32 }

const statusOf = (error: unknown) => (error instanceof HanseError ? error.facts['statusCode'] : undefined)

function trimException(object: PortException): PortException {
  const { name, creationTimestamp = '', generation = 0 } = object.metadata
  return { ...object, metadata: { name, namespace: namespaceOf(object), creationTimestamp, generation } }
}

/** Returns what the cluster's exceptions get around, or why that is unknown. */
const readBypasses = (client: HttpClient) => client.get(RECORD_APIS.exceptionBypasses).catch(errorMessageOf)

/** Runs on the leader. */
export class NamespacePolicyController {
  readonly #settings: InjectionSettings
  readonly #dependencies: InformerDependencies
  readonly #onChange: () => void
  readonly #namespaces: Informer<KubeObject> | undefined
  readonly #exceptions: OptionalCrdInformer<PortException> | undefined
  readonly #egress: EgressInformers
  /** The pods without a sidecar, for each namespace in audit mode. */
  readonly #pods = new Map<string, { readonly informer: Informer<MeshPod>; readonly stop: AbortController }>()

  constructor(
    settings: { readonly injection: InjectionSettings; readonly customResources: boolean },
    dependencies: InformerDependencies,
    onChange: () => void,
  ) {
    this.#settings = settings.injection
    this.#dependencies = dependencies
    this.#onChange = onChange
    this.#egress = new EgressInformers(settings.injection, dependencies, onChange)
    if (settings.injection.allowAuditMode)
      this.#namespaces = new Informer(
        { resource: NAMESPACES, labelSelector: `${AUDIT_LABEL}=true`, onChange },
        dependencies,
      )
    if (settings.customResources)
      this.#exceptions = new OptionalCrdInformer(
        { resource: PORT_EXCEPTIONS, trim: trimException, onChange },
        dependencies,
      )
  }

  /** @throws the first failed write, after the other namespaces have been written */
  async reconcile(client: HttpClient): Promise<void> {
    // An informer that has not listed yet would look as if all labels and exceptions had been removed.
    await Promise.all([this.#namespaces?.ready, this.#exceptions?.ready, this.#egress.ready])
    const audited = await this.#audited()
    const exceptions = this.#exceptions?.all ?? []
    const stored = await this.#read(client)
    const egress = this.#egress.inputs(stored !== undefined)
    const { policies, problems } = planNamespacePolicies(audited, exceptions, egress, this.#settings)
    const failures = new Map<string, unknown>()
    for (const Namespace of new Set([...(stored?.keys() ?? []), ...policies.keys()])) {
      const body = NamespacePolicy.toJson(policies.get(Namespace) ?? NamespacePolicy.of({ Namespace }))
      if (isDeepStrictEqual(body, stored?.get(Namespace))) continue
      await client
        .expect('PUT', RECORD_APIS.namespacePolicies.path, { body })
        .catch((error: unknown) => failures.set(Namespace, error))
    }
    const bypasses = exceptions.length > problems.size ? await readBypasses(client) : []
    await this.#writeStatuses(exceptions, (object) => {
      const failure = failures.get(namespaceOf(object))
      const problem = problems.get(object) ?? (failure === undefined ? '' : errorMessageOf(failure))
      return exceptionConditions(object, problem, bypasses)
    })
    throwMostUrgent([...failures.values()])
  }

  /** Returns the stored policies as JSON, by namespace; undefined if the controller may not read them. */
  async #read(client: HttpClient): Promise<ReadonlyMap<string, unknown> | undefined> {
    const { allowAuditMode, allowPortExceptions } = this.#settings
    const stored = await client.get(RECORD_APIS.namespacePolicies).catch((error: unknown) => {
      // A release that manages its own ACLs and uses neither feature need not grant `mesh:read`.
      if (allowAuditMode || allowPortExceptions || statusOf(error) !== 403) throw error
      return undefined
    })
    return stored && new Map(stored.map((each) => [each.Namespace, NamespacePolicy.toJson(each)]))
  }

  #audited() {
    const namespaces = (this.#namespaces?.all ?? []).filter((each) => isAudited(each, this.#settings))
    const names = new Set(namespaces.map(({ metadata }) => metadata.name))
    for (const [name, { stop }] of this.#pods) {
      if (names.has(name)) continue
      stop.abort()
      this.#pods.delete(name)
    }
    return Promise.all(
      namespaces.map(async (namespace) => {
        const informer = this.#pods.get(namespace.metadata.name)?.informer ?? this.#watchPods(namespace.metadata.name)
        await informer.ready
        return { namespace, pods: informer.all }
      }),
    )
  }

  #watchPods(namespace: string): Informer<MeshPod> {
    const stop = new AbortController()
    const informer = new Informer<MeshPod>(
      {
        resource: PODS,
        namespace,
        labelSelector: `!${INJECTED_METADATA_KEYS.status}`,
        filter: ({ spec }) => !spec.hostNetwork,
        trim: trimPod,
        onChange: this.#onChange,
      },
      { ...this.#dependencies, signal: AbortSignal.any([this.#dependencies.signal, stop.signal]) },
    )
    this.#pods.set(namespace, { informer, stop })
    return informer
  }

  /** Each write triggers another run, which continues with the remaining objects. */
  async #writeStatuses(
    objects: readonly PortException[],
    conditionsOf: (object: PortException) => readonly ExceptionCondition[],
  ): Promise<void> {
    const { api, clock } = this.#dependencies
    const outdated = objects.filter((object) => {
      const [stored, wanted] = [object.status?.conditions ?? [], conditionsOf(object)]
      const isStored = ({ status, message }: ExceptionCondition, at: number) =>
        stored[at]?.status === status &&
        stored[at].message === message &&
        stored[at].observedGeneration === object.metadata.generation
      return stored.length !== wanted.length || !wanted.every(isStored)
    })
    const quota = new NamespaceQuota(MAX_STATUS_WRITES.perNamespace, MAX_STATUS_WRITES.perRun)
    for (const object of outdated.filter((each) => quota.take(namespaceOf(each), 1))) {
      const conditions = conditionsOf(object).map((each) => ({
        ...each,
        observedGeneration: object.metadata.generation,
        lastTransitionTime:
          object.status?.conditions?.find(({ type, status }) => type === each.type && status === each.status)
            ?.lastTransitionTime ?? formatKubeTimestamp(clock.wallMs()),
      }))
      await api
        .merge(PORT_EXCEPTIONS, object.metadata, { status: { conditions } }, 'status')
        .catch((error: unknown) => {
          if (statusOf(error) !== 404) throw error
        })
    }
  }
}
