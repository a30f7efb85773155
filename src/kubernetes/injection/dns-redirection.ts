/**
 * Decides whether a pod sends its queries for mesh names to the servers, instead of to cluster DNS. No I/O.
 */
import { AnnotationReader, isFalseString, isTrueString } from './annotations.ts'
import type { InjectionSettings } from './injection-settings.ts'
import type { PodMeshOptions } from './pod-options.ts'
import { INIT_CONTAINER_NAME, type InjectablePod } from './pods.ts'

export const CONSUL_DNS = 'consul-dns'

/** Whether the pod's owner has asked for redirection. */
export const asksForDnsRedirection = (annotations: AnnotationReader): boolean =>
  isTrueString(annotations.text(CONSUL_DNS))

/** Returns why neither the annotation nor `dns.enableRedirection` has an effect on a pod. */
export function whyDnsRedirectionIsIgnored(options: PodMeshOptions, settings: InjectionSettings): string | undefined {
  if (!options.transparentProxy) return 'transparent proxy is off'
  return settings.dnsRedirection.domains?.length ? undefined : 'it requires dns.enabled, with a cluster IP'
}

/**
 * Returns the flags for the init container. Without an address, the pod still starts, and reports the missing rules.
 * @throws ANNOTATION_INVALID
 */
export function dnsRedirectionFlags(
  { metadata }: InjectablePod,
  options: PodMeshOptions,
  settings: InjectionSettings,
  address: string | undefined,
): readonly string[] {
  const { byDefault } = settings.dnsRedirection
  if (whyDnsRedirectionIsIgnored(options, settings)) return []
  if (!new AnnotationReader(metadata.annotations).bool(CONSUL_DNS, byDefault)) return []
  return flagsFor(settings, address)
}

const flagsFor = ({ dnsRedirection: { domains } }: InjectionSettings, address: string | undefined) => [
  `-redirect-dns=${domains?.join()}`,
  ...(address ? [`-dns-server=${address}`] : []),
]

/** Whether an injected pod lacks the rules that it would get now. */
export function hasOutdatedDnsRedirection(
  { metadata, spec }: InjectablePod,
  { transparentProxy }: PodMeshOptions,
  settings: InjectionSettings,
  address: string,
): boolean {
  const annotation = new AnnotationReader(metadata.annotations).text(CONSUL_DNS)
  const isWanted = settings.dnsRedirection.byDefault ? !isFalseString(annotation) : isTrueString(annotation)
  const init = spec.initContainers?.find(({ name }) => name === INIT_CONTAINER_NAME)
  const words = [init?.['command'], init?.['args']].flat()
  return isWanted && transparentProxy && !flagsFor(settings, address).every((flag) => words.includes(flag))
}
