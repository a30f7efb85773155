/**
 * Badges for a service: its external source, its kind, and whether it is in the mesh.
 */
import type { ServiceSummary } from '../server/responses.ts'

/** Labels for the gateway kinds, which are listed among the services. */
export const GATEWAY_KIND_LABELS: Readonly<Record<string, string>> = {
  'mesh-gateway': 'Mesh gateway',
  'ingress-gateway': 'Ingress gateway',
  'terminating-gateway': 'Terminating gateway',
  'api-gateway': 'API gateway',
}

const SOURCES: Readonly<Record<string, string>> = {
  kubernetes: 'Kubernetes',
  nomad: 'Nomad',
  terraform: 'Terraform',
  aws: 'AWS',
  vault: 'Vault',
}

/** The display name of an `external-source` meta value. */
export function externalSourceLabel(source: string): string {
  return SOURCES[source] ?? source
}

/** The Kubernetes wheel, with seven spokes. */
const WHEEL = Array.from({ length: 7 }, (_, index) => {
  const [x, y] = [Math.sin((index * 2 * Math.PI) / 7), -Math.cos((index * 2 * Math.PI) / 7)]
  return `M${8 + 1.8 * x} ${8 + 1.8 * y}L${8 + 7.4 * x} ${8 + 7.4 * y}`
}).join('')

/**
 * Shows an external source: an icon for Kubernetes, the name for others.
 * @param props.hasWords - show a label next to the icon
 */
export function ExternalSourceBadge({
  source,
  hasWords = false,
}: {
  readonly source: string
  readonly hasWords?: boolean
}) {
  if (source !== 'kubernetes') return <bdi class="badge">{externalSourceLabel(source)}</bdi>
  return (
    <span class="icon" title="Registered by Kubernetes">
      <svg viewBox="0 0 16 16" aria-hidden="true">
        <circle cx="8" cy="8" r="5" />
        <path d={WHEEL} />
      </svg>
      <span class={hasWords ? '' : 'unseen'}>Kubernetes</span>
    </span>
  )
}

/** The badge for a service that is called through sidecars. */
export function InMeshBadge({ hasWords = false }: { readonly hasWords?: boolean }) {
  return (
    <span class="icon" title="In the mesh: has a sidecar proxy">
      <svg viewBox="0 0 16 16" aria-hidden="true">
        <path d="M8 3.5 3.5 11.5h9z" />
        <path class="dots" d="M8 3.5v0M3.5 11.5v0M12.5 11.5v0" />
      </svg>
      <span class={hasWords ? '' : 'unseen'}>In the mesh</span>
    </span>
  )
}

export function ServiceBadges({ service }: { readonly service: ServiceSummary }) {
  return (
    <span class="icons">
      {service.ExternalSources.map((source) => (
        <ExternalSourceBadge key={source} source={source} />
      ))}
      {service.ConnectedWithProxy && <InMeshBadge />}
    </span>
  )
}
