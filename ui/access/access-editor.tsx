/**
 * Editor for a token, policy or role. Fields without a form control are preserved.
 */
import { useState } from 'preact/hooks'
import { Dialog } from '../parts/dialog.tsx'
import { useEdit } from '../parts/edit.ts'
import { ConflictBanner, EditorButtons, SAVING } from '../parts/editor.tsx'
import { MissingPermission, usePermission } from '../parts/permissions.tsx'
import { goTo, pathTo } from '../parts/router.ts'
import { serverInfo } from '../server/facts.ts'
import { apiPath, apiRequest, setToken } from '../server/request.ts'
import { ACL_KINDS, type AclKind, type AclKindName, type AclRecord, aclRecordId, isBuiltin } from './access.ts'
import { AclRecordDetails, UsedBy } from './access-facts.tsx'
import { AccessFields } from './access-fields.tsx'
import { AccessPreview } from './access-preview.tsx'
import { usePreview } from './preview.ts'

const SECRET = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i

interface EditorProps {
  readonly datacenter: string
  readonly kind: AclKindName
  /** The record to edit, or the initial values of a new one. */
  readonly record: AclRecord
  readonly isNew: boolean
}

export function AccessEditor({ datacenter, kind, record, isNew }: EditorProps) {
  const { one, record: path }: AclKind = ACL_KINDS[kind]
  const id = aclRecordId(record)
  const isHere = kind === 'tokens' && record.Local === true
  const owningDatacenter = isHere ? datacenter : serverInfo.primaryDatacenter
  const edit = useEdit({ record, draftOf: isNew ? duplicateOf : contentOf, path: apiPath(owningDatacenter, path, id) })
  const { draft } = edit
  const [statusText, setStatusText] = useState('')
  const [isDeleting, setDeleting] = useState(false)
  const [question, setQuestion] = useState({ Resource: 'service', Access: 'read', Segment: '' })
  const preview = usePreview(datacenter, draft, question)
  const mayWrite = usePermission({ datacenter, right: 'acl:write' })

  const save = async (event: SubmitEvent) => {
    event.preventDefault()
    setStatusText(SAVING)
    try {
      if (isNew) {
        const made = await apiRequest(apiPath(datacenter, path), { method: 'PUT', body: JSON.stringify(draft) })
        goTo(pathTo(datacenter, 'acls', kind, aclRecordId(await made.json())))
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
    goTo(pathTo(datacenter, 'acls', kind))
  }
  return (
    <>
      {!mayWrite && <MissingPermission right="acl:write" />}
      {!isNew && <AclRecordDetails record={record} />}
      {!isNew && statusText !== SAVING && edit.hasConflict && <ConflictBanner onMerge={edit.mergeTheirs} />}
      <div class="with-preview">
        <form onSubmit={save}>
          <AccessFields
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
              onDelete={isNew || isBuiltin(record) ? undefined : () => setDeleting(true)}
            >
              {!isNew && (
                <>
                  <button
                    type="button"
                    onClick={() => goTo(`${pathTo(datacenter, 'acls', kind, 'create')}?like=${id}`)}
                  >
                    Duplicate
                  </button>
                  {record.SecretID !== undefined && SECRET.test(record.SecretID) && (
                    <button type="button" onClick={() => setToken(record.SecretID ?? '')}>
                      Log in with this token
                    </button>
                  )}
                </>
              )}
            </EditorButtons>
          )}
        </form>
        <AccessPreview preview={preview} question={question} onCheckChange={setQuestion} />
      </div>
      {!isNew && kind !== 'tokens' && <UsedBy datacenter={datacenter} kind={kind} id={id} />}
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
