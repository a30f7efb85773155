/**
 * Editor for a token, policy or role. Fields without a form control are preserved.
 */
import { useState } from 'preact/hooks'
import { goTo, pathTo } from '../parts/address.ts'
import { Dialog } from '../parts/dialog.tsx'
import { useEdit } from '../parts/edit.ts'
import { EditorButtons, Overtaken, SAVING } from '../parts/editor.tsx'
import { Missing, useMay } from '../parts/rights.tsx'
import { facts } from '../server/facts.ts'
import { apiPath, ask, useToken } from '../server/request.ts'
import { ACCESS_KINDS, type AccessKind, type AccessName, type AccessRecord, idOf, isBuiltin } from './access.ts'
import { AccessFacts, UsedBy } from './access-facts.tsx'
import { AccessFields } from './access-fields.tsx'
import { AccessPreview } from './access-preview.tsx'
import { usePreview } from './preview.ts'

const SECRET = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i

interface EditorProps {
  readonly datacenter: string
  readonly kind: AccessName
  /** The record to edit, or the initial values of a new one. */
  readonly record: AccessRecord
  readonly isNew: boolean
}

export function AccessEditor({ datacenter, kind, record, isNew }: EditorProps) {
  const { one, record: path }: AccessKind = ACCESS_KINDS[kind]
  const id = idOf(record)
  const isHere = kind === 'tokens' && record.Local === true
  const keeper = isHere ? datacenter : facts.primaryDatacenter
  const edit = useEdit({ record, draftOf: isNew ? likenessOf : contentOf, path: apiPath(keeper, path, id) })
  const { draft } = edit
  const [said, setSaid] = useState('')
  const [isDeleting, setDeleting] = useState(false)
  const [question, setQuestion] = useState({ Resource: 'service', Access: 'read', Segment: '' })
  const preview = usePreview(datacenter, draft, question)
  const mayWrite = useMay({ datacenter, right: 'acl:write' })

  const save = async (event: SubmitEvent) => {
    event.preventDefault()
    setSaid(SAVING)
    try {
      if (isNew) {
        const made = await ask(apiPath(datacenter, path), { method: 'PUT', body: JSON.stringify(draft) })
        goTo(pathTo(datacenter, 'acls', kind, idOf(await made.json())))
        return
      }
      await edit.save((changed) => changed)
      setSaid('Saved.')
    } catch (thrown) {
      setSaid(`Not saved: ${(thrown as Error).message}`)
    }
  }
  const remove = async () => {
    await ask(apiPath(datacenter, path, id), { method: 'DELETE' })
    goTo(pathTo(datacenter, 'acls', kind))
  }
  return (
    <>
      {!mayWrite && <Missing right="acl:write" />}
      {!isNew && <AccessFacts record={record} />}
      {!isNew && said !== SAVING && edit.isOvertaken && <Overtaken onTake={edit.take} />}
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
              setSaid('')
            }}
          />
          {mayWrite && (
            <EditorButtons
              isNew={isNew}
              said={said}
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
                    <button type="button" onClick={() => useToken(record.SecretID ?? '')}>
                      Log in with this token
                    </button>
                  )}
                </>
              )}
            </EditorButtons>
          )}
        </form>
        <AccessPreview preview={preview} question={question} onAsk={setQuestion} />
      </div>
      {!isNew && kind !== 'tokens' && <UsedBy datacenter={datacenter} kind={kind} id={id} />}
      {isDeleting && (
        <Dialog
          title={`Delete this ${one}?`}
          does="Delete"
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
function contentOf(record: AccessRecord): AccessRecord {
  const { CreateIndex: _made, ModifyIndex: _changed, Hash: _hash, ...content } = record
  return content
}

/** Copies a record for duplication, without its identifying fields. */
function likenessOf(record: AccessRecord): AccessRecord {
  const { Description, Rules, Datacenters, Policies, Roles, Local } = record
  const { ServiceIdentities, NodeIdentities, TemplatedPolicies } = record
  const links = { Policies, Roles, ServiceIdentities, NodeIdentities, TemplatedPolicies }
  return { Description, Rules, Datacenters, ...links, Local }
}
