/**
 * Resolves the options that decide how a pod's connections look to its application. No I/O.
 */
import type { WorkloadOptions } from '#base'
import { type AnnotationReader, isFalseString, isTrueString } from './annotations.ts'

export const LOOPBACK_SOURCE = 'sidecar-proxy-loopback-source'
const PRESERVE_CALLER_IP = 'transparent-proxy-preserve-caller-ip'

/** @throws ANNOTATION_INVALID, unless the pod is already injected: that would deregister it */
export function resolveTransparency(
  annotations: AnnotationReader,
  defaults: WorkloadOptions,
  { transparentProxy, isStored }: { readonly transparentProxy: boolean; readonly isStored: boolean },
) {
  const read = (name: string, otherwise: boolean) => {
    const text = annotations.text(name)
    return isStored ? isTrueString(text) || (otherwise && !isFalseString(text)) : annotations.bool(name, otherwise)
  }
  // Applications written for Consul set `connect-service-port`, and may listen only on loopback.
  const ofPort = annotations.text('connect-service-port') === '' ? undefined : 'loopback'
  const ofAnnotations = read(PRESERVE_CALLER_IP, false) ? 'podIP' : ofPort
  return {
    forwardsTo: transparentProxy ? ofAnnotations : 'loopback',
    avoidsLoopbackSource: !read(LOOPBACK_SOURCE, !defaults.avoidsLoopbackSource),
    preservesCallerIP: read(PRESERVE_CALLER_IP, defaults.preservesCallerIP) && transparentProxy,
    refusesUnavailableServices:
      read('transparent-proxy-refuse-unavailable', defaults.refusesUnavailableServices) && transparentProxy,
  } as const
}
