/**
 * The notice for objects that are managed by Kubernetes custom resources, and so are read-only in the UI.
 */
import { CopyableText } from './parts.tsx'

type Meta = Readonly<Record<string, string>> | null | undefined

/** Whether an object is managed by a custom resource. */
export function isManagedByKubernetes(meta: Meta): boolean {
  return meta?.['external-source'] === 'kubernetes'
}

interface ManagedProps {
  /** The config entry kind. The custom resource has the same kind name, without hyphens. */
  readonly kind: string
  readonly name: string
  readonly meta: Meta
}

/** Tells the user where to edit the object. */
export function ManagedByKubernetesNotice({ kind, name, meta }: ManagedProps) {
  const datacenter = meta?.['consul.hashicorp.com/source-datacenter']
  return (
    <div class="banner">
      <p>
        Managed by Kubernetes: edit the custom resource for <bdi>{name}</bdi> in the cluster
        {datacenter && (
          <>
            {' '}
            of <bdi>{datacenter}</bdi>
          </>
        )}
        . To find it:
      </p>
      <CopyableText text={`kubectl get ${kind.replaceAll('-', '')} --all-namespaces`} />
    </div>
  )
}
