/**
 * The page to create, edit or delete an intention. Intentions of a Kubernetes custom resource or of a datacenter's own
 * entry are read-only.
 */
import { useState } from 'preact/hooks'
import { Dialog } from '../parts/dialog.tsx'
import { useRecordEditor } from '../parts/edit.ts'
import { ConflictBanner, EditorButtons, SAVING_STATUS_TEXT } from '../parts/editor.tsx'
import {
  isManagedByKubernetes,
  ManagedByKubernetesNotice,
  requireLastingIntention,
  useUndoneEdit,
} from '../parts/kubernetes.tsx'
import { OwnEntryNotice, useOwnEntries } from '../parts/own-entries.tsx'
import { Page, QueryResultView } from '../parts/parts.tsx'
import { MissingPermissionBanner, usePermission } from '../parts/permissions.tsx'
import { currentRoute, navigateTo, pageUrl } from '../parts/router.ts'
import { serverInfo } from '../server/facts.ts'
import { useLiveQuery } from '../server/live.ts'
import { apiRequest } from '../server/request.ts'
import type { Intention } from '../server/responses.ts'
import {
  createIntention,
  intentionApiPath,
  intentionApiPathFromSegments,
  intentionRequestBody,
  intentionServiceLabel,
  intentionSourceLabel,
  requireLastingDraft,
  toIntentionDraft,
} from './intention.ts'
import { IntentionFields } from './intention-fields.tsx'
import { useNamespaces } from './namespaces.ts'

interface IntentionProps {
  readonly datacenter: string
  /**
   * The URL segments that identify the intention: its source and destination, or a legacy intention's ID. The single
   * segment "create" opens a new intention.
   */
  readonly names: readonly string[]
}

export function IntentionPage({ datacenter, names }: IntentionProps) {
  const isNew = names.length === 1 && names[0] === 'create'
  const live = useLiveQuery<Intention>(isNew ? undefined : intentionApiPathFromSegments(datacenter, names))
  const { query } = currentRoute.value
  const begun = { SourceName: query.get('source') ?? '', DestinationName: query.get('destination') ?? '' }
  const { value } = live
  const namespaceOf = useNamespaces(value ? [value.SourceName, value.DestinationName] : [])
  const title = value
    ? `${intentionSourceLabel(value, namespaceOf)} → ${intentionServiceLabel(value.DestinationName, namespaceOf)}`
    : 'Intention'
  return (
    <Page
      title={isNew ? 'Create an intention' : title}
      datacenter={datacenter}
      above={<a href={pageUrl(datacenter, 'intentions')}>Intentions</a>}
    >
      {isNew ? (
        <Editor datacenter={datacenter} intention={begun} isNew />
      ) : (
        <QueryResultView live={live} needs={`intentions:read on ${names.at(-1)}`}>
          {(intention) => <Editor datacenter={datacenter} intention={intention} isNew={false} />}
        </QueryResultView>
      )}
    </Page>
  )
}

interface EditorProps {
  readonly datacenter: string
  readonly intention: Partial<Intention>
  readonly isNew: boolean
}

function Editor({ datacenter, intention, isNew }: EditorProps) {
  const path = intentionApiPath(serverInfo.primaryDatacenter, toIntentionDraft(intention))
  const edit = useRecordEditor({ record: intention, draftOf: toIntentionDraft, path })
  const { draft } = edit
  const [statusText, setStatusText] = useState('')
  const [isDeleting, setDeleting] = useState(false)
  const { source, sourceDatacenter, destination } = draft
  const mayWrite = usePermission({ datacenter, right: 'intention:write', on: destination })
  const [own] = useOwnEntries(datacenter, 'service-intentions').filter(
    ({ Entry }) => Entry.Name?.toLowerCase() === destination.toLowerCase(),
  )
  const undone = useUndoneEdit(datacenter, 'service-intentions', destination, intention.Meta)
  // The form would show the datacenter's own intention, but write the federation's.
  const isOwn = own !== undefined && !isNew && (!own.IsOverlay || isManagedByKubernetes(intention.Meta))
  const isManaged = undone !== undefined || isOwn
  const all = pageUrl(datacenter, 'intentions')

  const save = async (event: SubmitEvent) => {
    event.preventDefault()
    setStatusText(SAVING_STATUS_TEXT)
    try {
      if (isNew) {
        await createIntention(datacenter, draft)
        return navigateTo(all)
      }
      await requireLastingDraft(datacenter, draft)
      await edit.save(intentionRequestBody)
      setStatusText('Saved.')
    } catch (thrown) {
      setStatusText(`Not saved: ${(thrown as Error).message}`)
    }
  }
  const remove = async () => {
    await requireLastingIntention(datacenter, destination, draft.action === 'deny' ? undefined : draft)
    await apiRequest(intentionApiPath(datacenter, draft), { method: 'DELETE' })
    navigateTo(all)
  }
  return (
    <>
      {own && <OwnEntryNotice datacenter={datacenter} own={own} />}
      {undone && <ManagedByKubernetesNotice undone={undone} call={draft.action === 'deny' ? undefined : draft} />}
      {!mayWrite && !isManaged && <MissingPermissionBanner right="intention:write" on={destination} />}
      {!isNew && statusText !== SAVING_STATUS_TEXT && edit.hasConflict && <ConflictBanner onMerge={edit.mergeTheirs} />}
      <form onSubmit={save}>
        <fieldset class="fields" disabled={isManaged || (!mayWrite && !isNew)}>
          <IntentionFields
            draft={draft}
            isNamed={!isNew}
            onChange={(changed) => {
              edit.change(changed)
              setStatusText('')
            }}
          />
        </fieldset>
        {!isManaged && (mayWrite || isNew) && (
          <EditorButtons
            isNew={isNew}
            isDisabled={!mayWrite}
            statusText={statusText}
            onDelete={isNew ? undefined : () => setDeleting(true)}
          />
        )}
      </form>
      {isDeleting && (
        <Dialog
          title="Delete this intention?"
          confirmLabel="Delete"
          isDangerous
          onDone={remove}
          onClose={() => setDeleting(false)}
        >
          <p>
            Calls from <bdi>{intentionSourceLabel({ SourceName: source, SourceDatacenter: sourceDatacenter })}</bdi> to{' '}
            <bdi>{intentionServiceLabel(destination)}</bdi> will be decided by the next matching intention, or by the
            default policy.
          </p>
        </Dialog>
      )}
    </>
  )
}
