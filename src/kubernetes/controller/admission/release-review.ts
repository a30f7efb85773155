/**
 * The webhook's decision on one of the chart's own objects: rejects the objects of a destructive change, which
 * `helm template` cannot detect (docs/decisions/0033).
 */
import type { KubeObject } from '../../api/kube-api.ts'
import { GUARD_PREFIX, type GuardRule } from '../release-record.ts'

/** The requests that the guard reviews. The controller writes them into the guard's webhook configuration. */
export const GUARDED_REQUESTS: readonly object[] = Object.entries({
  '': ['configmaps', 'secrets', 'serviceaccounts', 'services'],
  apps: ['daemonsets', 'deployments', 'statefulsets'],
  autoscaling: ['horizontalpodautoscalers'],
  batch: ['jobs'],
  'monitoring.coreos.com': ['podmonitors', 'servicemonitors'],
  'networking.k8s.io': ['ingresses', 'networkpolicies'],
  policy: ['poddisruptionbudgets'],
  'rbac.authorization.k8s.io': ['clusterrolebindings', 'clusterroles', 'rolebindings', 'roles'],
  'scheduling.k8s.io': ['priorityclasses'],
}).map(([group, resources]) => ({
  apiGroups: [group],
  apiVersions: ['*'],
  operations: ['CREATE', 'UPDATE'],
  resources,
  scope: '*',
}))

/** The fields of an admission request that the guard reads. */
export interface ReleaseChange {
  readonly object: KubeObject | null
  readonly oldObject?: KubeObject | null
  readonly dryRun?: boolean
  readonly options?: { readonly fieldManager?: string } | null
}

/** Returns the reason to reject a change; undefined if it is allowed. */
export type ReleaseReviewer = (change: ReleaseChange) => Promise<string | undefined>

/** Creates the reviewer. @param configuration - the name of the guard's ValidatingWebhookConfiguration */
export function createReleaseReviewer(
  configuration: string,
  readRules: () => Promise<readonly GuardRule[]>,
): ReleaseReviewer {
  return async ({ object, oldObject, options, dryRun }) => {
    // Helm checks an upgrade before it sends anything, so a change from Helm that breaks a rule is a rollback.
    const isRollback = options?.fieldManager?.startsWith('helm') === true
    const broken = (await readRules()).flatMap(({ fact, installed, rejects, message, allowsRollback }) => {
      const value = factOf(object, fact)
      // The objects of a rollback to 0.6.0 have no facts about the switches, and a leftover object may keep outdated ones.
      if (value === undefined || value === installed || value === factOf(oldObject, fact)) return []
      if ((isRollback && allowsRollback) || !new RegExp(rejects).test(value)) return []
      return [{ fact, message: message.replaceAll('{value}', () => value) }]
    })
    if (broken.length === 0) return undefined
    const override = `To make the change anyway, first run: kubectl delete validatingwebhookconfiguration ${configuration}`
    let advice = override
    // Kubernetes sends no webhook configuration to a webhook, and kubectl continues after an error.
    if (options?.fieldManager?.startsWith('kubectl') && !dryRun) {
      advice = broken.some(({ fact }) => fact === 'name')
        ? `kubectl still creates the renamed webhooks, which block new mesh pods, so also run: kubectl delete mutatingwebhookconfigurations,validatingwebhookconfigurations --selector ${selectorOf(object)}`
        : `kubectl still changes the webhook configurations, so apply the earlier manifests again now. ${override}`
    }
    return [...broken.map(({ message }) => message), advice].join('. ')
  }
}

const factOf = (object: KubeObject | null | undefined, fact: string): string | undefined =>
  object?.metadata.labels?.[GUARD_PREFIX + fact]

/** Selects the objects of a renamed release. */
const selectorOf = (object: KubeObject | null): string =>
  ['name', 'namespace'].map((fact) => `${GUARD_PREFIX}${fact}=${factOf(object, fact)}`).join()
