/**
 * Tests the takeover of running pods from the controller of 0.6.0, and the rollback to it. The vector has pods that the
 * injector of 0.6.0 wrote with each `defaults` setting, and the registrations that its controller built for them.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { inject, NO_SERVERS } from '../injection/admission.ts'
import { INJECTED_METADATA_KEYS } from '../injection/annotations.ts'
import { InjectionSettings } from '../injection/injection-settings.ts'
import { recordedIdentityOf } from '../injection/pod-identity.ts'
import { type CatalogRegistration, createPodRegistrationBuilder } from './pod-instances.ts'
import { type MeshPod, type TrimmedKubeService, trimPod } from './trimmed-objects.ts'

interface Recording {
  readonly written: MeshPod
  readonly services: readonly TrimmedKubeService[]
  readonly cases: readonly {
    readonly defaults: string
    readonly settings: Partial<InjectionSettings>
    readonly pod: MeshPod
    readonly registrations: readonly CatalogRegistration[]
  }[]
}

const VECTOR = new URL('../../../test/vectors/shorthand-pods.json', import.meta.url)
const { written, services, cases }: Recording = JSON.parse(readFileSync(VECTOR, 'utf8'))

/** With flat names, a sidecar now tries loopback first, from another source address, and then the pod IP. */
function withLoopbackFirst(registration: CatalogRegistration): CatalogRegistration {
  const proxy: { readonly Config?: object } | undefined = registration.Service['Proxy'] ?? undefined
  if (proxy === undefined) return registration
  const Config = { ...proxy.Config, local_source_address: 'auto', local_fallback_address: '10.1.0.1' }
  const changed = { ...proxy, LocalServiceAddress: '127.0.0.1', Config }
  return { ...registration, Service: { ...registration.Service, Proxy: changed } }
}

for (const { defaults, settings: given, pod, registrations } of cases) {
  const settings = InjectionSettings.of(given)
  const title = `defaults "${defaults}" and ${JSON.stringify(given)}`

  test(`a pod keeps its names, identity and ports: ${title}`, () => {
    const usesPodIP = given.qualifiedNames && given.transparentProxy
    const built = createPodRegistrationBuilder(services, settings)(trimPod(pod))
    assert.deepEqual(
      JSON.parse(JSON.stringify(built)),
      usesPodIP ? registrations : registrations.map(withLoopbackFirst),
    )
  })

  if (defaults !== '0.6') continue
  test(`a new pod has what the controller of 0.6.0 reads: ${title}`, () => {
    const { injected } = inject(written, { settings, servers: () => NO_SERVERS, labelsOf: () => ({}) })
    const loopbackFirst = given.qualifiedNames ? {} : { [INJECTED_METADATA_KEYS.servicePort]: '8080' }
    const metadata = { ...pod.metadata, annotations: { ...pod.metadata.annotations, ...loopbackFirst } }
    assert.deepEqual([injected.metadata, recordedIdentityOf(injected)], [metadata, recordedIdentityOf(pod)])
  })
}
