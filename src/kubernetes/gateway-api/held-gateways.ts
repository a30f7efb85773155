/**
 * Computes the record of a held Gateway: its stored record, without the listeners and certificates that have since been
 * withdrawn. An unedited listener follows its Secrets and ConfigMaps, if they are readable. See unknown-kinds.ts. No I/O.
 */

import { isDeepStrictEqual } from 'node:util'
import type { GatewayCertificate, KubernetesGateway, KubernetesListener } from '#codec'
import { sealListener } from '#mesh'
import {
  type CertificateReferrer,
  type CertificateResolverInputs,
  isReferenceProblem,
  resolveCertificate,
} from './certificates.ts'
import { decodeAttachedSource, decodeSource } from './last-good.ts'
import { admitsListenerSet, type ListenerSetPlanInputs } from './listener-sets.ts'
import { isListenerServed, planListener } from './listeners.ts'
import type { GatewayPlan } from './plan.ts'
import { type Holdable, listenerSetOf, type UnknownKinds } from './unknown-kinds.ts'

export type HeldGatewayInputs = ListenerSetPlanInputs & { readonly unknown: UnknownKinds }

interface HeldRecordInputs extends HeldGatewayInputs {
  /** Whether a gateway's pods mount a Secret. Those of a held gateway are not replaced. */
  isMounted(plan: GatewayPlan, secret: string): boolean
}

/** Whether a held Gateway may still have a listener of its stored record. */
export function retainsListener(plan: GatewayPlan, name: string, objects: HeldGatewayInputs): boolean {
  const set = listenerSetOf(name)
  if (set && objects.unknown.has('ListenerSet')) return admitsListenerSet(plan.gateway, set, plan.name, objects)
  return plan.record?.Listeners?.some(({ Name }) => Name === name) === true
}

/** Returns undefined for a Gateway that has no stored record. */
export function heldGatewayRecord(plan: GatewayPlan, objects: HeldRecordInputs): KubernetesGateway | undefined {
  const original = objects.unknown.storedGateway(plan.name)
  if (original === undefined) return undefined
  const stored = withCurrentReferences(original, plan, objects)
  const retained = (stored.Listeners ?? [])
    .filter(({ Name }) => retainsListener(plan, Name, objects))
    .map((listener) => {
      // A new or changed GatewayPolicy does not wait.
      const access = plan.record?.Listeners?.find(({ Name }) => Name === listener.Name)?.Access
      return access ? sealListener(listener, access) : listener
    })
  const Certificates = (stored.Certificates ?? []).flatMap((certificate) => {
    const referrers = retained.flatMap(({ Name, Certificates }) =>
      Certificates?.includes(certificate.Name) ? [listenerSetOf(Name)] : [],
    )
    if (stored.ClientCertificate === certificate.Name) referrers.push(undefined)
    const versions = referrers.flatMap((set) => {
      const from = { kind: set ? 'ListenerSet' : 'Gateway', namespace: set?.namespace ?? stored.Namespace } as const
      return currentCertificate(certificate, from, objects) ?? []
    })
    return versions.find(({ PrivateKey }) => PrivateKey !== '') ?? versions.slice(0, 1)
  })
  // The servers never return a private key, so a record that needs an unreadable one cannot be written again. Its
  // withdrawn listeners still lose their routes.
  if (Certificates.some(({ PrivateKey }) => PrivateKey === '')) return original
  const exists = (name: string) => Certificates.some(({ Name }) => Name === name)
  return {
    ...stored,
    Listeners: retained.flatMap((listener) => withCertificates(listener, exists) ?? []),
    Certificates,
    ClientCertificate: exists(stored.ClientCertificate) ? stored.ClientCertificate : '',
  }
}

/**
 * Takes from the plan each listener, and the client certificate, that the stored `Source` already has and that needs no
 * unknown kind. Otherwise a Secret that is deleted and created again would stay lost.
 */
