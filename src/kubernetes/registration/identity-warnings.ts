/**
 * Warns at admission if a Service is about to change the identity of running pods, as it can unless their identity is
 * fixed. The review includes the warnings of exposure-warnings.ts, and never rejects the Service.
 */
import { isDeepStrictEqual } from 'node:util'
import { SECOND_MS } from '#base'
import type { KubeApi, KubeObject } from '../api/kube-api.ts'
import { PODS, SERVICE_ACCOUNTS, SERVICES } from '../api/resources.ts'
import { exposureWarnings, isNewlyExposed } from '../audit/exposure-warnings.ts'
import { INJECTED_PODS_SELECTOR } from '../injection/annotations.ts'
import type { InjectionSettings } from '../injection/injection-settings.ts'
import { recordedIdentityOf } from '../injection/pod-identity.ts'
import { ANY_LOGIN, createServiceNameAuthorizer } from './pod-authorization.ts'
import { planPodRegistration, shouldRegisterPod } from './pod-plan.ts'
import { isServiceIgnored, ServiceIndex } from './service-index.ts'
import { type MeshPod, type TrimmedKubeService, trimPod, trimService, trimServiceAccount } from './trimmed-objects.ts'

/** Below the webhook's timeout. */
const LOOKUP_TIMEOUT_MS = 2 * SECOND_MS
/** Each review lists the pods of a namespace. Further reviews give no warnings. */
const MAX_CONCURRENT_REVIEWS = 8
const MAX_WARNINGS = 10
/** A Service that is being created is the newest. */
const NEWEST = '9999'
const RENAMING = "Denies of the old name's calls will apply to the new one, other intentions will not: update them"
/** With ACLs, a flat name needs `service:write`, which a ServiceAccount has for its own name. */
const DEREGISTRATION =
  'A pod is deregistered unless its ServiceAccount may write the new name: name a Service after the account'

/** A write of a Service. `before` is undefined for a creation, and `after` for a deletion. */
export interface ServiceChange {
  readonly before: TrimmedKubeService | undefined
  readonly after: TrimmedKubeService | undefined
}

/** The objects of one namespace. `accounts` is undefined without ACLs. */
interface NamespaceObjects {
  readonly pods: readonly MeshPod[]
  readonly services: readonly TrimmedKubeService[]
  readonly accounts: readonly KubeObject[] | undefined
}

/** Returns one warning for each pair of an old and a new identity. */
function identityWarnings(
  { before, after }: ServiceChange,
  objects: NamespaceObjects,
  settings: InjectionSettings,
): string[] {
  const others = objects.services.filter(({ metadata }) => metadata.name !== (after ?? before)?.metadata.name)
  const creationTimestamp = before?.metadata.creationTimestamp ?? NEWEST
  const indexes = [before, after].map(
    (own) => new ServiceIndex(own ? [...others, { ...own, metadata: { ...own.metadata, creationTimestamp } }] : others),
  )
  const accounts = objects.accounts && new Map(objects.accounts.map((each) => [each.metadata.name, each]))
  const changes = objects.pods.flatMap((pod) => {
    const rules = createServiceNameAuthorizer(pod, { settings, logins: accounts && { rights: ANY_LOGIN, accounts } })
    try {
      const plans = indexes.map((services) => planPodRegistration(pod, { settings, services, rules }))
      const [old, next] = plans.map(({ instances }) => instances[0]?.name)
      const lacksPermission = accounts && !plans[1]?.hasQualifiedNames && next !== rules.accountService
      return old === next ? [] : `from "${old}" to "${next}". ${lacksPermission ? DEREGISTRATION : RENAMING}`
    } catch {
      // The controller reports a pod that it cannot register in an Event.
      return []
    }
  })
  return Array.from(
    Map.groupBy(changes, (change) => change),
    ([change, { length }]) =>
      `this changes the identity of ${length} running ${length === 1 ? 'pod' : 'pods'} ${change}, or set the pod annotation consul.hashicorp.com/connect-service`,
  ).slice(0, MAX_WARNINGS)
}

const selectionOf = (service: TrimmedKubeService | undefined) =>
  service && [service.spec?.selector, isServiceIgnored(service)]

/** Returns the function that gives the warnings for a write of a Service. It throws the API server's errors. */
export function createServiceReviewer(settings: InjectionSettings, hasAcls: boolean, kube: KubeApi) {
  const renamedPods = async (change: ServiceChange, namespace: string, api: KubeApi) => {
    const filter = (pod: MeshPod) =>
      shouldRegisterPod(pod) && !pod.metadata.deletionTimestamp && !recordedIdentityOf(pod)
    const { items: pods } = await api.list(PODS, namespace, {
      labelSelector: INJECTED_PODS_SELECTOR,
      filter,
      trim: trimPod,
    })
    if (pods.length === 0) return []
    const [services, accounts] = await Promise.all([
      api.list(SERVICES, namespace, { trim: trimService }),
      hasAcls ? api.list(SERVICE_ACCOUNTS, namespace, { trim: trimServiceAccount }) : undefined,
    ])
    return identityWarnings(change, { pods, services: services.items, accounts: accounts?.items }, settings)
  }
  let running = 0
  return async (change: ServiceChange, namespace: string): Promise<readonly string[]> => {
    const isSame = isDeepStrictEqual(selectionOf(change.before), selectionOf(change.after))
    const { before, after } = change
    const isExposed = after !== undefined && isNewlyExposed(before, after)
    if ((isSame && !isExposed) || !namespace || running >= MAX_CONCURRENT_REVIEWS) return []
    running++
    try {
      const api = kube.until(AbortSignal.timeout(LOOKUP_TIMEOUT_MS))
      const found = await Promise.all([
        isSame ? [] : renamedPods(change, namespace, api),
        isExposed ? exposureWarnings(after, namespace, settings, api) : [],
      ])
      return found.flat()
    } finally {
      running--
    }
  }
}
