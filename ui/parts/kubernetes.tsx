/**
 * Keeps the UI from editing a config entry that a Kubernetes controller would restore, and says what works instead.
 */
import { useLiveQuery } from '../server/live.ts'
import { apiPath, apiRequest, RequestError } from '../server/request.ts'
import type { EntryOwnership, UndoneEdit } from '../server/responses.ts'
import { CopyableText } from './parts.tsx'
import { shellWord } from './shell.ts'

type Meta = Readonly<Record<string, string>> | null | undefined

const ownershipPath = (datacenter: string, kind: string, name: string) =>
  apiPath(datacenter, '/v1/internal/entry-ownership', kind, name)

/** Whether an object was written for a custom resource, which may since be gone. */
export function isManagedByKubernetes(meta: Meta): boolean {
  return meta?.['external-source'] === 'kubernetes'
}

/** Asks the server whether a controller would undo an edit of an entry. Until it responds, the entry's Meta decides. */
export function useUndoneEdit(datacenter: string, kind: string, name: string, meta: Meta): UndoneEdit | undefined {
  const path = isManagedByKubernetes(meta) ? ownershipPath(datacenter, kind, name) : undefined
  const { value } = useLiveQuery<EntryOwnership>(path, { polls: true })
  if (path === undefined || value) return value?.Edit ?? undefined
  return {
    Reason: `${kind}/${name} comes from a custom resource`,
    Owner: meta?.['consul.hashicorp.com/source-datacenter'] ?? datacenter,
    Command: `kubectl get ${shellWord(kind.replaceAll('-', ''))} --all-namespaces`,
    IsConfirmed: true,
  }
}

/** A caller and a destination, as `hanse intention block` takes them. */
export interface BlockedCall {
  readonly source: string
  readonly sourceDatacenter: string
  readonly destination: string
}

/** A block names one service of this federation. */
function blockCommand(call: BlockedCall | undefined): string | undefined {
  if (!call || /\*|^peer:/.test(call.source)) return undefined
  const from = call.sourceDatacenter ? ['-source-datacenter', call.sourceDatacenter] : []
  const words = [...from, call.source, ...(call.destination === '*' ? [] : [call.destination])]
  return `hanse intention block ${words.map(shellWord).join(' ')}`
}

/**
 * Checks the federation's entry before an intention is written. The page may show the datacenter's own entry, or none.
 *
 * @param denied - the call that the write denies
 * @throws Error if a controller would undo the write; RequestError
 */
export async function requireLastingIntention(datacenter: string, destination: string, denied?: BlockedCall) {
  const response = await apiRequest(ownershipPath(datacenter, 'service-intentions', destination)).catch((thrown) => {
    // The write itself reports an invalid name or a missing permission.
    if (!(thrown instanceof RequestError && thrown.status >= 400 && thrown.status < 500)) throw thrown
  })
  const { Edit }: EntryOwnership = (await response?.json()) ?? {}
  if (!Edit) return
  const block = blockCommand(denied)
  const remedies = [
    Edit.Command && `Use the resource: ${Edit.Command}`,
    block && `To shut the caller out now: ${block}`,
  ]
  throw new Error([Edit.Reason, ...remedies].filter(Boolean).join('. '))
}

interface ManagedProps {
  readonly undone: UndoneEdit
  /** The call that the page is about, unless it is denied. */
  readonly call?: BlockedCall | undefined
}

/** Tells the user where to edit the object. */
export function ManagedByKubernetesNotice({ undone: { Reason, Owner, Command, IsConfirmed }, call }: ManagedProps) {
  const block = blockCommand(call)
  return (
    <div class="banner">
      <p>
        Managed by Kubernetes: <bdi>{Reason}</bdi>.
      </p>
      {Command && (
        <>
          <p>
            Change the resource in cluster <bdi>{Owner}</bdi>:
          </p>
          <CopyableText text={Command} />
        </>
      )}
      {block && (
        <>
          <p>To shut the caller out now, whatever the resource says:</p>
          <CopyableText text={block} />
        </>
      )}
      {!IsConfirmed && (
        <p>
          If the resource is gone, remove the entry with <code>hanse config delete -force</code>.
        </p>
      )}
    </div>
  )
}
