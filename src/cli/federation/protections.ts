/**
 * Shows which of the federation's security features ("protections") are in effect, and which datacenters prevent the
 * remaining features from taking effect. Used by `hanse federation status` and `hanse federation members`.
 */
import { joinLines } from '#base'
import type { PromotionReadiness, SecurityFeatureStatus } from '#codec'

/** Maximum number of blocking datacenters listed for each protection. A large federation may have hundreds. */
const MAX_DATACENTERS_SHOWN = 5

export function formatSecurityFeatures(protections: readonly SecurityFeatureStatus[] | null): string {
  if (!protections?.length) return ''
  const lines = protections.flatMap(({ Name, Description, InEffect, PreventedBy, Remedy }) => {
    const preventing = PreventedBy ?? []
    const more = preventing.length - MAX_DATACENTERS_SHOWN
    return [
      `  ${Name}: ${InEffect ? 'in effect' : 'not in effect'} (${Description})`,
      ...preventing
        .slice(0, MAX_DATACENTERS_SHOWN)
        .map((each) => `    prevented by ${each.Datacenter}: ${each.Reason}`),
      ...(more > 0 ? [`    and by ${more} more`] : []),
      ...(Remedy === '' ? [] : [`    to enable it, ${Remedy}`]),
    ]
  })
  return joinLines(['Protections:', ...lines])
}

/** Says whether a secondary could replace a lost primary; empty without a secondary. */
export function formatPromotionReadiness(readiness: PromotionReadiness | null): string {
  if (!readiness) return ''
  const candidates = `Could take over: ${readiness.Candidates?.join(', ') || 'none'}`
  return readiness.Prepared
    ? `Promotion is prepared. ${candidates}`
    : `Promotion is not prepared (run in the primary: hanse federation prepare-promotion). ${candidates}`
}
