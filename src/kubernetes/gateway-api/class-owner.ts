/**
 * Decides which release serves a GatewayClass. All releases in a cluster have the same `controllerName`. No I/O.
 */
import type { KubeObject } from '../api/kube-api.ts'
import { CONTROLLER_NAME } from './statuses.ts'

export interface ClassObject extends KubeObject {
  readonly spec?: { readonly controllerName?: string }
}

/** The release that a class is labeled with, unless it is `release`. Without `app`, the label may be any chart's. */
export function otherReleaseOf({ metadata: { labels = {} } }: KubeObject, release: string): string | undefined {
  return labels['app'] === 'consul' && labels['release'] !== release ? labels['release'] : undefined
}

export const isOwnClass = (gatewayClass: ClassObject, release: string): boolean =>
  gatewayClass.spec?.controllerName === CONTROLLER_NAME && otherReleaseOf(gatewayClass, release) === undefined
