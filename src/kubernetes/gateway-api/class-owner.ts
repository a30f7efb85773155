/**
 * Decides which Helm release serves a GatewayClass. `controllerName` cannot decide this, because it is the same for all
 * releases in a cluster. No I/O.
 */
import type { KubeObject } from '../api/kube-api.ts'
import { GATEWAY_CONTROLLER_NAME } from './statuses.ts'

/** The fields of a GatewayClass that decide who owns it. */
export interface GatewayClassObject extends KubeObject {
  readonly spec?: { readonly controllerName?: string }
}

/**
 * Returns the name of the other Helm release that owns a GatewayClass, if any. The `release` label counts only together
 * with `app=consul`, because unrelated charts use a `release` label too.
 */
export function findOtherOwningHelmRelease(
  { metadata: { labels = {} } }: KubeObject,
  release: string,
): string | undefined {
  return labels['app'] === 'consul' && labels['release'] !== release ? labels['release'] : undefined
}

/** Whether a GatewayClass names Hanse's controller, and no other release owns it. */
export const isGatewayClassOfRelease = (gatewayClass: GatewayClassObject, release: string): boolean =>
  gatewayClass.spec?.controllerName === GATEWAY_CONTROLLER_NAME &&
  findOtherOwningHelmRelease(gatewayClass, release) === undefined
