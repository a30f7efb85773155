/**
 * The subscriptions of one stream by resource type, and what sending a response changes across them. Pure.
 */

import type { ResourceKind } from '../resources/kinds.ts'
import { CHILD_RESOURCE_KIND } from './encoder.ts'
import type { NackIsolationProbe } from './isolation.ts'
import { childrenToResend } from './resent-children.ts'
import type { Subscription } from './subscription.ts'
import type { DeltaResponse, EncodedResource } from './types.ts'
import { NONCE_BYTES } from './wire.ts'

export class Subscriptions extends Map<ResourceKind, Subscription> {
  #sent = 0

  isInFlight(kinds: readonly ResourceKind[]): boolean {
    return kinds.some((kind) => this.get(kind)?.inFlight.length)
  }

  /** Whether a CDS or EDS response has not been ACKed. */
  get awaitsClusterAck(): boolean {
    return this.isInFlight(['clusters', 'endpoints'])
  }

  /** Returns the version that Envoy has or was sent: empty if none, and undefined if it has not subscribed. */
  knownVersion(kind: ResourceKind, name: string): string | undefined {
    const subscription = this.get(kind)
    return subscription?.isWildcard || subscription?.names.has(name) ? (subscription.known.get(name) ?? '') : undefined
  }

  /** Returns a response, and records it as sent. */
  send(
    kind: ResourceKind,
    subscription: Subscription,
    resources: readonly EncodedResource[],
    removed: readonly string[],
    nowMs: number,
    trial?: NackIsolationProbe,
  ): DeltaResponse {
    if (!trial) this.#expectChildren(kind, subscription, resources)
    const response = this.response(kind, resources, removed)
    subscription.send(response, nowMs, trial)
    return response
  }

  /** Returns a response with the next nonce. The caller must record it in its subscription. */
  response(kind: ResourceKind, resources: readonly EncodedResource[], removed: readonly string[]): DeltaResponse {
    return { kind, nonce: (++this.#sent).toString(16).padStart(NONCE_BYTES, '0'), resources, removed }
  }

  /** Marks the EDS or RDS resources that Envoy needs to warm these clusters or listeners, so that they are sent again. */
  #expectChildren(kind: ResourceKind, parents: Subscription, resources: readonly EncodedResource[]): void {
    const childKind = CHILD_RESOURCE_KIND[kind]
    const children = childKind && this.get(childKind)
    if (!children) return
    for (const resource of resources) {
      const accepted = parents.accepted(resource.name)
      const replaced = accepted?.version === parents.known.get(resource.name) ? accepted : undefined
      for (const name of childrenToResend(resource, replaced)) children.expect(name)
    }
  }
}
