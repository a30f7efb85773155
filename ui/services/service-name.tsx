/**
 * A service's name in a list or a diagram.
 */
import { nameWithoutNamespace } from '../intentions/namespaces.ts'

interface ServiceNameProps {
  readonly name: string
  /** The namespace that qualifies the name, if any. */
  readonly namespace: string | undefined
}

/** Shows `<namespace>/<service>`. The tooltip has the qualified name, which the API and config entries use. */
export function ServiceName({ name, namespace }: ServiceNameProps) {
  if (namespace === undefined) return <bdi class="name">{name}</bdi>
  return (
    <bdi class="name" title={name}>
      <span class="soft">{namespace}/</span>
      {nameWithoutNamespace(name, namespace)}
    </bdi>
  )
}
