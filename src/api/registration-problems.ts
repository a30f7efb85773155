/**
 * Rejects service definitions that cannot work as specified, as Consul does: two upstreams on one port, a weight too
 * large for DNS, or an address of the wrong family.
 *
 * Only new problems cause a rejection: a problem that the currently registered service already has is tolerated. A
 * service that an earlier Hanse version accepted can therefore still be re-registered.
 */
import { ipToBytes } from '#base'
import type { AgentServiceDefinition, NodeService } from '#codec'
import type { RegistrationToAuthorize } from '#endpoints'
import { findIntroducedRegistrationProblem } from '#mesh'
import { apiError } from './errors.ts'

type Described = Pick<AgentServiceDefinition | NodeService, 'Kind' | 'Proxy' | 'TaggedAddresses' | 'Weights'>

/** The largest weight of an SRV record. */
const MAX_WEIGHT = 65_535
const FAMILY_BYTES = { ipv4: 4, ipv6: 16 } as const

/**
 * Rejects a registration that introduces a new problem.
 *
 * @param before - the service as currently registered
 * @throws HanseError INVALID_DEFINITION
 */
export function validateServiceChange(service: Described, before: Described | undefined): void {
  const known = new Set(before === undefined ? [] : problemsOf(before))
  const text = [...problemsOf(service)].find((problem) => !known.has(problem))
  if (text !== undefined) throw apiError('INVALID_DEFINITION', { text })
}

/**
 * Rejects a proxy registration whose configuration Envoy would reject. Also checks a nested `SidecarService`.
 *
 * @throws HanseError INVALID_DEFINITION
 */
export function rejectInvalidProxies({ services, held }: RegistrationToAuthorize, datacenter: string): void {
  for (const service of services) {
    const problem = findIntroducedRegistrationProblem(service, held.services(service.ID)[0], datacenter)
    if (problem === undefined) continue
    throw apiError('INVALID_DEFINITION', {
      text: `Invalid ${service.Kind ? 'proxy' : 'service'} "${service.ID}": ${problem}`,
    })
  }
}

function* problemsOf({ Kind, Proxy: proxy, TaggedAddresses, Weights }: Described): Generator<string> {
  if (Weights !== null && Math.max(Weights.Passing, Weights.Warning) > MAX_WEIGHT) {
    yield `Invalid Weights: DNS Weight must be between 0 and ${MAX_WEIGHT}`
  }
  for (const [tag, { Address }] of Object.entries(TaggedAddresses ?? {})) {
    for (const [family, length] of Object.entries(FAMILY_BYTES)) {
      if (!tag.endsWith(`_${family}`) || ipToBytes(Address)?.length === length) continue
      yield `Service tagged address "${tag}" must be a valid ${family} address`
    }
  }
  if (Kind !== 'connect-proxy') return
  const taken = new Set<string>()
  for (const { LocalBindAddress, LocalBindPort, LocalBindSocketPath } of proxy?.Upstreams ?? []) {
    if (LocalBindPort === 0 || LocalBindSocketPath !== '') continue
    const at = `${LocalBindAddress || '127.0.0.1'}:${LocalBindPort}`
    if (taken.has(at)) {
      yield `upstreams cannot contain duplicates by local bind address and port; "${at}" is specified twice`
    }
    taken.add(at)
  }
}
