/**
 * Resolves the options that decide how a pod's connections look to its application. No I/O.
 */
import { type AnnotationReader, isFalseString, isTrueString } from './annotations.ts'

const LOOPBACK_SOURCE = 'sidecar-proxy-loopback-source'
const PRESERVE_CALLER_IP = 'transparent-proxy-preserve-caller-ip'

const ignoringInvalidValues = (reader: AnnotationReader): Pick<AnnotationReader, 'bool' | 'text'> => ({
  text: (name) => reader.text(name),
  bool: (name, otherwise) => (otherwise ? !isFalseString(reader.text(name)) : isTrueString(reader.text(name))),
})

/** @throws ANNOTATION_INVALID, unless the pod is already injected: that would deregister it */
export function resolveTransparency(
  reader: AnnotationReader,
  { transparentProxy, isStored }: { readonly transparentProxy: boolean; readonly isStored: boolean },
) {
  const annotations = isStored ? ignoringInvalidValues(reader) : reader
  // Applications written for Consul set `connect-service-port`, and may listen only on loopback.
  const ofPort = annotations.text('connect-service-port') === '' ? undefined : 'loopback'
  const ofAnnotations = annotations.bool(PRESERVE_CALLER_IP, false) ? 'podIP' : ofPort
  return {
    /** Whether the annotations make Envoy dial the pod IP, or loopback first; undefined if the pod's naming decides. */
    forwardsTo: transparentProxy ? ofAnnotations : 'loopback',
    avoidsLoopbackSource: !annotations.bool(LOOPBACK_SOURCE, false),
    preservesCallerIP: annotations.bool(PRESERVE_CALLER_IP, true) && transparentProxy,
    refusesUnavailableServices: annotations.bool('transparent-proxy-refuse-unavailable', true) && transparentProxy,
  } as const
}