function withCurrentReferences(
  stored: KubernetesGateway,
  plan: GatewayPlan,
  objects: HeldRecordInputs,
): KubernetesGateway {
  const { gateway, record } = plan
  const good = decodeSource(gateway, stored.Source)
  if (!record || !good || !isDeepStrictEqual(good.spec.tls, gateway.spec.tls)) return stored
  const isKnown = (resolve: () => unknown) =>
    objects.unknown.track((): Holdable => {
      resolve()
      return {}
    }).heldBy === undefined
  const isUsable = (name: string) =>
    record.Certificates?.some((each) => each.Name === name && (!each.AreFiles || objects.isMounted(plan, name)))
  const referrer = (kind: CertificateReferrer['kind'], namespace = '') => ({ kind, namespace, mountsSecrets: false })
  const own = referrer('Gateway', gateway.metadata.namespace)
  const planned = [
    { from: own, before: good.spec.listeners, listeners: plan.listeners },
    ...plan.listenerSets.map(({ listenerSet, listeners }) => ({
      from: referrer('ListenerSet', listenerSet.metadata.namespace),
      before: decodeAttachedSource(listenerSet, stored.Source)?.spec.listeners ?? [],
      listeners,
    })),
  ].flatMap(({ from, before, listeners }) =>
    listeners.map((each) => ({
      ...each,
      from,
      isEdited: !before.some((old) => isDeepStrictEqual(old, each.listener)),
    })),
  )
  const edited = new Set(planned.flatMap(({ isEdited, recordName }) => (isEdited ? recordName : [])))
  // The stored version of an edited listener may conflict with another listener on its port.
  const heldPorts = new Set(stored.Listeners?.flatMap(({ Name, Port }) => (edited.has(Name) ? Port : [])))
  const current = planned
    .filter((each) => !each.isEdited && isListenerServed(each) && !heldPorts.has(each.listener.port))
    .filter(({ certificates }) => certificates.every(({ Name }) => isUsable(Name)))
    .filter(({ listener, from }) => isKnown(() => planListener(listener, gateway, from, objects)))
    .flatMap(({ recordName }) => record.Listeners?.find(({ Name }) => Name === recordName) ?? [])
  const ref = gateway.spec.tls?.backend?.clientCertificateRef
  const hasClient = ref && isUsable(record.ClientCertificate) && isKnown(() => resolveCertificate(ref, own, objects))
  const ClientCertificate = hasClient ? record.ClientCertificate : stored.ClientCertificate
  const used = new Set([ClientCertificate, ...current.flatMap(({ Certificates }) => Certificates ?? [])])
  const certificates = record.Certificates?.filter(({ Name }) => used.has(Name)) ?? []
  return {
    ...stored,
    Listeners: lastByName([...(stored.Listeners ?? []), ...current]),
    Certificates: lastByName([...(stored.Certificates ?? []), ...certificates]),
    ClientCertificate,
  }
}

const lastByName = <T extends { readonly Name: string }>(all: readonly T[]): readonly T[] => [
  ...new Map(all.map((each) => [each.Name, each])).values(),
]

/** Reads a stored certificate again. Returns undefined if its Secret or its ReferenceGrant is known to be gone. */
function currentCertificate(
  stored: GatewayCertificate,
  from: { readonly kind: 'Gateway' | 'ListenerSet'; readonly namespace: string },
  objects: CertificateResolverInputs & { readonly unknown: UnknownKinds },
): GatewayCertificate | undefined {
  const [namespace = '', name = ''] = stored.AreFiles ? [objects.namespace, stored.Name] : stored.Name.split('/')
  // The stored record shows that a grant permitted reading this Secret.
  const referrer = objects.unknown.has('ReferenceGrant') ? { ...from, namespace } : from
  const found = resolveCertificate({ namespace, name }, { ...referrer, mountsSecrets: stored.AreFiles }, objects)
  return isReferenceProblem(found) ? undefined : found
}

/** Without certificates, an HTTPS listener fails every handshake, but a TCP listener would serve plaintext. */
function withCertificates(listener: KubernetesListener, exists: (name: string) => boolean) {
  if ((listener.Certificates ?? []).every(exists)) return listener
  const Certificates = listener.Certificates?.filter(exists) ?? []
  return Certificates.length > 0 || listener.Protocol === 'HTTPS' ? { ...listener, Certificates } : undefined
}
