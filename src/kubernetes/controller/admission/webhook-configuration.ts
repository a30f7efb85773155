/**
 * Reconciles `caBundle` in the chart's ValidatingWebhookConfiguration or MutatingWebhookConfiguration.
 *
 * The object is watched, because Helm and Argo CD may create it after the controller has started, and `kubectl replace`
 * clears the field.
 */

import { isDeepStrictEqual } from 'node:util'
import { Informer, type InformerDependencies } from '../../api/informer.ts'
import type { KubeObject, KubeResourceType } from '../../api/kube-api.ts'
import { Reconciler } from '../reconciler.ts'

/** The resync interval, which limits how long `caBundle` can stay wrong if the watch fails silently. */
const RESYNC_MS = 10_000

interface Configuration extends KubeObject {
  readonly webhooks?: readonly {
    readonly name: string
    readonly clientConfig: { readonly caBundle?: string }
    readonly rules?: readonly object[]
  }[]
}

export interface WebhookConfigurationOptions {
  readonly resource: KubeResourceType
  readonly name: string
  /** The CA of this replica's serving certificate; undefined until the webhook is serving. */
  readonly caPem: () => string | undefined
  /** The requests that each webhook reviews, if the chart leaves them out so that the webhook waits for a controller. */
  readonly rules?: readonly object[]
  /** Returns the annotations to set on the webhook configuration. */
  readonly annotations?: () => Readonly<Record<string, string>>
  /** Called after each successful run, with the webhook configuration's annotations. */
  readonly onReconciled: (annotations: Readonly<Record<string, string>>) => void
}

/** Starts the reconciler for one webhook configuration. */
export function reconcileWebhookConfiguration(
  options: WebhookConfigurationOptions,
  dependencies: InformerDependencies,
): Reconciler {
  const { resource, name, rules } = options
  const { api } = dependencies
  const run = async () => {
    if (options.caPem() === undefined) return
    const found = await api.get<Configuration>(resource, name)
    const caBundle = Buffer.from(options.caPem() ?? '').toString('base64')
    const annotations = options.annotations?.() ?? {}
    const present = found?.metadata.annotations ?? {}
    const isCurrent =
      found?.webhooks?.every(
        (each) => each.clientConfig.caBundle === caBundle && (!rules || isDeepStrictEqual(each.rules, rules)),
      ) && Object.entries(annotations).every(([key, value]) => present[key] === value)
    if (found?.webhooks !== undefined && !isCurrent) {
      const webhooks = found.webhooks.map((each) => ({
        ...each,
        ...(rules && { rules }),
        clientConfig: { ...each.clientConfig, caBundle },
      }))
      // A merge patch replaces the whole `webhooks` list. Without `resourceVersion`, the patch could undo a Helm
      // upgrade that happened after the configuration was read.
      const metadata = { name, resourceVersion: found.metadata.resourceVersion, annotations }
      await api.merge(resource, { name }, { metadata, webhooks })
    }
    options.onReconciled(present)
  }
  const reconciler = new Reconciler(
    { name: `caBundle of ${resource.kind} "${name}"`, everyMs: RESYNC_MS, run },
    dependencies,
  )
  new Informer({ resource, fieldSelector: `metadata.name=${name}`, onChange: () => reconciler.trigger() }, dependencies)
  return reconciler
}
