/**
 * Editor for a token, policy or role. Fields without a form control are preserved.
 */
import { useState } from 'preact/hooks'
import { Dialog } from '../parts/dialog.tsx'
import { useRecordEditor } from '../parts/edit.ts'
import { ConflictBanner, EditorButtons, SAVING_STATUS_TEXT } from '../parts/editor.tsx'
import { MissingPermissionBanner, usePermission } from '../parts/permissions.tsx'
import { navigateTo, pageUrl } from '../parts/router.ts'
import { proxySession, serverInfo } from '../server/facts.ts'
import { apiPath, apiRequest, setAclToken } from '../server/request.ts'
import { ACL_KINDS, type AclKind, type AclKindName, type AclRecord, aclRecordId, isBuiltinPolicy } from './access.ts'
import { AclRecordDetails, AclUsedByList } from './access-facts.tsx'
import { AclRecordFields } from './access-fields.tsx'
import { AclPreviewPanel } from './access-preview.tsx'
import { useAclPreview } from './preview.ts'

const SECRET = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i

interface EditorProps {
  readonly datacenter: string
  readonly kind: AclKindName
  /** The record to edit, or the initial values of a new one. */
  readonly record: AclRecord
  readonly isNew: boolean
}

export function AclRecordEditor({ datacenter, kind, record, isNew }: EditorProps) {
  const { one, record: path }: AclKind = ACL_KINDS[kind]
  const id = aclRecordId(record)
  const isHere = kind === 'tokens' && record.Local === true
  const owningDatacenter = isHere ? datacenter : serverInfo.primaryDatacenter
  const edit = useRecordEditor({
    record,
    draftOf: isNew ? duplicateOf : contentOf,
    path: apiPath(owningDatacenter, path, id),
  })
  const { draft } = edit
  const [statusText, setStatusText] = useState('')
  const [isDeleting, setDeleting] = useState(false)
  const [question, setQuestion] = useState({ Resource: 'service', Access: 'read', Segment: '' })
  const preview = useAclPreview(datacenter, draft, question)
  const mayWrite = usePermission({ datacenter, right: 'acl:write' })

  const save = async (event: SubmitEvent) => {
    event.preventDefault()
    setStatusText(SAVING_STATUS_TEXT)
    try {
      if (isNew) {
        const made = await apiRequest(apiPath(datacenter, path), { method: 'PUT', body: JSON.stringify(draft) })
        navigateTo(pageUrl(datacenter, 'acls', kind, aclRecordId(await made.json())))
        return
      }
      await edit.save((changed) => changed)
      setStatusText('Saved.')
    } catch (thrown) {
      setStatusText(`Not saved: ${(thrown as Error).message}`)
    }
  }
  const remove = async () => {
    await apiRequest(apiPath(datacenter, path, id), { method: 'DELETE' })
    navigateTo(pageUrl(datacenter, 'acls', kind))
  }
  return (
    <>
      {!mayWrite && <MissingPermissionBanner right="acl:write" />}
      {!isNew && <AclRecordDetails record={record} />}
      {!isNew && statusText !== SAVING_STATUS_TEXT && edit.hasConflict && <ConflictBanner onMerge={edit.mergeTheirs} />}
      <div class="with-preview">
        <form onSubmit={save}>
          <AclRecordFields
            datacenter={datacenter}
            kind={kind}
            record={draft}
            isNew={isNew}
            isReadOnly={!mayWrite}
            problem={preview?.problem}
            onChange={(fields) => {
              edit.change(fields)
              setStatusText('')
            }}
          />
          {mayWrite && (
            <EditorButtons
              isNew={isNew}
              statusText={statusText}
              onDelete={isNew || isBuiltinPolicy(record) ? undefined : () => setDeleting(true)}
            >
              {!isNew && (
                <>
                  <button
                    type="button"
                    onClick={() => navigateTo(`${pageUrl(datacenter, 'acls', kind, 'create')}?like=${id}`)}
                  >
                    Duplicate
                  </button>
                  {!proxySession && record.SecretID !== undefined && SECRET.test(record.SecretID) && (
                    <button type="button" onClick={() => setAclToken(record.SecretID ?? '')}>
                      Log in with this token
                    </button>
                  )}
                </>
              )}
            </EditorButtons>
          )}
        </form>
        <AclPreviewPanel preview={preview} question={question} onCheckChange={setQuestion} />
      </div>
      {!isNew && kind !== 'tokens' && <AclUsedByList datacenter={datacenter} kind={kind} id={id} />}
      {isDeleting && (
        <Dialog
          title={`Delete this ${one}?`}
          confirmLabel="Delete"
          isDangerous
          onDone={remove}
          onClose={() => setDeleting(false)}
        >
          <p>Its permissions are revoked immediately, in all datacenters.</p>
        </Dialog>
      )}
    </>
  )
}

/** Strips the indexes and hash, which differ between datacenters. */
function contentOf(record: AclRecord): AclRecord {
  const { CreateIndex: _made, ModifyIndex: _changed, Hash: _hash, ...content } = record
  return content
}

/** Copies a record for duplication, without its identifying fields. */
function duplicateOf(record: AclRecord): AclRecord {
  const { Description, Rules, Datacenters, Policies, Roles, Local } = record
  const { ServiceIdentities, NodeIdentities, TemplatedPolicies } = record
  const links = { Policies, Roles, ServiceIdentities, NodeIdentities, TemplatedPolicies }
  return { Description, Rules, Datacenters, ...links, Local }
}
